// Reads request bodies of any content type. Each has a size limit, and one that arrives in several chunks is charged
// to the memory budget.
import { QuorateError } from '../../../api/errors.ts'
import { SLICE_BYTES, SMALL_BYTES } from '../../budget/limits.ts'
import type { Reservation } from '../../budget/memory-budget.ts'
import { EMPTY_BYTES, ownBytes } from '../../../lib/bytes.ts'
import { HTTP_LIMITS } from '../limits.ts'
import type { BodySink, BodyStream, RequestHeaders } from '../exchange.ts'

const tooLarge = (bytesMax: number): QuorateError =>
  new QuorateError('VALUE_TOO_LARGE', `The request body is too large; the limit is ${bytesMax} bytes.`)

export type BodyCallback = (body: Uint8Array | QuorateError) => void

/** A body is held twice during processing: as received, and parsed or encoded for the log. */
const COPIES = 2

/** Rejects a body whose declared length is too large, before any of it is read. */
export function checkBodyLength(headers: RequestHeaders, bytesMax: number): void {
  const declared = headers['content-length']
  if (declared !== undefined && Number(declared) > bytesMax) throw tooLarge(bytesMax)
}

export interface UploadOptions {
  /** The value of Content-Length, if the request has that header. */
  readonly declaredBytes: number | undefined
  readonly bytesMax: number
  readonly memoryOf: () => Reservation
}

/**
 * Calls `done` once with the complete body or an error, unless the connection is lost first. A body that arrives in one
 * chunk needs no reservation. For any other body, reading pauses until its size is reserved, and the memory stays
 * reserved until the response is sent.
 */
export function readBody(stream: BodyStream, options: UploadOptions, done: BodyCallback): void {
  stream.start(new Upload(stream, options, done))
}

class Upload implements BodySink {
  readonly #stream: BodyStream
  readonly #options: UploadOptions
  readonly #done: BodyCallback
  #memory: Reservation | undefined
  #chunks: Uint8Array[] = []
  #length = 0
  /** The body length for which memory has been reserved. */
  #capacity = 0
  #progressAt = 0
  #isOver = false

  constructor(stream: BodyStream, options: UploadOptions, done: BodyCallback) {
    this.#stream = stream
    this.#options = options
    this.#done = done
  }

  onData(chunk: Uint8Array): void {
    if (this.#isOver) return
    const { declaredBytes, bytesMax, memoryOf } = this.#options
    this.#chunks.push(chunk)
    this.#length += chunk.length
    if (chunk.length === declaredBytes) return
    const memory = (this.#memory ??= memoryOf())
    if (this.#length > bytesMax) this.#stop(tooLarge(bytesMax))
    else if (this.#length > this.#capacity) this.#grow(memory)
    else if (this.#length - this.#progressAt >= SLICE_BYTES) this.#noteProgress(memory)
  }

  onEnd(): void {
    if (this.#isOver) return
    if (this.#memory === undefined) return this.#stop(this.#chunks[0] ?? EMPTY_BYTES)
    this.#memory.release(COPIES * Math.max(0, this.#capacity - this.#length))
    this.#stop(ownBytes(Buffer.concat(this.#chunks, this.#length)))
  }

  onClose(): void {
    if (this.#isOver) return
    this.#stop(undefined)
    this.#memory?.close()
  }

  /** Reserves more memory. A body of unknown length is first assumed to be small, and then to have the maximum size. */
  #grow(memory: Reservation): void {
    const { declaredBytes, bytesMax } = this.#options
    const assumed = this.#length <= SMALL_BYTES / COPIES ? SMALL_BYTES / COPIES : bytesMax
    const capacity = Math.max(this.#length, declaredBytes ?? assumed)
    this.#stream.pause()
    memory.clientProgressed()
    memory.reserveUpload(COPIES * (capacity - this.#capacity), HTTP_LIMITS.uploadWaitMs, (error) => {
      if (this.#isOver) return
      if (error !== undefined) return this.#stop(memory.isClosed ? undefined : error)
      this.#capacity = capacity
      this.#noteProgress(memory)
      this.#stream.resume()
    })
  }

  #noteProgress(memory: Reservation): void {
    this.#progressAt = this.#length
    memory.clientProgressed()
    memory.awaitClient()
  }

  #stop(outcome: Uint8Array | QuorateError | undefined): void {
    this.#isOver = true
    this.#chunks = []
    this.#memory?.clientProgressed()
    // Discard the rest, so that the client finishes sending and reads the error.
    this.#stream.resume()
    if (outcome !== undefined) this.#done(outcome)
  }
}

export const wrongMediaType = (expected: string, type = ''): QuorateError =>
  new QuorateError(
    'UNSUPPORTED_MEDIA_TYPE',
    `Content-Type must be ${expected}${type === '' ? '' : `, not ${JSON.stringify(type.slice(0, 64))}`}.`,
  )

/** The server decodes no compressed body. Returns the error for one that is not empty. */
export function encodingError(headers: RequestHeaders): QuorateError | undefined {
  const content = headers['content-encoding']
  if (content !== undefined && !/^(?:identity|[\s,])*$/i.test(content)) return unsupported('Content-Encoding', content)
  const transfer = headers['transfer-encoding']
  if (transfer === undefined || /^(?:chunked|identity|[\s,])*$/i.test(transfer)) return undefined
  return unsupported('Transfer-Encoding', transfer)
}

function unsupported(header: string, value: string): QuorateError {
  return new QuorateError(
    'UNSUPPORTED_MEDIA_TYPE',
    `${header} ${JSON.stringify(value.slice(0, 64))} is not supported; send the body without an encoding.`,
  )
}
