// Finds the watchers of a key. Watchers with identical filters share a group. Groups are indexed by exact key and by
// prefix, so a lookup tries each watched prefix length. Groups with other ranges are checked one by one.
import type { KeyRange } from '../../api/commands.ts'
import { afterPrefix, isInRange, singleKeyOf } from '../../api/ranges.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { KeyRecord } from '../../kv/types.ts'
import type { NodeWatchEvent, NodeWatchRequest } from '../facade.ts'
import { type RevisionEvents, sizeOf } from './watch-events.ts'

/** A watcher in a group. */
export interface GroupMember {
  /** Called for an applied revision. `events` are those that match the group, and there is at least one. */
  onApplied(revision: RevisionEvents, events: readonly NodeWatchEvent[], sizeBytes: number): void
}

type WatchFilter = Pick<NodeWatchRequest, 'range' | 'only' | 'wantsPrevious'>

export class WatchGroup {
  readonly range: KeyRange
  readonly only: 'put' | 'delete' | undefined
  readonly wantsPrevious: boolean
  readonly members = new Set<GroupMember>()

  constructor({ range, only, wantsPrevious }: WatchFilter) {
    this.range = range
    this.only = only
    this.wantsPrevious = wantsPrevious
  }

  wants({ key, value }: KeyRecord): boolean {
    return isInRange(this.range, key) && this.only !== (value === undefined ? 'put' : 'delete')
  }

  wantsKind(event: NodeWatchEvent): boolean {
    return this.only === undefined || this.only === event.kind
  }

  offer(revision: RevisionEvents, events: readonly NodeWatchEvent[]): void {
    const sizeBytes = sizeOf(events)
    for (const member of this.members) member.onApplied(revision, events, sizeBytes)
  }
}

type Groups = Set<WatchGroup>

export class WatchIndex {
  readonly #groups = new Map<string, WatchGroup>()
  readonly #byKey = new Map<KeyString, Groups>()
  /** Indexed by prefix length, then by prefix. */
  readonly #byPrefix = new Map<number, Map<KeyString, Groups>>()
  readonly #others: Groups = new Set()

  join(filter: WatchFilter, member: GroupMember): WatchGroup {
    const id = idOf(filter)
    let group = this.#groups.get(id)
    if (group === undefined) {
      group = new WatchGroup(filter)
      this.#groups.set(id, group)
      this.#bucketOf(filter.range).add(group)
    }
    group.members.add(member)
    return group
  }

  leave(group: WatchGroup, member: GroupMember): void {
    if (!group.members.delete(member) || group.members.size > 0) return
    this.#groups.delete(idOf(group))
    this.#removeGroup(group)
  }

  /** Passes an applied revision to all matching groups. */
  offer(revision: RevisionEvents): void {
    const { events } = revision
    const [first] = events
    if (events.length === 1 && first !== undefined) {
      this.#forEach(first.entry.key, (group) => {
        if (group.wantsKind(first)) group.offer(revision, events)
      })
      return
    }
    const picked = new Map<WatchGroup, NodeWatchEvent[]>()
    for (const event of events) {
      this.#forEach(event.entry.key, (group) => {
        if (!group.wantsKind(event)) return
        const some = picked.get(group)
        if (some === undefined) picked.set(group, [event])
        else some.push(event)
      })
    }
    for (const [group, some] of picked) group.offer(revision, some.length === events.length ? events : some)
  }

  #forEach(key: KeyString, visit: (group: WatchGroup) => void): void {
    for (const group of this.#byKey.get(key) ?? []) visit(group)
    for (const [length, prefixes] of this.#byPrefix) {
      if (length > key.length) continue
      for (const group of prefixes.get(key.slice(0, length)) ?? []) visit(group)
    }
    for (const group of this.#others) if (isInRange(group.range, key)) visit(group)
  }

  #bucketOf(range: KeyRange): Groups {
    const key = singleKeyOf(range)
    if (key !== undefined) return entryOf(this.#byKey, key, () => new Set())
    if (range.to !== afterPrefix(range.from)) return this.#others
    const prefixes = entryOf(this.#byPrefix, range.from.length, () => new Map<KeyString, Groups>())
    return entryOf(prefixes, range.from, () => new Set())
  }

  #removeGroup(group: WatchGroup): void {
    const { range } = group
    const groups = this.#bucketOf(range)
    groups.delete(group)
    if (groups.size > 0 || groups === this.#others) return
    const key = singleKeyOf(range)
    if (key !== undefined) return void this.#byKey.delete(key)
    const prefixes = this.#byPrefix.get(range.from.length)
    prefixes?.delete(range.from)
    if (prefixes?.size === 0) this.#byPrefix.delete(range.from.length)
  }
}

const idOf = ({ range, only, wantsPrevious }: WatchFilter): string =>
  JSON.stringify([range.from, range.to ?? null, only ?? null, wantsPrevious])

function entryOf<K, V>(map: Map<K, V>, key: K, make: () => V): V {
  let value = map.get(key)
  if (value === undefined) {
    value = make()
    map.set(key, value)
  }
  return value
}
