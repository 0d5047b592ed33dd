// Holds the in-memory tables of leases, locks, sessions, idempotency keys, accounts and stores. They are loaded from
// stored rows, modified by commands, and read by the node between entries.
import type { ExpireCommand, LeaseId, LockKind, SessionId } from '../../api/commands.ts'
import type { StoreCatalog } from '../../api/stores.ts'
import { assert, present } from '../../lib/assert.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { rowHash } from '../digest.ts'
import { AuthTable } from './auth-table.ts'
import { CatalogTable } from './catalog-table.ts'
import { IdempotencyTable } from './idempotency-table.ts'
import { LeaseTable } from './lease-table.ts'
import type { LeaseRecord, QueueEntry } from './lease-table.ts'
import { KV_LIMITS } from '../limits.ts'
import { LockTable } from './lock-table.ts'
import { decodeIdempotency, decodeLease, decodeQueueEntry, decodeSession, parseRow, rowOf } from './rows.ts'
import type { IdempotencyFields, ParsedRow, TableRow } from './rows.ts'
import { SessionTable } from './session-table.ts'
import type { HeldLockState, LeaseState, QueueEntryState, RowKey, CoordinationState } from '../types.ts'
import { UndoLog } from './undo-log.ts'

interface LoadedRow<K extends ParsedRow['kind']> {
  readonly parsed: ParsedRow & { kind: K }
  readonly row: TableRow
  readonly value: Uint8Array
}

type Loaded = { [K in ParsedRow['kind']]: LoadedRow<K>[] }

export class CoordinationTables implements CoordinationState {
  readonly undo = new UndoLog()
  readonly leaseTable = new LeaseTable(this.undo)
  readonly locks = new LockTable()
  readonly sessions = new SessionTable()
  readonly idempotency = new IdempotencyTable()
  readonly auth = new AuthTable()
  readonly catalogTable = new CatalogTable()
  /** The row of each purged key. */
  readonly purgeRows = new Map<KeyString, TableRow>()

  constructor(rows: ReadonlyMap<RowKey, Uint8Array>) {
    const loaded = sortRows(rows)
    const lockKinds = new Map(loaded.place.map(({ parsed, value }) => [decodeQueueEntry(value).leaseId, parsed.lock]))
    for (const { parsed, row, value } of loaded.lease)
      this.leaseTable.load(row, parsed.lease, decodeLease(value), lockKinds.get(parsed.lease))
    for (const { parsed } of loaded.attachment) this.leaseTable.loadAttachment(parsed.lease, parsed.key)
    for (const { parsed, row, value } of loaded.session) this.sessions.load(row, parsed.session, decodeSession(value))
    for (const { parsed, row, value } of loaded.results)
      this.sessions.loadResults(parsed.session, parsed.index, row, Buffer.from(value))
    this.idempotency.load(
      loaded.idempotency.map(({ parsed, value }): [string, IdempotencyFields] => [
        parsed.key,
        decodeIdempotency(value),
      ]),
    )
    for (const { parsed, row } of loaded.purge) this.purgeRows.set(parsed.key, row)
    for (const { row, value } of loaded.catalog) this.catalogTable.load(row, value)
    this.auth.load(loaded.auth.map(({ parsed, row, value }) => ({ row, kind: parsed.what, name: parsed.name, value })))
    for (const place of loaded.place.sort((a, b) => a.parsed.token - b.parsed.token)) this.#loadQueueEntry(place)
  }

  // ---------------------------------------------------------------------------------------------- queries for the node

  lease(id: LeaseId): LeaseState | undefined {
    const lease = this.leaseTable.get(id)
    return lease && leaseState(lease)
  }

  leases(after = '', max = Infinity): readonly LeaseState[] {
    return this.leaseTable.page(after, max).map(leaseState)
  }

  lock(kind: LockKind, name: KeyString): { holder: QueueEntryState | undefined; queue: readonly QueueEntryState[] } {
    const [holder, ...queue] = this.locks.queue(kind, name).map(queueEntryState)
    return { holder, queue }
  }

