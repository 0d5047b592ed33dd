// Stores the FIFO queues of locks and elections. The first entry in a queue is the holder. Each queue entry is stored
// as a row. It has a lease, and is removed when that lease expires or is revoked.
//
// A waiter that joined with `mustClaim` is `unclaimed` until it has claimed the lock, and does not use the lock before
// that. It can therefore lose its turn safely. It is `passed-over` if it is silent when its turn comes, or becomes
// silent before its claim. The entry then takes no part in the queue until its lease is renewed. It rejoins at the end
// with a new token, because tokens must increase, and the waiters behind it may already know theirs.
import { WAITER_SILENCE_MS, type LeaseId, type LockKind } from '../../api/commands.ts'
import { assert } from '../../lib/assert.ts'
import { ownCopy, type KeyString } from '../../lib/bytes.ts'
import { KV_LIMITS } from '../limits.ts'
import { ExpiryQueue, type Expiring } from './expiry-queue.ts'
import type { LeaseRecord, LeaseTable, QueueEntry } from './lease-table.ts'
import { encodeQueueEntry, lockPrefix, queueEntryRow, rowOf, type TableRow, type RowWriter } from './rows.ts'
import type { LockChange } from '../types.ts'

/** Memory of a queue entry, excluding its lease, name, owner and value. */
const ENTRY_BYTES = 600

/** The name is also part of the row's key and of the queue's key. */
const memoryOf = ({ name, owner, value }: QueueEntry): number =>
  ENTRY_BYTES + 3 * name.length + 2 * owner.length + value.length

const NO_VALUE = Buffer.alloc(0)

const ownValue = (value: Uint8Array): Uint8Array => (value.length === 0 ? NO_VALUE : ownCopy(value))

/** An unclaimed lease expires one TTL after its last renewal, so it needs no separate timestamp. */
const silentAtMs = ({ expiresAtMs, ttlMs }: LeaseRecord): number => expiresAtMs - ttlMs + WAITER_SILENCE_MS

const isSilent = (lease: LeaseRecord, nowMs: number): boolean =>
  lease.claimState === 'unclaimed' && silentAtMs(lease) <= nowMs

/** The turn of an unclaimed holder, identified by its lease. It expires when the holder becomes silent. */
interface Offer extends Expiring {
  readonly holder: QueueEntry
}

export class LockTable {
  /** The approximate memory of the queue entries. */
  memoryBytes = 0
  /** Each queue is ordered by token. Empty queues are removed. */
  readonly #queues = new Map<string, QueueEntry[]>()
  /** The entries that were passed over, in the same form. */
  readonly #passedOver = new Map<string, QueueEntry[]>()
  /** Exactly the holders that are unclaimed. */
  readonly #offers = new Map<LeaseId, Offer>()
  readonly #offerExpiries = new ExpiryQueue<Offer>()
  readonly #leases: LeaseTable
  readonly #dirty = new Set<QueueEntry>()
  readonly #changes = new Map<string, LockChange>()

  constructor(leases: LeaseTable) {
    this.#leases = leases
  }

  passedOver(kind: LockKind, name: KeyString): readonly QueueEntry[] {
    return this.#passedOver.get(lockPrefix(kind, name)) ?? []
  }

  /** The holder and the waiters, without those that were passed over. */
  queue(kind: LockKind, name: KeyString): readonly QueueEntry[] {
    return this.#queues.get(lockPrefix(kind, name)) ?? []
  }

  holder(kind: LockKind, name: KeyString): QueueEntry | undefined {
    return this.queue(kind, name)[0]
  }

  allQueues(): Iterable<readonly QueueEntry[]> {
    return this.#queues.values()
  }

  /** Up to `max` queues whose holder has a token above `after`, ordered by that token. */
  queues(after: number, max: number, matches?: (name: KeyString) => boolean): readonly (readonly QueueEntry[])[] {
    return [...this.allQueues()]
      .filter(([holder]) => holder!.token > after && matches?.(holder!.name) !== false)
      .sort(([a], [b]) => a!.token - b!.token)
      .slice(0, max)
  }

