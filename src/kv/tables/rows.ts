// Rows are the stored form of leases, sessions, idempotency keys, lock queues, accounts and the catalog of stores.
// ../README.md lists their formats. A row is written with the entry that changes it, and all rows are read when the
// state is opened. The state store does not interpret them. An unreadable row stops the node.
import type { LeaseId, LockKind, SessionId } from '../../api/commands.ts'
import { present } from '../../lib/assert.ts'
import { ByteReader, ByteWriter, DecodeError, EMPTY_BYTES, hexWord, ownBytes, type KeyString } from '../../lib/bytes.ts'
import { HashSum, type Hash64 } from '../../lib/hash.ts'
import { rowHash } from '../digest.ts'
import { PURGE_ROW_PREFIX } from '../history/purges.ts'
import { TIMER_TOTALS_ROW } from './timer-rows.ts'
import type { KvState, RowKey, StateRow } from '../types.ts'

/** A row and its contribution to the digest. `share` is undefined while the row is not stored. */
export interface TableRow extends StateRow {
  share: Hash64 | undefined
}

export const rowOf = (key: RowKey, share?: Hash64): TableRow => ({ key, notedAt: -1, share })

export type RowSource = Pick<RowWriter, 'read'>

/** Writes the rows of one entry and accumulates their effect on the digest. */
export class RowWriter {
  readonly #state: KvState
  #kept: Map<RowKey, Uint8Array> | undefined
  readonly #delta = new HashSum()

  constructor(state: KvState) {
    this.#state = state
  }

  /** The net change to the `live` digest from all rows written so far, modulo 2^64. */
  get delta(): Hash64 {
    return this.#delta.value
  }

  /** Adds the effect of the rows that another writer has written in this entry. */
  include({ delta }: RowWriter): void {
    this.#delta.add(delta)
  }

  /** Returns undefined if the row must be prefetched. */
  read(key: RowKey): Uint8Array | undefined {
    return this.#kept?.get(key) ?? this.#state.row(key)
  }

  fetched(key: RowKey): Uint8Array {
    return present(this.read(key), 'a prefetched row')
  }

  /** Makes a row that this entry has written readable. The state store returns only the rows of earlier entries. */
  keep(key: RowKey, value: Uint8Array): void {
    this.#kept = (this.#kept ?? new Map<RowKey, Uint8Array>()).set(key, value)
  }

  isKept(key: RowKey): boolean {
    return this.#kept?.has(key) === true
  }

  /** Writes a row, or removes it if `value` is undefined. */
  write(row: TableRow, value: Uint8Array | undefined): void {
    if (value === undefined && row.share === undefined) return
    const share = value === undefined ? undefined : rowHash(row.key, value)
    const isNew = row.share === undefined
    if (row.share !== undefined) this.#delta.subtract(row.share)
    if (share !== undefined) this.#delta.add(share)
    row.share = share
    // The row may wait for seconds until it is written to disk.
    this.#state.putRow(row, value === undefined || value.length === 0 ? value : ownBytes(value), isNew)
  }
}

/** Converts an id to 8 big-endian bytes, one per code unit, so that row keys sort like the ids and numbers in them. */
const idUnits = (id: string): string => wordUnits(hexWord(id, 0)) + wordUnits(hexWord(id, 8))
const unitsId = (units: string): string => Buffer.from(units, 'latin1').toString('hex')
const numberUnits = (value: number): string => wordUnits(Math.floor(value / 2 ** 32)) + wordUnits(value)
const wordUnits = (word: number): string =>
  String.fromCharCode((word >>> 24) & 0xff, (word >>> 16) & 0xff, (word >>> 8) & 0xff, word & 0xff)

const ID_UNITS = 8

export const leaseRow = (lease: LeaseId): RowKey => `ll${idUnits(lease)}`
/** The common prefix of all attachment rows of a lease, given the key of the lease's row. The attached key follows. */
export const attachmentPrefix = (leaseRowKey: RowKey): RowKey => `lk${leaseRowKey.slice(2)}`
export const sessionRow = (session: SessionId): RowKey => `ss${idUnits(session)}`

export const RESULTS_PREFIX = 'sr'
/** The row that holds a session's results from one entry. */
export const resultsRow = (session: SessionId, index: number): RowKey =>
  RESULTS_PREFIX + idUnits(session) + numberUnits(index)

export const IDEMPOTENCY_PREFIX = 'sk'
export const idempotencyRow = (key: string): RowKey => IDEMPOTENCY_PREFIX + key

/**
 * The common prefix of a lock's queue rows. It includes the length of the name, so that one lock's prefix never starts
 * with that of another lock.
 */
