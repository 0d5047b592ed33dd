// The sum and the maximum of the values of about the last ten minutes, in constant memory.

export const RECENT_MINUTES = 10

const minuteOf = (ms: number): number => Math.floor(ms / 60_000)

export class RecentValues {
  /** Newest first. A minute without values has no bucket. */
  #buckets: { readonly minute: number; sum: number; max: number }[] = []

  add(value: number, nowMs: number): void {
    const minute = minuteOf(nowMs)
    if (this.#buckets[0]?.minute !== minute) this.#buckets = [{ minute, sum: 0, max: 0 }, ...this.#recent(nowMs)]
    const bucket = this.#buckets[0]!
    bucket.sum += value
    bucket.max = Math.max(bucket.max, value)
  }

  sum(nowMs: number): number {
    return this.#recent(nowMs).reduce((total, { sum }) => total + sum, 0)
  }

  max(nowMs: number): number {
    return Math.max(0, ...this.#recent(nowMs).map(({ max }) => max))
  }

  #recent(nowMs: number) {
    return this.#buckets.filter(({ minute }) => minute > minuteOf(nowMs) - RECENT_MINUTES)
  }
}
