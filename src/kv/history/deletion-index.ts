// Tracks deletions by key prefix, from cluster version 6. A retained deletion survives compaction together with the
// retained versions of its key (retained-versions.ts). This index limits the total weight of retained deletions. It
// also records which prefixes had deletions that were not retained, so that frequent deletions under one prefix, such
// as a job queue, restrict reverts only under that prefix. The index is part of the replicated metadata.
import type { KeyRange } from '../../api/commands.ts'
import { afterPrefix } from '../../api/ranges.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { KV_LIMITS } from '../limits.ts'
import { UNIT_BYTES } from './retained-versions.ts'
import type { DeletionGroup, KvMeta, Revision } from '../types.ts'

const PREFIX_BYTES_MAX = 96
const GROUPS_MAX = 384
/**
 * Merging stops at this number of groups. A first byte has only 256 values, so this number can be reached without
 * merging everything under the empty prefix.
 */
const GROUPS_AFTER_MERGE = 288
const WEIGHT_MAX = KV_LIMITS.deletionsBytesMax / UNIT_BYTES
const SHORT_LIVED_WEIGHT_MAX = KV_LIMITS.shortLivedBytesMax / UNIT_BYTES

/** The prefix of a group that contains only this key. The terminator separates `shop` from `shop/a`. */
const nameOf = (key: KeyString): KeyString => `${key}\0`.slice(0, PREFIX_BYTES_MAX)

export class DeletionIndex {
  /** Sorted by prefix. No prefix starts with another. */
  #groups: DeletionGroup[]
  #weight: number

  constructor(groups: readonly DeletionGroup[] = []) {
    this.#groups = [...groups]
    this.#weight = groups.reduce((sum, { weight }) => sum + weight, 0)
  }

  get groups(): readonly DeletionGroup[] {
    return this.#groups
  }

  /**
   * Whether a deletion can be retained. A group may grow only while its weight is below the free capacity, so some
   * capacity always remains for other prefixes.
   */
  hasRoomFor(key: KeyString, weight: number, isBrief: boolean): boolean {
    const own = this.#groups[this.#indexOf(nameOf(key))]?.weight ?? 0
    return own + weight <= (isBrief ? SHORT_LIVED_WEIGHT_MAX : WEIGHT_MAX) - this.#weight
  }

  /** Records a retained deletion or, with a negative weight, that its key was recreated. */
  addWeight(key: KeyString, weight: number): void {
    this.#weight += weight
    this.#add({ prefix: nameOf(key), weight, firstLost: 0, lastLost: 0 })
  }

  /**
   * Records that the key's deletions in this revision range are not retained: compaction removes every trace of them.
   */
  noteLost(key: KeyString, firstLost: Revision, lastLost: Revision): void {
    this.#add({ prefix: nameOf(key), weight: 0, firstLost, lastLost })
  }

  /** Called when an explicit compaction has discarded everything before `revision`. */
  forget(revision: Revision, resetsWeights: boolean): void {
    if (resetsWeights) this.#weight = 0
    this.#groups = this.#groups
      .map((group) => (resetsWeights ? { ...group, weight: 0 } : group))
      .filter(({ weight, lastLost }) => weight > 0 || lastLost > revision)
  }

  #add(added: DeletionGroup): void {
    const at = this.#indexOf(added.prefix)
    const group = this.#groups[at]
    if (group !== undefined) this.#groups[at] = merged(group.prefix, [group, added])
    else this.#insert(added)
    if (this.#groups.length > GROUPS_MAX) this.#merge()
  }

  /** Inserts a group and absorbs all groups that start with its prefix. */
  #insert(group: DeletionGroup): void {
    const { prefix } = group
    const from = this.#countBefore(prefix)
    let to = from
    while (this.#groups[to]?.prefix.startsWith(prefix) === true) to++
    this.#groups.splice(from, to - from, merged(prefix, [group, ...this.#groups.slice(from, to)]))
  }

  /** Merges the largest sets of siblings first, because those tend to be generated names such as job ids. */
  #merge(): void {
    const siblings = new Map<KeyString, number>()
    for (let at = 1; at < this.#groups.length; at++) {
      const prefix = commonPrefix(this.#groups[at - 1]!.prefix, this.#groups[at]!.prefix)
      if (prefix !== '') siblings.set(prefix, (siblings.get(prefix) ?? 0) + 1)
    }
    const candidates = [...siblings].sort(([a, ofA], [b, ofB]) => ofB - ofA || b.length - a.length || (a < b ? -1 : 1))
    for (const [prefix] of candidates) {
      if (this.#groups.length <= GROUPS_AFTER_MERGE) return
      if (this.#indexOf(prefix) === -1) this.#insert({ prefix, weight: 0, firstLost: 0, lastLost: 0 })
    }
  }

  /** The index of the group that contains the name, or -1. */
  #indexOf(name: KeyString): number {
    const at = this.#countBefore(`${name}\0`) - 1
    return at >= 0 && name.startsWith(this.#groups[at]!.prefix) ? at : -1
  }

  #countBefore(name: KeyString): number {
    let [low, high] = [0, this.#groups.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#groups[middle]!.prefix < name) low = middle + 1
      else high = middle
    }
    return low
  }
}

function merged(prefix: KeyString, groups: readonly DeletionGroup[]): DeletionGroup {
  let [weight, firstLost, lastLost] = [0, 0, 0]
  for (const group of groups) {
    weight += group.weight
    if (group.firstLost > 0 && (firstLost === 0 || group.firstLost < firstLost)) firstLost = group.firstLost
    lastLost = Math.max(lastLost, group.lastLost)
  }
  return { prefix, weight, firstLost, lastLost }
}

function commonPrefix(a: KeyString, b: KeyString): KeyString {
  let length = 0
  while (length < a.length && a[length] === b[length]) length++
  return a.slice(0, length)
}

/** The revision after which every deletion in the range is known, apart from those caused by lease removal. */
export function deletionsKnownFrom({ retained, compactRevision }: KvMeta, range: KeyRange): Revision {
  let from = retained.deletionsFrom
  for (const { prefix, firstLost, lastLost } of retained.deletions ?? []) {
    const isAffected = firstLost > 0 && firstLost < compactRevision && overlaps(prefix, range)
    if (isAffected) from = Math.max(from, Math.min(lastLost, compactRevision))
  }
  return from
}

function overlaps(prefix: KeyString, { from, to }: KeyRange): boolean {
  const first = prefix.endsWith('\0') ? prefix.slice(0, -1) : prefix
  const end = afterPrefix(prefix)
  return (to === undefined || first < to) && (end === undefined || from < end)
}
