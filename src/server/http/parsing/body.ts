// Reads request bodies of any content type. Each body has a size limit and is charged to the memory budget.
import type { FastifyReply, FastifyRequest } from 'fastify'
import { QuorateError } from '../../../api/errors.ts'
import { SLICE_BYTES, SMALL_BYTES } from '../../budget/limits.ts'
import type { Reservation } from '../../budget/memory-budget.ts'
import { EMPTY_BYTES } from '../../../lib/bytes.ts'
import { HTTP_LIMITS } from '../limits.ts'

type RawRequest = FastifyRequest['raw']
type RawResponse = FastifyReply['raw']

/** Tracks the requests that are waiting for `100 Continue`. */
export class Continuations {
  readonly #waiting = new WeakSet<RawRequest>()

  expect(request: RawRequest): void {
    this.#waiting.add(request)
  }

  /**
   * Rejects a body whose declared length is too large. Otherwise sends `100 Continue` if the client is waiting for it.
   */
  admit(request: RawRequest, response: RawResponse, bytesMax: number): void {
    const { headers } = request
    const declared = headers['content-length']
    if (declared !== undefined && Number(declared) > bytesMax) throw tooLarge(bytesMax)
    if (headers.expect !== undefined && this.#waiting.has(request)) response.writeContinue()
  }
}

const tooLarge = (bytesMax: number): QuorateError =>
  new QuorateError('VALUE_TOO_LARGE', `The request body is too large; the limit is ${bytesMax} bytes.`)

export type BodyCallback = (body: Uint8Array | QuorateError) => void

/** A body is held twice during processing: as received, and parsed or encoded for the log. */
const COPIES = 2

/** Reads request bodies within the memory budget. */
export class BodyReader {
  /**
   * Calls `done` once with the complete body or an error, unless the connection is lost first. A body that arrives in
   * one chunk needs no reservation. For any other body, reading pauses until its size is reserved.
   */
  read(request: RawRequest, bytesMax: number, memoryOf: () => Reservation, done: BodyCallback): void {
    const declared = Number(request.headers['content-length'])
    let whole: Buffer | undefined
    const onData = (chunk: Buffer): void => {
      if (chunk.length === declared && whole === undefined) {
        whole = chunk
        return
      }
      request.removeListener('data', onData)
      request.removeListener('end', onEnd)
      new Upload(request, bytesMax, memoryOf(), done).start(chunk)
    }
    const onEnd = (): void => done(whole ?? EMPTY_BYTES)
    request.on('data', onData)
    request.on('end', onEnd)
  }
}

/** A body that arrives in several chunks. Its memory stays reserved until the response is sent. */
class Upload {
  readonly #request: RawRequest
  readonly #bytesMax: number
  readonly #memory: Reservation
  readonly #done: BodyCallback
  #chunks: Buffer[] = []
  #length = 0
  /** The body length for which memory has been reserved. */
  #capacity = 0
  #progressAt = 0
  #isOver = false

  constructor(request: RawRequest, bytesMax: number, memory: Reservation, done: BodyCallback) {
    this.#request = request
    this.#bytesMax = bytesMax
    this.#memory = memory
    this.#done = done
  }

  start(first: Buffer): void {
    this.#request.on('data', this.#onData).on('end', this.#onEnd).on('close', this.#onClose)
    this.#onData(first)
  }

  readonly #onData = (chunk: Buffer): void => {
    this.#chunks.push(chunk)
    this.#length += chunk.length
    if (this.#length > this.#bytesMax) this.#stop(tooLarge(this.#bytesMax))
    else if (this.#length > this.#capacity) this.#grow()
    else if (this.#length - this.#progressAt >= SLICE_BYTES) this.#noteProgress()
  }

  readonly #onEnd = (): void => {
    this.#memory.release(COPIES * Math.max(0, this.#capacity - this.#length))
    this.#stop(Buffer.concat(this.#chunks, this.#length))
  }

  readonly #onClose = (): void => {
    this.#stop(undefined)
    this.#memory.close()
  }

  /** Reserves more memory. A body of unknown length is first assumed to be small, and then to have the maximum size. */
  #grow(): void {
    const assumed = this.#length <= SMALL_BYTES / COPIES ? SMALL_BYTES / COPIES : this.#bytesMax
    const capacity = Math.max(this.#length, Number(this.#request.headers['content-length'] ?? assumed))
    this.#request.pause()
    this.#memory.clientProgressed()
    this.#memory.reserveUpload(COPIES * (capacity - this.#capacity), HTTP_LIMITS.uploadWaitMs, (error) => {
      if (this.#isOver) return
      if (error !== undefined) return this.#stop(this.#memory.isClosed ? undefined : error)
      this.#capacity = capacity
      this.#noteProgress()
      this.#request.resume()
    })
  }

  #noteProgress(): void {
    this.#progressAt = this.#length
    this.#memory.clientProgressed()
    this.#memory.awaitClient()
  }

  #stop(outcome: Uint8Array | QuorateError | undefined): void {
    this.#isOver = true
    this.#chunks = []
    this.#request.off('data', this.#onData).off('end', this.#onEnd).off('close', this.#onClose)
    this.#memory.clientProgressed()
    // Discard the rest, so that the client finishes sending and reads the error.
    this.#request.resume()
    if (outcome !== undefined) this.#done(outcome)
  }
}

export const wrongMediaType = (expected: string, type = ''): QuorateError =>
  new QuorateError(
    'UNSUPPORTED_MEDIA_TYPE',
    `Content-Type must be ${expected}${type === '' ? '' : `, not ${JSON.stringify(type.slice(0, 64))}`}.`,
  )

/**
 * Rejects compressed bodies, which the server does not decode. An empty header, or one that lists only `identity`, is
 * accepted.
 */
export function rejectEncoding(header: string | undefined): void {
  if (header === undefined || /^(?:identity|[\s,])*$/i.test(header)) return
  throw new QuorateError(
    'UNSUPPORTED_MEDIA_TYPE',
    `Content-Encoding ${JSON.stringify(header.slice(0, 64))} is not supported; send the body without an encoding.`,
  )
}
