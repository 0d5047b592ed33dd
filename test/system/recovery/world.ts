// What the parts of one run share: the cluster, the time, the trace and the violations.
import { setMaxListeners } from 'node:events'
import { memoryPorts } from '../../../src/client/connection/memory-endpoints.ts'
import type { ClientClock } from '../../../src/client/connection/transport.ts'
import type { TestCluster } from '../../../src/testing/index.ts'
import { RequestLog } from '../../support/request-log.ts'
import { Trace } from '../simulation/trace.ts'

/** The promised time from the last fault until every object is current. */
export const RECOVERY_MS = 20_000
/** The remaining majority has a leader this long after the last fault. Calls that start later must succeed. */
export const ELECTED_MS = 2_000
/** Longer advances would run the timers of the nodes late, or skip time. */
const SLICE_MS = 2_000

export class World {
  readonly cluster: TestCluster
  readonly trace = new Trace()
  readonly requests = new RequestLog()
  readonly violations: string[] = []
  /** The time of the last fault. Infinity until the faults have ended. */
  lastFaultMs = Infinity
  readonly #calm = new AbortController()
  readonly #clock: ClientClock

  constructor(cluster: TestCluster) {
    this.cluster = cluster
    setMaxListeners(0, this.calm)
    this.#clock = memoryPorts(cluster.endpoints, this)!.clock
  }

  get nowMs(): number {
    return this.#clock.now()
  }

  /** Aborted at the last fault. */
  get calm(): AbortSignal {
    return this.#calm.signal
  }

  markLastFault(): void {
    this.note('last-fault')
    this.lastFaultMs = this.nowMs
    this.#calm.abort()
  }

  note(kind: string, ...details: readonly (string | number)[]): void {
    this.trace.add(Math.round(this.nowMs * 1_000), kind, ...details)
  }

  violate(what: string): void {
    this.note('violation', what.split(':', 1)[0]!)
    this.violations.push(`at ${Math.round(this.nowMs)} ms: ${what}`)
  }

  /** For applications. Resolves after `ms`, or as soon as one of the signals is aborted. */
  sleep(ms: number, ...signals: readonly AbortSignal[]): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel()
        for (const signal of signals) signal.removeEventListener('abort', wake)
        resolve()
      }
      const timer = this.#clock.after(ms, wake)
      for (const signal of signals) signal.addEventListener('abort', wake)
      if (signals.some(({ aborted }) => aborted)) wake()
    })
  }

  /** For the driver of the run. Advances the time. */
  async pass(ms: number): Promise<void> {
    for (let leftMs = ms; leftMs > 0; leftMs -= SLICE_MS) await this.cluster.advance(Math.min(leftMs, SLICE_MS))
  }

  /** For the driver of the run. Advances the time until the promise settles, and throws if that takes too long. */
  async drive<T>(what: string, promise: Promise<T>): Promise<T> {
    const state = { isSettled: false }
    const settle = (): void => void (state.isSettled = true)
    promise.then(settle, settle)
    await this.cluster.settled()
    for (const endMs = this.nowMs + RECOVERY_MS; !state.isSettled; await this.pass(50))
      if (this.nowMs >= endMs) throw new Error(`${what} did not finish within ${RECOVERY_MS} ms`)
    return promise
  }
}