export function lockPrefix(kind: LockKind, name: KeyString): string {
  // A command looks up its lock several times, and a Map must flatten and hash each new string.
  if (name !== lastLock.name || kind !== lastLock.kind)
    lastLock = { kind, name, prefix: `q${kind === 'lock' ? 'l' : 'e'}${wordUnits(name.length).slice(-2)}${name}` }
  return lastLock.prefix
}
let lastLock: { readonly kind?: LockKind; readonly name?: KeyString; readonly prefix: string } = { prefix: '' }

export const queueEntryRow = (prefix: string, token: number): RowKey => prefix + numberUnits(token)

export type AuthKind = 'mode' | 'role' | 'account' | 'token'

const AUTH_PREFIX: Readonly<Record<AuthKind, string>> = { mode: 'sM', role: 'sR', account: 'sA', token: 'sT' }
const AUTH_KINDS = Object.keys(AUTH_PREFIX) as AuthKind[]

/** Role names, account names and token ids are ASCII. The mode row has an empty name. */
export const authRow = (kind: AuthKind, name: string): RowKey => AUTH_PREFIX[kind] + name

export const CATALOG_ROW: RowKey = 'sC'

/** The parts of a row's key. */
export type ParsedRow =
  | { readonly kind: 'lease'; readonly lease: LeaseId }
  | { readonly kind: 'attachment'; readonly lease: LeaseId; readonly key: KeyString }
  | { readonly kind: 'session'; readonly session: SessionId }
  | { readonly kind: 'results'; readonly session: SessionId; readonly index: number }
  | { readonly kind: 'idempotency'; readonly key: string }
  | { readonly kind: 'purge'; readonly key: KeyString }
  | { readonly kind: 'catalog' }
  | { readonly kind: 'timer-totals' }
  | { readonly kind: 'auth'; readonly what: AuthKind; readonly name: string }
  | { readonly kind: 'contender'; readonly lock: LockKind; readonly name: KeyString; readonly token: number }

export function parseRow(row: RowKey): ParsedRow | undefined {
  const id = unitsId(row.slice(2, 2 + ID_UNITS))
  const rest = row.slice(2 + ID_UNITS)
  switch (row.slice(0, 2)) {
    case 'll':
      return { kind: 'lease', lease: id }
    case 'lk':
      // Copy the key. A slice is an extra object that keeps the whole row key alive.
      return { kind: 'attachment', lease: id, key: Buffer.from(rest, 'latin1').toString('latin1') }
    case 'ss':
      return { kind: 'session', session: id }
    case RESULTS_PREFIX:
      return { kind: 'results', session: id, index: Number.parseInt(unitsId(rest), 16) }
    case IDEMPOTENCY_PREFIX:
      return { kind: 'idempotency', key: row.slice(2) }
    case PURGE_ROW_PREFIX:
      return { kind: 'purge', key: row.slice(2) }
    case CATALOG_ROW:
      return { kind: 'catalog' }
    case TIMER_TOTALS_ROW:
      return { kind: 'timer-totals' }
    case 'ql':
    case 'qe': {
      const name = row.slice(4, -ID_UNITS)
      const token = Number.parseInt(unitsId(row.slice(-ID_UNITS)), 16)
      return { kind: 'contender', lock: row[1] === 'l' ? 'lock' : 'election', name, token }
    }
    default: {
      const what = AUTH_KINDS.find((one) => row.startsWith(AUTH_PREFIX[one]))
      return what && { kind: 'auth', what, name: row.slice(2) }
    }
  }
}

// -------------------------------------------------------------------------------------------------------------- values

export const ATTACHMENT_VALUE = EMPTY_BYTES

const IS_PRIVATE = 1
const KEEPS_EXPIRY = 2
const IS_UNCLAIMED = 4
const IS_PASSED_OVER = 8
const HAS_VALUE_HASH = 16

/** The state of a waiter that must claim its lock, until it has done so (lock-table.ts). */
export type ClaimState = 'unclaimed' | 'passed-over'

export interface LeaseFields {
  readonly ttlMs: number
  readonly expiresAtMs: number
  readonly isPrivate: boolean
  /** The lease of a waiter that renews it. Its TTL does not restart when the waiter acquires the lock. */
  readonly keepsExpiry?: boolean
  readonly claimState?: ClaimState | undefined
  /**
   * For a private lease, from cluster version 8: the hash of its key's value. It is known only if the last write that
   * used the lease was a put with a TTL.
   */
  readonly valueHash?: number | undefined
  /** The account that owns the lease, or ''. */
  readonly account: string
}

/** The account takes up the rest of the row, so an unowned lease needs no extra bytes. */
export function encodeLease(lease: LeaseFields): Buffer {
  const { ttlMs, expiresAtMs, valueHash, account } = lease
  const writer = new ByteWriter(25 + account.length).uint8(leaseFlags(lease)).varint(ttlMs).varint(expiresAtMs)
  if (valueHash !== undefined) writer.varint(valueHash)
  return writer.latin1(account).finish()
}

