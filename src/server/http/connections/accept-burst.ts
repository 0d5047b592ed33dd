// libuv accepts one connection per turn of the event loop. On a busy node, a turn serves hundreds of requests and
// applies entries for several milliseconds, so the clients of a failed node would wait many seconds to connect. While
// connections keep arriving, new requests and the node's own work are therefore held back briefly, which makes the
// turns short.
import type { systemClock } from '../../../system-clock.ts'
import { HTTP_LIMITS } from '../limits.ts'

export class AcceptBurst {
  /** Undefined unless a burst is in progress. */
  #held: (() => void)[] | undefined
  #hasAccepted = false
  #untilMs = 0
  /** The node's own deferred work. It is empty unless a burst is in progress. */
  readonly #work: (() => void)[] = []
  #workAtMs = 0
  /** Every turn since `sinceMs` has accepted a connection. While it is set, `#onTurnEnd` is scheduled. */
  #queue: { readonly sinceMs: number; accepted: number } | undefined

  get isActive(): boolean {
    return this.#held !== undefined
  }

  /** Whether connections arrive faster than they are accepted, so that their clients may have given up. */
  get isBacklogged(): boolean {
    if (this.#queue === undefined || this.#queue.accepted < HTTP_LIMITS.backloggedAcceptsMin) return false
    return performance.now() - this.#queue.sinceMs >= HTTP_LIMITS.backloggedMs
  }

  onAccept(): void {
    this.#hasAccepted = true
    if (this.#queue === undefined) setImmediate(this.#onTurnEnd)
    this.#queue ??= { sinceMs: performance.now(), accepted: 0 }
    this.#queue.accepted++
    if (this.#held !== undefined) return
    this.#held = []
    this.#workAtMs = performance.now() + HTTP_LIMITS.acceptBurstMsMax
    this.#untilMs =
      performance.now() + (this.isBacklogged ? HTTP_LIMITS.backloggedBurstMsMax : HTTP_LIMITS.acceptBurstMsMax)
  }

  /** Calls `serve` when the active burst ends. `serve` must not throw. */
  hold(serve: () => void): void {
    this.#held!.push(serve)
  }

  /** Returns a clock whose `soon` also waits during a burst. Its callbacks keep their order. */
  yielding(clock: typeof systemClock): typeof systemClock {
    return {
      now: () => clock.now(),
      after: (delayMs, callback) => clock.after(delayMs, callback),
      soon: (callback) => clock.soon(() => (this.isActive ? void this.#work.push(callback) : callback())),
    }
  }

  readonly #onTurnEnd = (): void => {
    const continues = this.#hasAccepted && performance.now() < this.#untilMs
    if (this.#hasAccepted) setImmediate(this.#onTurnEnd)
    else this.#queue = undefined
    this.#hasAccepted = false
    if (continues && performance.now() < this.#workAtMs) return
    for (const callback of this.#work.splice(0)) callback()
    this.#workAtMs = performance.now() + HTTP_LIMITS.acceptBurstMsMax
    if (continues) return
    const held = this.#held ?? []
    this.#held = undefined
    for (const serve of held) serve()
  }
}
