// The stored form of timers. A timer is the lease of one key with a TTL, stored on disk instead of in memory, so that
// only the disk limits their number. For example, timer 7 for the key `a`, which expires at cluster time 61,000:
//
//   tl 7           the TTL, 61,000, the account and `a`
//   te 61,000 7    empty: the index in which the leader finds expired timers
//   sE             the totals of all timers, which are also in memory
//
// The pointer of `a` has the number 7, and its record has the lease id 001800000000000e.
import type { LeaseId } from '../../api/commands.ts'
import { SINCE } from '../../api/replay-rules.ts'
import { ByteReader, ByteWriter, hexWord } from '../../lib/bytes.ts'
import { hashToHex, ZERO_HASH } from '../../lib/hash.ts'
import { KV_LIMITS } from '../limits.ts'
import type { RowKey, KeyTimer, TimerNumber, TimerTotals } from '../types.ts'

/** Shorter TTLs stay in memory while there is room, so that no backlog of timers can delay them. */
export const isTimerTtl = (ttlMs: number, clusterVersion: number): boolean =>
  clusterVersion >= SINCE.timers && ttlMs > KV_LIMITS.memoryTtlMsMax

/**
 * The ids of timers are below 2^53, because some etcd clients would round a larger id to that of another timer. They
 * are even, which distinguishes them from the ids of other private leases.
 */
const FIRST_ID = 2 ** 52 + 2 ** 51

export function timerId(number: TimerNumber): LeaseId {
  const id = FIRST_ID + 2 * number
  return hashToHex({ hi: Math.floor(id / 2 ** 32), lo: id | 0 })
}

/** Undefined unless a timer could have this id. Clients choose ids too, so it may still be that of a granted lease. */
export function timerNumberOf(id: LeaseId, lastNumber = Infinity): TimerNumber | undefined {
  if (!id.startsWith('001')) return undefined
  const number = (hexWord(id, 0) * 2 ** 32 + (hexWord(id, 8) >>> 0) - FIRST_ID) / 2
  return Number.isInteger(number) && number > 0 && number <= lastNumber ? number : undefined
}

export const TIMER_TOTALS_ROW: RowKey = 'sE'
export const TIMER_PREFIX = 'tl'
export const EXPIRY_PREFIX = 'te'

/** A row's key is built from its code units in one call. A Map would first have to flatten a concatenation. */
const timerUnits = Array.from(Buffer.from(TIMER_PREFIX.padEnd(10)))
const expiryUnits = Array.from(Buffer.from(EXPIRY_PREFIX.padEnd(18)))

export function timerRow(number: TimerNumber): RowKey {
  putNumber(timerUnits, 2, number)
  return String.fromCharCode.apply(undefined, timerUnits)
}

export function expiryRow(expiresAtMs: number, number: TimerNumber): RowKey {
  putNumber(expiryUnits, 2, expiresAtMs)
  putNumber(expiryUnits, 10, number)
  return String.fromCharCode.apply(undefined, expiryUnits)
}

/** Writes 8 bytes, big-endian, so that the rows sort like the numbers. */
function putNumber(units: number[], from: number, number: number): void {
  const high = Math.floor(number / 2 ** 32)
  for (let nth = 0, shift = 24; nth < 4; nth++, shift -= 8) {
    units[from + nth] = (high >>> shift) & 0xff
    units[from + 4 + nth] = (number >>> shift) & 0xff
  }
}

export const numberOfTimerRow = (row: RowKey): TimerNumber => numberAt(row, row.length - 8)
export const timeOfExpiryRow = (row: RowKey): number => numberAt(row, EXPIRY_PREFIX.length)

function numberAt(row: RowKey, from: number): number {
  let number = 0
  for (let at = from; at < from + 8; at++) number = number * 256 + row.charCodeAt(at)
  return number
}

export const encodeTimer = ({ key, ttlMs, expiresAtMs, account }: KeyTimer): Buffer =>
  new ByteWriter(16 + account.length + key.length)
    .varint(ttlMs)
    .varint(expiresAtMs)
    .varint(account.length)
    .latin1(account)
    .latin1(key)
    .finish()

export function readTimer(reader: ByteReader): KeyTimer {
  const ttlMs = reader.varint()
  const expiresAtMs = reader.varint()
  const account = reader.latin1(reader.varint())
  return { key: reader.latin1(reader.remaining), ttlMs, expiresAtMs, account }
}

/**
 * A restore at cluster version 10 restarted every TTL without rewriting the rows, so this may be later than the row.
 */
export const expiryOf = ({ expiresAtMs, ttlMs }: KeyTimer, { restoredAtMs }: TimerTotals): number =>
  Math.max(expiresAtMs, restoredAtMs + ttlMs)

export const NO_TIMERS: TimerTotals = { lastNumber: 0, count: 0, digest: ZERO_HASH, restoredAtMs: 0 }

export const encodeTimerTotals = ({ lastNumber, count, digest, restoredAtMs }: TimerTotals): Buffer =>
  new ByteWriter(32).varint(lastNumber).varint(count).int32(digest.hi).int32(digest.lo).varint(restoredAtMs).finish()

export function decodeTimerTotals(value: Uint8Array): TimerTotals {
  const reader = new ByteReader(value)
  const lastNumber = reader.varint()
  const count = reader.varint()
  const digest = { hi: reader.int32(), lo: reader.int32() }
  const restoredAtMs = reader.varint()
  reader.end()
  return { lastNumber, count, digest, restoredAtMs }
}
