// Stores the FIFO queues of locks and elections. The first entry in a queue is the holder. Each queue entry is stored
// as a row. It has a lease, and is removed when that lease expires or is revoked.
import type { LockKind } from '../../api/commands.ts'
import { assert } from '../../lib/assert.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { QueueEntry } from './lease-table.ts'
import { encodeQueueEntry, lockPrefix, queueEntryRow, rowOf, type TableRow, type RowWriter } from './rows.ts'
import type { LockChange } from '../types.ts'

/** Memory of a queue entry, excluding its lease, name, owner and value. */
const ENTRY_BYTES = 600

/** The name is also part of the row's key and of the queue's key. */
const memoryOf = ({ name, owner, value }: QueueEntry): number =>
  ENTRY_BYTES + 3 * name.length + 2 * owner.length + value.length

const NO_VALUE = Buffer.alloc(0)

/** Copies a value into memory of its own. A view or a pooled copy would keep a much larger buffer alive. */
const ownCopy = (value: Uint8Array): Uint8Array => (value.length === 0 ? NO_VALUE : Buffer.alloc(value.length, value))

export class LockTable {
  /** The approximate memory of the queue entries. */
  memoryBytes = 0
  /** Each queue is ordered by token. Empty queues are removed. */
  readonly #queues = new Map<string, QueueEntry[]>()
  readonly #dirty = new Set<QueueEntry>()
  readonly #changes = new Map<string, LockChange>()

  queue(kind: LockKind, name: KeyString): readonly QueueEntry[] {
    return this.#queues.get(lockPrefix(kind, name)) ?? []
  }

  holder(kind: LockKind, name: KeyString): QueueEntry | undefined {
    return this.queue(kind, name)[0]
  }

  /** Up to `max` queues whose holder has a token above `after`, ordered by that token. */
  queues(after: number, max: number): readonly (readonly QueueEntry[])[] {
    return [...this.#queues.values()]
      .filter(([holder]) => holder!.token > after)
      .sort(([a], [b]) => a!.token - b!.token)
      .slice(0, max)
  }

  find(kind: LockKind, name: KeyString, token: number): QueueEntry | undefined {
    return this.queue(kind, name).find((place) => place.token === token)
  }

  join(place: Omit<QueueEntry, 'row' | 'isGone'>): QueueEntry {
    const joined = this.#insert(place, rowOf(queueEntryRow(lockPrefix(place.kind, place.name), place.token)))
    this.#dirty.add(joined)
    if (this.holder(place.kind, place.name) === joined) this.#changed(joined)
    return joined
  }

  /** Removes a queue entry. If it held the lock, returns the new holder. */
  leave(place: QueueEntry): QueueEntry | undefined {
    const prefix = lockPrefix(place.kind, place.name)
    const queue = this.#queues.get(prefix)
    const at = queue?.indexOf(place) ?? -1
    assert(queue !== undefined && at !== -1, `token ${place.token} is not in its queue`)
    queue.splice(at, 1)
    if (queue.length === 0) this.#queues.delete(prefix)
    place.isGone = true
    this.memoryBytes -= memoryOf(place)
    place.lease.place = undefined
    this.#dirty.add(place)
    if (at > 0) return undefined
    this.#changed(place)
    return queue[0]
  }

  proclaim(place: QueueEntry, value: Uint8Array): void {
    this.memoryBytes += value.length - place.value.length
    place.value = ownCopy(value)
    this.#dirty.add(place)
    this.#changed(place)
  }

  /** Writes the changed rows at the end of the log entry. Returns the locks whose holder or value changed. */
  writeRows(writer: RowWriter): LockChange[] {
    for (const place of this.#dirty) {
      const { owner, value } = place
      writer.write(place.row, place.isGone ? undefined : encodeQueueEntry({ leaseId: place.lease.id, owner, value }))
    }
    this.#dirty.clear()
    if (this.#changes.size === 0) return NONE
    const changes = [...this.#changes.values()]
    this.#changes.clear()
    return changes
  }

  /** Loads a queue entry from a stored row. Entries must be loaded in token order. */
  load(row: TableRow, place: Omit<QueueEntry, 'row' | 'isGone'>): void {
    this.#insert(place, row)
  }

  #insert(fields: Omit<QueueEntry, 'row' | 'isGone'>, row: TableRow): QueueEntry {
    const place: QueueEntry = { ...fields, value: ownCopy(fields.value), isGone: false, row }
    this.memoryBytes += memoryOf(place)
    const prefix = lockPrefix(place.kind, place.name)
    const queue = this.#queues.get(prefix)
    if (queue === undefined) this.#queues.set(prefix, [place])
    else {
      assert(queue.at(-1)!.token < place.token, `token ${place.token} is queued after ${queue.at(-1)!.token}`)
      queue.push(place)
    }
    assert(place.lease.place === undefined, `lease ${place.lease.id} has two queue entries`)
    place.lease.place = place
    return place
  }

  #changed({ kind, name }: QueueEntry): void {
    this.#changes.set(lockPrefix(kind, name), { kind, name })
  }
}

const NONE: LockChange[] = []