  heldLocks(after: number, max: number): readonly HeldLockState[] {
    return this.locks.queues(after, max).map(([holder, ...queue]) => {
      const { kind, name } = holder!
      return { kind, name, holder: queueEntryState(holder!), waiting: queue.length }
    })
  }

  hasGrantedLease(key: KeyString): boolean {
    return this.leaseTable.get(this.leaseTable.leaseOf(key))?.isPrivate === false
  }

  session(id: SessionId): { readonly expiresAtMs: number } | undefined {
    const session = this.sessions.get(id)
    return session && { expiresAtMs: session.expiresAtMs }
  }

  get catalog(): StoreCatalog {
    return this.catalogTable.content
  }

  get leaseCount(): number {
    return this.leaseTable.size
  }

  get sessionCount(): number {
    return this.sessions.size
  }

  get nextExpiryMs(): number | undefined {
    const [lease, session] = [this.leaseTable.nextExpiryMs, this.sessions.nextExpiryMs]
    if (lease === undefined || session === undefined) return lease ?? session
    return Math.min(lease, session)
  }

  due(clusterTimeMs: number): ExpireCommand | undefined {
    const leases = this.leaseTable.due(clusterTimeMs).map(({ id }) => id)
    const sessions: SessionId[] = []
    if (leases.length < KV_LIMITS.expireMax) {
      this.sessions.due(clusterTimeMs, (session) => {
        sessions.push(session.id)
        return leases.length + sessions.length < KV_LIMITS.expireMax
      })
    }
    return leases.length + sessions.length === 0 ? undefined : { op: 'expire', leases, sessions }
  }

  // ---------------------------------------------------------------------------------------------- updates for commands

  /** Total size of the results that are stored for retries. */
  get resultBytes(): number {
    return this.sessions.resultBytes + this.idempotency.resultBytes
  }

  /** Removes a lease that has no keys, along with its lock queue entry. */
  removeLease(lease: LeaseRecord, nowMs: number): void {
    const { place } = lease
    if (!lease.isGone) this.leaseTable.remove(lease)
    if (place !== undefined) this.leave(place, nowMs)
  }

  /** Removes a queue entry. If the lock passes to a waiter, its TTL restarts, unless it renews its lease. */
  leave(place: QueueEntry, nowMs: number): void {
    const promoted = this.locks.leave(place)
    if (promoted !== undefined && promoted.lease.keepsExpiry !== true)
      this.leaseTable.setExpiry(promoted.lease, nowMs + promoted.lease.ttlMs)
  }

  #loadQueueEntry({ parsed, row, value }: LoadedRow<'place'>): void {
    const { leaseId, owner, value: proclaimed } = decodeQueueEntry(value)
    const lease = present(this.leaseTable.get(leaseId), `lease ${leaseId} of the queue entry ${parsed.token}`)
    const { token, lock, name } = parsed
    this.locks.load(row, { token, kind: lock, name, lease, owner, value: proclaimed })
  }
}

/** Groups the rows by kind, because some kinds refer to others that must be loaded first. */
function sortRows(rows: ReadonlyMap<RowKey, Uint8Array>): Loaded {
  const loaded: Loaded = {
    lease: [],
    attachment: [],
    session: [],
    results: [],
    idempotency: [],
    auth: [],
    catalog: [],
    place: [],
    purge: [],
  }
  for (const [key, value] of rows) {
    const parsed = parseRow(key)
    assert(parsed !== undefined, `a row of an unknown kind: ${JSON.stringify(key.slice(0, 2))}`)
    const list: { parsed: ParsedRow; row: TableRow; value: Uint8Array }[] = loaded[parsed.kind]
    list.push({ parsed, row: rowOf(key, rowHash(key, value)), value })
  }
  return loaded
}

const leaseState = ({ id, account, ttlMs, expiresAtMs, keys }: LeaseRecord): LeaseState => ({
  lease: id,
  account,
  ttlMs,
  expiresAtMs,
  keyCount: keys.size,
  get keys() {
    return [...keys].sort()
  },
})

const queueEntryState = ({ token, lease, owner, value }: QueueEntry): QueueEntryState => ({
  token,
  lease: lease.id,
  owner,
  value,
})
