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
    return this.queue(kind, name).find((contender) => contender.token === token)
  }

  join(contender: Omit<QueueEntry, 'row' | 'isGone'>): QueueEntry {
    const joined = this.#insert(
      contender,
      rowOf(queueEntryRow(lockPrefix(contender.kind, contender.name), contender.token)),
    )
    this.#dirty.add(joined)
    if (this.holder(contender.kind, contender.name) === joined) this.#changed(joined)
    return joined
  }

  /** Removes a queue entry. If it held the lock, returns the new holder. */
  leave(contender: QueueEntry): QueueEntry | undefined {
    const prefix = lockPrefix(contender.kind, contender.name)
    const queue = this.#queues.get(prefix)
    const at = queue?.indexOf(contender) ?? -1
    assert(queue !== undefined && at !== -1, `token ${contender.token} is not in its queue`)
    queue.splice(at, 1)
    if (queue.length === 0) this.#queues.delete(prefix)
    contender.isGone = true
    this.memoryBytes -= memoryOf(contender)
    contender.lease.contender = undefined
    this.#dirty.add(contender)
    if (at > 0) return undefined
    this.#changed(contender)
    return queue[0]
  }

  proclaim(contender: QueueEntry, value: Uint8Array): void {
    this.memoryBytes += value.length - contender.value.length
    contender.value = ownCopy(value)
    this.#dirty.add(contender)
    this.#changed(contender)
  }

  /** Writes the changed rows at the end of the log entry. Returns the locks whose holder or value changed. */
  writeRows(writer: RowWriter): LockChange[] {
    for (const contender of this.#dirty) {
      const { owner, value } = contender
      writer.write(
        contender.row,
        contender.isGone ? undefined : encodeQueueEntry({ leaseId: contender.lease.id, owner, value }),
      )
    }
    this.#dirty.clear()
    if (this.#changes.size === 0) return NONE
    const changes = [...this.#changes.values()]
    this.#changes.clear()
    return changes
  }

  /** Loads a queue entry from a stored row. Entries must be loaded in token order. */
  load(row: TableRow, contender: Omit<QueueEntry, 'row' | 'isGone'>): void {
    this.#insert(contender, row)
  }

  #insert(fields: Omit<QueueEntry, 'row' | 'isGone'>, row: TableRow): QueueEntry {
    const contender: QueueEntry = { ...fields, value: ownCopy(fields.value), isGone: false, row }
    this.memoryBytes += memoryOf(contender)
    const prefix = lockPrefix(contender.kind, contender.name)
    const queue = this.#queues.get(prefix)
    if (queue === undefined) this.#queues.set(prefix, [contender])
    else {
      assert(queue.at(-1)!.token < contender.token, `token ${contender.token} is queued after ${queue.at(-1)!.token}`)
      queue.push(contender)
    }
    assert(contender.lease.contender === undefined, `lease ${contender.lease.id} has two queue entries`)
    contender.lease.contender = contender
    return contender
  }

  #changed({ kind, name }: QueueEntry): void {
    this.#changes.set(lockPrefix(kind, name), { kind, name })
  }
}

const NONE: LockChange[] = []
