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

interface HeapNode<T> {
  readonly atMs: number
  readonly item: T
}

/** The heap is not swept below this size. */
const SWEEP_SIZE_MIN = 1_024

export class ExpiryQueue<T extends Expiring> {
  #heap: HeapNode<T>[] = []
  /**
   * The heap size that triggers the next sweep. It is twice the size after the last one, so the amortized cost per node
   * is constant.
   */
  #sweepAt = SWEEP_SIZE_MIN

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
    const taken: HeapNode<T>[] = []
    for (let nextMs = this.nextMs; nextMs !== undefined && nextMs <= nowMs; nextMs = this.nextMs) {
      const node = this.#pop()!
      taken.push(node)
      if (!take(node.item)) break
    }
    for (const node of taken) this.#push(node)
  }

  /**
   * Drops the nodes of removed items. Otherwise a revoked lease with a TTL of years would occupy the heap for years.
   */
  #sweep(): void {
    const nodes = this.#heap
    this.#heap = []
    for (const node of nodes) {
      const { item, atMs } = node
      if (item.queuedAtMs !== atMs) continue
      if (item.isGone) item.queuedAtMs = undefined
      else this.#push(node)
    }
    this.#sweepAt = Math.max(SWEEP_SIZE_MIN, 2 * this.#heap.length)
  }

  #push(node: HeapNode<T>): void {
    const heap = this.#heap
    let at = heap.length
    heap.push(node)
    while (at > 0) {
      const parent = (at - 1) >> 1
      if (!isBefore(node, heap[parent]!)) break
      heap[at] = heap[parent]!
      at = parent
    }
    heap[at] = node
  }

  #pop(): HeapNode<T> | undefined {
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

function isBefore<T extends Expiring>(a: HeapNode<T>, b: HeapNode<T>): boolean {
  return a.atMs === b.atMs ? a.item.id < b.item.id : a.atMs < b.atMs
}
