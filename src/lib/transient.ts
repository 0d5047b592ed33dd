// A set and a map for short-lived items, such as in-flight requests.
//
// V8's Set and Map allocate a new table when the old one fills up with deleted entries. The old table keeps its last
// entries and points to the new one. Once a table is in the old generation, it keeps all later tables and their entries
// alive until the next full garbage collection (src/lib/README.md#short-lived-objects). These classes
// clear every slot that they free.

/** An item of a {@link TransientSet}. */
export interface SlotHolder {
  /** The item's position in the set, or -1 if it is in none. Only the set may write it. */
  slot: number
}

/** An unordered set without hashing. An item can be in one such set at a time. */
export class TransientSet<T extends SlotHolder> {
  readonly #items: T[] = []

  get size(): number {
    return this.#items.length
  }

  add(item: T): void {
    if (this.has(item)) return
    item.slot = this.#items.push(item) - 1
  }

  has(item: T): boolean {
    // Reading index -1 of an array is slow: V8 looks for a property with that name.
    return item.slot >= 0 && this.#items[item.slot] === item
  }

  delete(item: T): void {
    if (!this.has(item)) return
    // The last item moves into the gap.
    const last = this.#items.pop()!
    if (last !== item) {
      this.#items[item.slot] = last
      last.slot = item.slot
    }
    item.slot = -1
  }

  /** Returns a copy, so the set may change while the caller iterates. */
  values(): readonly T[] {
    return [...this.#items]
  }
}

/** A map with numeric keys that iterates in insertion order. */
export class TransientMap<T> {
  /** Maps each key to a position in `#items`. It holds only numbers, so its old tables keep no objects alive. */
  readonly #places = new Map<number, number>()
  readonly #items: (T | undefined)[] = []
  readonly #free: number[] = []

  get size(): number {
    return this.#places.size
  }

  has(number: number): boolean {
    return this.#places.has(number)
  }

  get(number: number): T | undefined {
    const slot = this.#places.get(number)
    return slot === undefined ? undefined : this.#items[slot]
  }

  set(number: number, item: T): void {
    const slot = this.#places.get(number) ?? this.#free.pop() ?? this.#items.length
    this.#items[slot] = item
    this.#places.set(number, slot)
  }

  /** Returns the deleted item. */
  delete(number: number): T | undefined {
    const slot = this.#places.get(number)
    if (slot === undefined) return undefined
    const item = this.#items[slot]
    this.#places.delete(number)
    this.#items[slot] = undefined
    this.#free.push(slot)
    return item
  }

  /** Entries may be deleted during the iteration. */
  numbers(): Iterable<number> {
    return this.#places.keys()
  }

  /** Returns a copy of the entries, so the map may change while the caller iterates. */
  entries(): readonly (readonly [number: number, item: T])[] {
    return [...this.#places].map(([number, slot]) => [number, this.#items[slot]!])
  }

  values(): readonly T[] {
    return this.entries().map(([, item]) => item)
  }

  clear(): void {
    for (const number of this.numbers()) this.delete(number)
  }
}
