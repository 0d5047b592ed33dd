// An ordered list of change ids, with a flag for changes that later ones replaced. It uses compact typed arrays outside
// the JavaScript heap, so looking up a replaced change does not touch its encoded bytes, which may be megabytes away.
import { firstBetween } from '../../../lib/first-index.ts'
import { assert } from '../../../lib/assert.ts'
import type { RevisionId } from '../../../kv/types.ts'

/** Bytes per change. */
const SLOT_BYTES = Float64Array.BYTES_PER_ELEMENT + Uint32Array.BYTES_PER_ELEMENT + 1
const SLOTS_MIN = 16

export class ChangeOrder {
  #revisions: Float64Array
  #subs: Uint32Array
  #isReplaced: Uint8Array
  #count = 0

  constructor(expected = 0) {
    this.#revisions = new Float64Array(expected)
    this.#subs = new Uint32Array(expected)
    this.#isReplaced = new Uint8Array(expected)
  }

  get count(): number {
    return this.#count
  }

  get sizeBytes(): number {
    return this.#count * SLOT_BYTES
  }

  /** Appends a change. Changes are numbered from 0. */
  add({ revision, sub }: RevisionId): void {
    const nth = this.#reserve(1)
    this.#revisions[nth] = revision
    this.#subs[nth] = sub
  }

  append(others: ChangeOrder): void {
    const count = others.#count
    const from = this.#reserve(count)
    this.#revisions.set(others.#revisions.subarray(0, count), from)
    this.#subs.set(others.#subs.subarray(0, count), from)
    this.#isReplaced.set(others.#isReplaced.subarray(0, count), from)
  }

  clear(): void {
    this.#isReplaced.fill(0, 0, this.#count)
    this.#count = 0
  }

  at(change: number): RevisionId {
    return { revision: this.#revisions[change]!, sub: this.#subs[change]! }
  }

  find(at: RevisionId): number | undefined {
    const change = this.lowerBound(at)
    return change < this.#count && this.#isAt(change, at) ? change : undefined
  }

  /** Returns the position of the first change at or after `at`, or `count` if there is none. */
  lowerBound(at: RevisionId): number {
    if (this.#count === 0) return 0
    // Most revisions have one change, in which case the position is the distance from the first revision.
    const likely = at.revision - this.#revisions[0]!
    if (likely >= 0 && likely < this.#count && this.#isAt(likely, at)) return likely
    return firstBetween(0, this.#count, (nth) => !this.#isBefore(nth, at))
  }

  /**
   * Marks the change `at` as replaced by a later change of the same key. Does nothing if it precedes all changes in
   * this list.
   */
  replace(at: RevisionId): void {
    if (this.#count === 0 || (!this.#isAt(0, at) && !this.#isBefore(0, at))) return
    const change = this.find(at)
    assert(change !== undefined, 'a change replaced one that was never made')
    this.#isReplaced[change] = 1
  }

  /** True if a later change in this list replaced this one. */
  isReplaced(change: number): boolean {
    return this.#isReplaced[change] === 1
  }

  #isAt(change: number, { revision, sub }: RevisionId): boolean {
    return this.#revisions[change] === revision && this.#subs[change] === sub
  }

  #isBefore(change: number, { revision, sub }: RevisionId): boolean {
    const its = this.#revisions[change]!
    return its < revision || (its === revision && this.#subs[change]! < sub)
  }

  /** Reserves slots for more changes. Returns the position of the first. */
  #reserve(changes: number): number {
    const from = this.#count
    this.#count += changes
    if (this.#count > this.#subs.length) this.#grow(Math.max(this.#count, this.#subs.length * 2, SLOTS_MIN))
    return from
  }

  #grow(slots: number): void {
    const [revisions, subs, isReplaced] = [this.#revisions, this.#subs, this.#isReplaced]
    this.#revisions = new Float64Array(slots)
    this.#revisions.set(revisions)
    this.#subs = new Uint32Array(slots)
    this.#subs.set(subs)
    this.#isReplaced = new Uint8Array(slots)
    this.#isReplaced.set(isReplaced)
  }
}
