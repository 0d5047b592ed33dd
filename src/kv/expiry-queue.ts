// A binary min-heap of leases or sessions, ordered by expiry. A keep-alive does not touch the heap: the outdated heap
// node is corrected lazily when it reaches the top. Nodes of removed items are swept out in bulk. The shape of the heap
// may differ between replicas, because it does not affect results.

export interface Expiring {
  readonly id: string
  expiresAtMs: number
  isGone: boolean
  /** The time of the item's heap node, which is never after `expiresAtMs`. Undefined if it has no node. */
  queuedAtMs: number | undefined
}

interface Place<T> {
  readonly atMs: number
  readonly item: T
}

/** The heap is not swept below this size. */
const SWEPT_FROM = 1_024

export class ExpiryQueue<T extends Expiring> {
  #heap: Place<T>[] = []
  /**
   * The heap size that triggers the next sweep. It is twice the size after the last one, so the amortized cost per node
   * is constant.
   */
  #sweepAt = SWEPT_FROM

  /** The number of heap nodes, including those of removed items. */
  get size(): number {
    return this.#heap.length
  }

  /** Must be called when an item is added or restored, and when its `expiresAtMs` changes. */
  track(item: T): void {
    if (item.queuedAtMs !== undefined && item.queuedAtMs <= item.expiresAtMs) return
    item.queuedAtMs = item.expiresAtMs
    this.#push({ atMs: item.expiresAtMs, item })
    if (this.#heap.length >= this.#sweepAt) this.#sweep()
  }

  /** The earliest expiry. Undefined if the queue is empty. */
  get nextMs(): number | undefined {
    for (let first = this.#heap[0]; first !== undefined; first = this.#heap[0]) {
      const { atMs, item } = first
      if (item.queuedAtMs === atMs && !item.isGone && item.expiresAtMs === atMs) return atMs
      this.#pop()
      if (item.queuedAtMs !== atMs) continue
      item.queuedAtMs = undefined
      if (!item.isGone) this.track(item)
    }
    return undefined
  }

  /**
   * Calls `take` for each item due at `nowMs`, ordered by expiry and id, until it returns false. The items stay in the
   * queue.
   */
  due(nowMs: number, take: (item: T) => boolean): void {
    const taken: Place<T>[] = []
    for (let nextMs = this.nextMs; nextMs !== undefined && nextMs <= nowMs; nextMs = this.nextMs) {
      const place = this.#pop()!
      taken.push(place)
      if (!take(place.item)) break
    }
    for (const place of taken) this.#push(place)
  }

  /**
   * Drops the nodes of removed items. Otherwise a revoked lease with a TTL of years would occupy the heap for years.
   */
  #sweep(): void {
    const places = this.#heap
    this.#heap = []
    for (const place of places) {
      const { item, atMs } = place
      if (item.queuedAtMs !== atMs) continue
      if (item.isGone) item.queuedAtMs = undefined
      else this.#push(place)
    }
    this.#sweepAt = Math.max(SWEPT_FROM, 2 * this.#heap.length)
  }

  #push(place: Place<T>): void {
    const heap = this.#heap
    let at = heap.length
    heap.push(place)
    while (at > 0) {
      const parent = (at - 1) >> 1
      if (!isBefore(place, heap[parent]!)) break
      heap[at] = heap[parent]!
      at = parent
    }
    heap[at] = place
  }

  #pop(): Place<T> | undefined {
    const heap = this.#heap
    const first = heap[0]
    const last = heap.pop()
    if (heap.length === 0 || last === undefined) return first
    let at = 0
    for (;;) {
      let child = 2 * at + 1
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++
      if (child >= heap.length || !isBefore(heap[child]!, last)) break
      heap[at] = heap[child]!
      at = child
    }
    heap[at] = last
    return first
  }
}

function isBefore<T extends Expiring>(a: Place<T>, b: Place<T>): boolean {
  return a.atMs === b.atMs ? a.item.id < b.item.id : a.atMs < b.atMs
}
