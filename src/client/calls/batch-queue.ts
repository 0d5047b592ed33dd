// Collects calls that can share a request, and sends them at the end of the turn, or when the limiter allows it.
import { WIRE_LIMITS } from '../../api/limits.ts'
import { microtask } from '../../lib/microtask.ts'
import type { ClientClock } from '../connection/transport.ts'
import { BatchLimiter } from './batch-limiter.ts'
import { BATCH_BYTES_MAX } from './batch-sender.ts'
import { isWaiting, type PendingCall } from './pending-call.ts'

type QueuedCall = Pick<PendingCall<unknown>, 'bytes' | 'isSettled' | 'batchInFlight'>

export class BatchQueue<T extends QueuedCall> {
  /** The limit on calls per batch. */
  callsMax: number = WIRE_LIMITS.batchCommandsMax
  readonly #limiter: BatchLimiter
  readonly #sendBatch: (batch: readonly T[]) => Promise<void>
  #calls: T[] = []
  /** True if the queue contains settled calls. */
  #hasSettled = false
  #isScheduled = false

  constructor(clock: ClientClock, requestsMax: number, sendBatch: (batch: readonly T[]) => Promise<void>) {
    this.#limiter = new BatchLimiter(clock, requestsMax, () => this.#schedule())
    this.#sendBatch = sendBatch
  }

  get isIdle(): boolean {
    return this.#calls.length === 0 && this.#limiter.isIdle
  }

  add(call: T): void {
    this.#calls.push(call)
    this.#schedule()
  }

  /** Call it when a call settles, so that it is not sent. */
  settled(call: T): void {
    if (call.batchInFlight === undefined) this.#hasSettled = true
  }

  #schedule(): void {
    if (this.#isScheduled || this.#calls.length === 0) return
    this.#isScheduled = true
    microtask(() => {
      this.#isScheduled = false
      this.#send()
    })
  }

  #send(): void {
    // Filter only when needed, because thousands of calls may be waiting for the limiter.
    if (this.#hasSettled) this.#calls = this.#calls.filter(isWaiting)
    this.#hasSettled = false
    while (this.#calls.length > 0 && this.#limiter.enter()) void this.#sendNext()
  }

  async #sendNext(): Promise<void> {
    let [bytes, count] = [0, 0]
    for (const call of this.#calls) {
      bytes += call.bytes
      if (count > 0 && (bytes > BATCH_BYTES_MAX || count === this.callsMax)) break
      count++
    }
    try {
      await this.#sendBatch(this.#calls.splice(0, count))
    } finally {
      this.#limiter.leave()
    }
  }
}