  find(kind: LockKind, name: KeyString, token: number): QueueEntry | undefined {
    const hasToken = (contender: QueueEntry): boolean => contender.token === token
    return this.queue(kind, name).find(hasToken) ?? this.passedOver(kind, name).find(hasToken)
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

  /** Removes a queue entry. If it held the lock, the next waiter acquires it. */
  leave(contender: QueueEntry, nowMs: number): void {
    const wasHolder = this.holder(contender.kind, contender.name) === contender
    this.#remove(contender)
    if (wasHolder) this.#handOver(contender, nowMs)
  }

  /** Makes the holder's turn final. */
  claim({ lease }: QueueEntry): void {
    if (this.#endOffer(lease.id)) this.#leases.setClaimState(lease, undefined)
  }

  /** Does nothing unless the lease belongs to an unclaimed holder. */
  passOverIfSilent(id: LeaseId, nowMs: number): void {
    const holder = this.#offers.get(id)?.holder
    if (holder !== undefined && isSilent(holder.lease, nowMs)) this.#handOver(holder, nowMs)
  }

  /** Moves an entry that was passed over to the end of its queue. */
  rejoin(contender: QueueEntry, token: number): void {
    const { kind, name, lease, owner, value } = contender
    this.#remove(contender)
    this.#leases.setClaimState(lease, 'unclaimed')
    this.join({ token, kind, name, lease, owner, value })
  }

  /** The earliest time at which an unclaimed holder becomes silent. */
  get nextSilenceMs(): number | undefined {
    return this.#offerExpiries.nextMs
  }

  /** The leases of the holders to pass over, as many as one `expire` command may list. */
  silentHolders(nowMs: number): LeaseId[] {
    const ids: LeaseId[] = []
    this.#offerExpiries.due(nowMs, ({ id }) => ids.push(id) < KV_LIMITS.expireMax)
    return ids
  }

  proclaim(contender: QueueEntry, value: Uint8Array): void {
    this.memoryBytes += value.length - contender.value.length
    contender.value = ownValue(value)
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
    const contender: QueueEntry = { ...fields, value: ownValue(fields.value), isGone: false, row }
    this.memoryBytes += memoryOf(contender)
    assert(contender.lease.contender === undefined, `lease ${contender.lease.id} has two queue entries`)
    contender.lease.contender = contender
    this.#link(contender)
    if (this.holder(contender.kind, contender.name) === contender) this.#offer(contender)
    return contender
  }

  #remove(contender: QueueEntry): void {
    this.#unlink(contender)
    contender.isGone = true
    this.memoryBytes -= memoryOf(contender)
    contender.lease.contender = undefined
    this.#dirty.add(contender)
  }

  /** Gives the lock to the first entry that is not silent. Its TTL restarts, unless it renews its lease. */
  #handOver(former: QueueEntry, nowMs: number): void {
    this.#changed(former)
    let next = this.holder(former.kind, former.name)
    for (; next !== undefined && isSilent(next.lease, nowMs); next = this.holder(former.kind, former.name)) {
      this.#unlink(next)
      this.#leases.setClaimState(next.lease, 'passed-over')
      this.#link(next)
    }
    if (next === undefined) return
    if (next.lease.keepsExpiry !== true) this.#leases.setExpiry(next.lease, nowMs + next.lease.ttlMs)
    this.#offer(next)
  }

  /** Starts to track the silence of a new holder, if it has yet to claim the lock. */
  #offer(holder: QueueEntry): void {
    const { lease } = holder
    if (lease.claimState !== 'unclaimed') return
    const offer: Offer = {
      id: lease.id,
      holder,
      get expiresAtMs() {
        return silentAtMs(lease)
      },
      isGone: false,
      queuedAtMs: undefined,
    }
    this.#offers.set(lease.id, offer)
    this.#offerExpiries.track(offer)
  }

  #endOffer(id: LeaseId): boolean {
    const offer = this.#offers.get(id)
    if (offer !== undefined) offer.isGone = true
    return this.#offers.delete(id)
  }

  #listsOf({ lease }: QueueEntry): Map<string, QueueEntry[]> {
    return lease.claimState === 'passed-over' ? this.#passedOver : this.#queues
  }

  #link(contender: QueueEntry): void {
    const [lists, prefix] = [this.#listsOf(contender), lockPrefix(contender.kind, contender.name)]
    const list = lists.get(prefix)
    if (list === undefined) return void lists.set(prefix, [contender])
    assert(list.at(-1)!.token < contender.token, `token ${contender.token} is queued after ${list.at(-1)!.token}`)
    list.push(contender)
  }

  #unlink(contender: QueueEntry): void {
    const [lists, prefix] = [this.#listsOf(contender), lockPrefix(contender.kind, contender.name)]
    const list = lists.get(prefix)
    const at = list?.indexOf(contender) ?? -1
    assert(list !== undefined && at !== -1, `token ${contender.token} is not in its queue`)
    list.splice(at, 1)
    if (list.length === 0) lists.delete(prefix)
    this.#endOffer(contender.lease.id)
  }

  #changed({ kind, name }: QueueEntry): void {
    this.#changes.set(lockPrefix(kind, name), { kind, name })
  }
}

const NONE: LockChange[] = []
