// Receives a snapshot and passes its chunks to the driver as an async iterable. When too many chunks are unconsumed, it
// stops reading the socket, so that TCP applies backpressure to the sender.
import { messageOf } from '../lib/errors.ts'
import { AssertionError } from '../lib/assert.ts'
import { DecodeError } from '../lib/bytes.ts'
import type { PeerHello, Timer } from '../node/ports.ts'
import type { Term } from '../raft/types.ts'
import type { PeerConnection, FrameHandler } from './connection.ts'
import type { TransportEnvironment } from './environment.ts'
import { FRAME, type Frame } from './frame.ts'
import {
  decodeSnapshotAbort,
  decodeSnapshotBegin,
  decodeSnapshotChunk,
  decodeSnapshotEnd,
  encodeSnapshotDone,
  rejectFrame,
} from './link-codec.ts'

/** Buffers received chunks for a single consumer. */
class ChunkQueue implements AsyncIterable<Uint8Array> {
  readonly #connection: PeerConnection
  readonly #bytesMax: number
  #chunks: Uint8Array[] = []
  #bytes = 0
  #end: 'none' | 'complete' | Error = 'none'
  #isDiscarding = false
  #isPaused = false
  #wake: (() => void) | undefined

  constructor(connection: PeerConnection, bytesMax: number) {
    this.#connection = connection
    this.#bytesMax = bytesMax
  }

  push(chunk: Uint8Array): void {
    if (this.#isDiscarding) return
    this.#chunks.push(chunk)
    this.#bytes += chunk.length
    if (!this.#isPaused && this.#bytes >= this.#bytesMax) {
      this.#isPaused = true
      this.#connection.pause()
    }
    this.#wakeConsumer()
  }

  /** Ends the stream, successfully unless `error` is given. Only the first call has an effect. */
  end(error?: Error): void {
    if (this.#end === 'none') this.#end = error ?? 'complete'
    this.#wakeConsumer()
  }

  /** Discards all buffered and future chunks. */
  discard(): void {
    this.#isDiscarding = true
    this.#chunks = []
    this.#bytes = 0
    this.#resume()
    this.#wakeConsumer()
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void, undefined> {
    try {
      while (!this.#isDiscarding) {
        const chunk = this.#chunks.shift()
        if (chunk !== undefined) {
          this.#bytes -= chunk.length
          if (this.#bytes < this.#bytesMax / 2) this.#resume()
          yield chunk
        } else if (this.#end === 'complete') {
          return
        } else if (this.#end !== 'none') {
          throw this.#end
        } else {
          await new Promise<void>((resolve) => {
            this.#wake = resolve
          })
        }
      }
    } finally {
      this.discard()
    }
  }

  #resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    this.#connection.resume()
  }

  #wakeConsumer(): void {
    const wake = this.#wake
    this.#wake = undefined
    wake?.()
  }
}

export class SnapshotReceiver implements FrameHandler {
  readonly #environment: TransportEnvironment
  readonly #connection: PeerConnection
  readonly #peer: PeerHello
  #chunks: ChunkQueue | undefined
  #received = 0
  #isEnded = false
  #idleTimer: Timer

  constructor(environment: TransportEnvironment, connection: PeerConnection, peer: PeerHello) {
    this.#environment = environment
    this.#connection = connection
    this.#peer = peer
    this.#idleTimer = this.#watchIdle()
  }

  onFrame(frame: Frame): void {
    this.#idleTimer.cancel()
    this.#idleTimer = this.#watchIdle()
    switch (frame.type) {
      case FRAME.snapshotBegin:
        return this.#begin(decodeSnapshotBegin(frame))
      case FRAME.snapshotChunk:
        return this.#chunk(decodeSnapshotChunk(frame), frame.body)
      case FRAME.snapshotEnd:
        return this.#end(decodeSnapshotEnd(frame))
      case FRAME.snapshotAbort:
        return this.#aborted(decodeSnapshotAbort(frame))
      default:
        return rejectFrame(frame, 'snapshot')
    }
  }

  onClose(reason: string): void {
    this.#idleTimer.cancel()
    this.#chunks?.end(new Error(`the snapshot transfer from ${this.#peer.name} was interrupted: ${reason}`))
  }

  #begin(term: Term): void {
    if (this.#chunks !== undefined) throw new DecodeError('a second snapshot began on the connection')
    this.#chunks = new ChunkQueue(this.#connection, this.#environment.limits.snapshotQueueBytesMax)
    void this.#install(term, this.#chunks)
  }

  #chunk(sequence: number, chunk: Uint8Array): void {
    const queue = this.#current('a chunk')
    if (sequence !== this.#received)
      throw new DecodeError(`snapshot chunk ${sequence} arrived instead of ${this.#received}`)
    this.#received++
    queue.push(chunk)
  }

  #end(sent: number): void {
    const queue = this.#current('the end')
    if (sent !== this.#received) throw new DecodeError(`${this.#received} of ${sent} snapshot chunks arrived`)
    this.#isEnded = true
    queue.end()
  }

  #aborted(reason: string): void {
    const queue = this.#current('an abort')
    this.#isEnded = true
    queue.end(new Error(`${this.#peer.name} cannot continue the snapshot transfer: ${reason}`))
  }

  #current(what: string): ChunkQueue {
    if (this.#chunks === undefined) throw new DecodeError(`${what} before the snapshot began`)
    if (this.#isEnded) throw new DecodeError(`${what} after the snapshot ended`)
    return this.#chunks
  }

  async #install(term: Term, queue: ChunkQueue): Promise<void> {
    const { counters, handlers } = this.#environment
    let failure: string | undefined
    try {
      await handlers.onSnapshot(this.#peer, term, queue)
      counters.add('snapshots_received')
    } catch (error) {
      if (error instanceof AssertionError) throw error
      failure = messageOf(error)
    }
    queue.discard()
    this.#connection.send(encodeSnapshotDone(failure))
  }

  #watchIdle(): Timer {
    const { clock, limits } = this.#environment
    return clock.after(limits.snapshotIdleMsMax, () => {
      if (!this.#isEnded)
        this.#connection.close(`the snapshot transfer made no progress for ${limits.snapshotIdleMsMax} ms`)
    })
  }
}
