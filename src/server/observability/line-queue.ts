// Buffers lines for a sink that may be temporarily unwritable, such as a full disk or a stalled reader. Callers never
// block. Lines are buffered up to a limit, beyond which they are dropped and counted. Every write error is retried,
// because any of them can be transient.
import { ownBytes } from '../../lib/bytes.ts'
import type { LogSink } from './log-sink.ts'

const RETRY_MS_MIN = 1
const RETRY_MS_MAX = 500
/** Maximum size of one write. */
const CHUNK_BYTES = 64 * 1024
/** How long to wait for a slow reader at process exit. */
const EXIT_FLUSH_MS = 300
/** How long `close` waits for a slow disk or reader. */
const CLOSE_MS = 1_000

export interface LineQueueOptions {
  readonly bytesMax: number
  /** Called with the number of dropped lines once there is room again. It may write lines that describe the gap. */
  readonly onRoom: (lost: number) => void
  /** Called on the first error after a successful write. A stalled reader is not an error. */
  readonly onFailing?: (error: Error) => void
  /** Called when all lines have been written, so no write is in flight. */
  readonly onEmpty?: () => void
}

export class LineQueue {
  readonly #options: LineQueueOptions
  readonly #sink: LogSink
  #lines: Uint8Array[] = []
  #bytes = 0
  #lost = 0
  /** Number of lines at the head of the queue that are being written asynchronously. */
  #inFlight = 0
  #inFlightSinceMs = 0
  #retryMs = RETRY_MS_MIN
  #timer: NodeJS.Timeout | undefined
  #isScheduled = false
  #isFailing = false
  #hasGivenUp = false
  #isClosed = false
  #onSettled: (() => void) | undefined

  constructor(sink: LogSink, options: LineQueueOptions) {
    this.#sink = sink
    this.#options = options
  }

  /** Number of lines that are still buffered or were dropped. */
  get missing(): number {
    return this.#lines.length + this.#lost
  }

  write(line: string): void {
    if (this.#isClosed) return
    this.#reportLost()
    const bytes = Buffer.from(line)
    if (this.#lost > 0 || (this.#bytes > 0 && this.#bytes + bytes.length > this.#options.bytesMax)) {
      this.#lost++
      return
    }
    this.#lines.push(ownBytes(bytes))
    this.#bytes += bytes.length
    // Combine the lines logged in the same tick into one write.
    if (this.#isScheduled || this.#inFlight > 0 || this.#timer !== undefined) return
    this.#isScheduled = true
    queueMicrotask(() => {
      this.#isScheduled = false
      this.#pump()
    })
  }

  /** Writes all buffered lines synchronously, unless the sink stalls. Lines already in flight may appear after them. */
  flushSync(): void {
    const startedAtMs = performance.now()
    // If the write in flight is hung, a synchronous write would hang too.
    if (this.#isClosed || (this.#inFlight > 0 && startedAtMs - this.#inFlightSinceMs > EXIT_FLUSH_MS)) return
    const endsAtMs = startedAtMs + (this.#hasGivenUp ? 0 : EXIT_FLUSH_MS)
    while (this.#lines.length > this.#inFlight) {
      try {
        const first = this.#inFlight
        this.#remove(this.#sink.writeSync(this.#chunk(first).bytes), first)
      } catch (error) {
        this.#hasGivenUp = !isStalled(error) || performance.now() >= endsAtMs
        if (this.#hasGivenUp) return
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_MS_MIN)
      }
    }
  }

  /** Resolves when all lines are written, a write fails, or the timeout expires. Call it only once. */
  async close(): Promise<void> {
    if (this.#lines.length > 0)
      await new Promise<void>((resolve) => {
        const deadline = setTimeout(resolve, CLOSE_MS)
        this.#onSettled = () => {
          clearTimeout(deadline)
          resolve()
        }
        this.#pump()
      })
    clearTimeout(this.#timer)
    this.#isClosed = true
    if (this.#inFlight === 0) this.#sink.close()
  }

  #pump(): void {
    if (this.#inFlight > 0 || this.#lines.length === 0 || this.#isClosed) return
    clearTimeout(this.#timer)
    this.#timer = undefined
    const { bytes, lines } = this.#chunk(0)
    this.#inFlight = lines
    this.#inFlightSinceMs = performance.now()
    this.#sink.write(bytes, (error, written) => {
      this.#inFlight = 0
      if (this.#isClosed) this.#sink.close()
      else if (error === null) this.#written(written)
      else this.#failed(error)
    })
  }

  /** Returns the next chunk to write: whole lines starting at `first`, or part of one long line. */
  #chunk(first: number): { readonly bytes: Uint8Array; readonly lines: number } {
    let size = this.#lines[first]!.length
    if (size > CHUNK_BYTES) return { bytes: this.#lines[first]!.subarray(0, CHUNK_BYTES), lines: 1 }
    let end = first + 1
    while (end < this.#lines.length && size + this.#lines[end]!.length <= CHUNK_BYTES)
      size += this.#lines[end++]!.length
    return { bytes: Buffer.concat(this.#lines.slice(first, end)), lines: end - first }
  }

  #written(count: number): void {
    this.#remove(count, 0)
    this.#isFailing = false
    this.#hasGivenUp = false
    this.#retryMs = RETRY_MS_MIN
    if (this.#lines.length > 0) {
      // Yield to the event loop between writes.
      setImmediate(() => this.#pump())
      return
    }
    this.#options.onEmpty?.()
    this.#onSettled?.()
  }

  #failed(error: Error): void {
    if (!isStalled(error)) {
      if (!this.#isFailing) this.#options.onFailing?.(error)
      this.#isFailing = true
      this.#onSettled?.()
    }
    // A pending retry must not keep the process alive.
    this.#timer = setTimeout(() => this.#pump(), this.#retryMs).unref()
    this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS_MAX)
  }

  /** Removes `count` written bytes, starting at line `first`. The unwritten remainder of a line stays queued. */
  #remove(count: number, first: number): void {
    this.#bytes -= count
    let rest = count
    let end = first
    while (end < this.#lines.length && rest >= this.#lines[end]!.length) rest -= this.#lines[end++]!.length
    if (rest > 0) this.#lines[end] = this.#lines[end]!.subarray(rest)
    this.#lines.splice(first, end - first)
    this.#reportLost()
  }

  /**
   * Reports dropped lines, but only once the buffer is half empty, so that the output does not alternate between lines
   * and gaps.
   */
  #reportLost(): void {
    const lost = this.#lost
    if (lost === 0 || this.#bytes > this.#options.bytesMax / 2) return
    this.#lost = 0
    this.#options.onRoom(lost)
  }
}

/** Whether the reader has stopped reading. It may resume. */
const isStalled = (error: unknown): boolean => (error as NodeJS.ErrnoException).code === 'EAGAIN'
