// The send queue of one socket. It writes a bounded amount at a time, so frames still in the queue are guaranteed not
// to have been sent.
import type { Socket } from 'node:net'
import type { OutgoingFrame } from './frame.ts'

export interface OutgoingQueueOptions {
  readonly socket: Socket
  readonly writeBytesMax: number
}

/** Added to the size of each frame, so that the byte limit also bounds the number of small frames. */
const FRAME_COST_BYTES = 256
const costOf = (frame: OutgoingFrame): number => frame.bytes + FRAME_COST_BYTES

export class OutgoingQueue {
  readonly #options: OutgoingQueueOptions
  #frames: OutgoingFrame[] = []
  /** The total cost of the frames that the kernel has not accepted yet. */
  #bytes = 0
  #isScheduled = false
  #isWriting = false
  #isClosed = false
  #roomBelow = 0
  #roomWaiters: (() => void)[] = []

  constructor(options: OutgoingQueueOptions) {
    this.#options = options
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Frames queued in the same tick are written with one system call. */
  push(frame: OutgoingFrame): void {
    if (this.#isClosed) return
    this.#frames.push(frame)
    this.#bytes += costOf(frame)
    if (this.#isScheduled || this.#isWriting) return
    this.#isScheduled = true
    process.nextTick(() => {
      this.#isScheduled = false
      this.#write()
    })
  }

  /**
   * Returns undefined if fewer than `bytes` are queued. Otherwise returns a promise that resolves when the queue drops
   * below `bytes` or closes.
   */
  room(bytes: number): Promise<void> | undefined {
    if (this.#isClosed || this.#bytes < bytes) return undefined
    this.#roomBelow = bytes
    return new Promise((resolve) => {
      this.#roomWaiters.push(resolve)
    })
  }

  /** Drops frames that were not written to the socket. */
  close(): void {
    this.#isClosed = true
    this.#frames = []
    this.#bytes = 0
    this.#wakeWaiters()
  }

  #write(): void {
    if (this.#isClosed || this.#isWriting || this.#frames.length === 0) return
    const { socket, writeBytesMax } = this.#options
    const frames = this.#take(writeBytesMax)
    let bytes = 0
    const chunks: Uint8Array[] = []
    for (const frame of frames) {
      frame.isStarted = true
      bytes += costOf(frame)
      chunks.push(...frame.chunks)
    }
    this.#isWriting = true
    const last = chunks.pop()!
    if (chunks.length > 0) socket.cork()
    for (const chunk of chunks) socket.write(chunk)
    socket.write(last, (error) => this.#written(bytes, error))
    if (chunks.length > 0) socket.uncork()
  }

  /** Dequeues frames up to `bytesMax`, but at least one. */
  #take(bytesMax: number): OutgoingFrame[] {
    let count = 1
    let bytes = this.#frames[0]!.bytes
    for (; count < this.#frames.length; count++) {
      bytes += this.#frames[count]!.bytes
      if (bytes > bytesMax) break
    }
    return this.#frames.splice(0, count)
  }

  /** Nothing is written after an error. The socket is about to close, and queued frames remain unsent. */
  #written(bytes: number, error: Error | null | undefined): void {
    if (this.#isClosed || (error !== null && error !== undefined)) return
    this.#isWriting = false
    this.#bytes -= bytes
    if (this.#bytes < this.#roomBelow) this.#wakeWaiters()
    this.#write()
  }

  #wakeWaiters(): void {
    const waiters = this.#roomWaiters
    this.#roomWaiters = []
    for (const wake of waiters) wake()
  }
}