const leaseFlags = ({ isPrivate, keepsExpiry, claimState, valueHash }: LeaseFields): number =>
  (isPrivate ? IS_PRIVATE : 0) |
  (keepsExpiry === true ? KEEPS_EXPIRY : 0) |
  (claimState === 'unclaimed' ? IS_UNCLAIMED : 0) |
  (claimState === 'passed-over' ? IS_PASSED_OVER : 0) |
  (valueHash === undefined ? 0 : HAS_VALUE_HASH)

/** Whether two leases have the same encoding. */
export const isSameLease = (a: LeaseFields, b: LeaseFields): boolean =>
  a.expiresAtMs === b.expiresAtMs &&
  a.ttlMs === b.ttlMs &&
  a.valueHash === b.valueHash &&
  leaseFlags(a) === leaseFlags(b) &&
  a.account === b.account

export function decodeLease(value: Uint8Array): LeaseFields {
  const reader = new ByteReader(value)
  const flags = reader.uint8()
  const has = (flag: number): boolean => (flags & flag) !== 0
  return {
    ttlMs: reader.varint(),
    expiresAtMs: reader.varint(),
    isPrivate: has(IS_PRIVATE),
    keepsExpiry: has(KEEPS_EXPIRY),
    claimState: has(IS_UNCLAIMED) ? 'unclaimed' : has(IS_PASSED_OVER) ? 'passed-over' : undefined,
    valueHash: has(HAS_VALUE_HASH) ? reader.varint() : undefined,
    account: reader.latin1(reader.remaining),
  }
}

const AUTH_LAYOUT = 1

/** Auth rows use JSON, because there are few of them. */
export const encodeAuth = (content: object): Buffer =>
  Buffer.concat([Buffer.of(AUTH_LAYOUT), Buffer.from(JSON.stringify(content), 'utf8')])

export function decodeAuth(value: Uint8Array): unknown {
  const reader = new ByteReader(value)
  const layout = reader.uint8()
  if (layout !== AUTH_LAYOUT) throw new DecodeError(`an auth row with the unknown layout ${layout}`)
  return JSON.parse(reader.bytes(reader.remaining).toString('utf8'))
}

export interface SessionFields {
  readonly ttlMs: number
  readonly expiresAtMs: number
  readonly acknowledgedBelow: number
}

export const encodeSession = ({ ttlMs, expiresAtMs, acknowledgedBelow }: SessionFields): Buffer =>
  new ByteWriter(24).varint(ttlMs).varint(expiresAtMs).varint(acknowledgedBelow).finish()

export function decodeSession(value: Uint8Array): SessionFields {
  const reader = new ByteReader(value)
  const fields = { ttlMs: reader.varint(), expiresAtMs: reader.varint(), acknowledgedBelow: reader.varint() }
  reader.end()
  return fields
}

export interface IdempotencyFields {
  /** A hash of the request, as 16 hex digits. */
  readonly fingerprint: string
  readonly expiresAtMs: number
  /** The log index of first use, and the key's position among the new keys of that entry. Keys expire in this order. */
  readonly index: number
  readonly ordinal: number
  readonly result: Uint8Array
}

export const encodeIdempotency = (fields: IdempotencyFields): Buffer =>
  new ByteWriter(32 + fields.result.length)
    .bytes(Buffer.from(fields.fingerprint, 'hex'))
    .varint(fields.expiresAtMs)
    .varint(fields.index)
    .varint(fields.ordinal)
    .bytes(fields.result)
    .finish()

/** The result is a view of `value`. */
export function decodeIdempotency(value: Uint8Array): IdempotencyFields {
  const reader = new ByteReader(value)
  const fingerprint = reader.bytes(ID_UNITS).toString('hex')
  const [expiresAtMs, index, ordinal] = [reader.varint(), reader.varint(), reader.varint()]
  return { fingerprint, expiresAtMs, index, ordinal, result: reader.bytes(reader.remaining) }
}

export interface QueueEntryFields {
  readonly leaseId: LeaseId
  readonly owner: string
  readonly value: Uint8Array
}

export function encodeQueueEntry({ leaseId, owner, value }: QueueEntryFields): Buffer {
  const ownerBytes = Buffer.from(owner, 'utf8')
  return new ByteWriter(16 + ownerBytes.length + value.length)
    .bytes(Buffer.from(leaseId, 'hex'))
    .varint(ownerBytes.length)
    .bytes(ownerBytes)
    .bytes(value)
    .finish()
}

export function decodeQueueEntry(value: Uint8Array): QueueEntryFields {
  const reader = new ByteReader(value)
  const leaseId = reader.bytes(ID_UNITS).toString('hex')
  const owner = reader.bytes(reader.varint()).toString('utf8')
  return { leaseId, owner, value: reader.bytes(reader.remaining) }
}
