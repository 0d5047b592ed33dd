// Which commands are rejected when the tables are full: only those that grow a class that has used up its reserve.
import { expect, test } from 'vitest'
import { KV_LIMITS } from '../../src/kv/limits.ts'
import { excessOf, hasMemoryForSession } from '../../src/kv/tables/table-memory.ts'
import { put } from './replica.ts'

const MAX = 32_000
const RESERVE = 1_000
const CLASSES = ['lock', 'election', 'short', 'long', 'ttl']
const LEASES = { short: { leaseClass: 'short' }, long: { leaseClass: 'long' }, ttl: { isPrivate: true } }

/** A key that is named after a lease is attached to it. `bytes` has the memory of each class and table. */
const tablesOf = (bytes) => ({
  leaseTable: {
    memoryBytes: (name) => (name === undefined ? bytes.leases : (bytes[name] ?? 0)),
    leaseOf: (key) => key,
    get: (id) => LEASES[id],
  },
  locks: {
    memoryBytes: bytes.locks ?? 0,
    holder: (kind, name) => (kind === 'election' && name === 'led' ? { value: 'abc' } : undefined),
  },
  sessions: {
    memoryBytes: bytes.sessions ?? 0,
    pageMemoryBytes: bytes.pages ?? 0,
    size: bytes.count,
    get: (id) => (id === 'open' ? { acknowledgedBelow: 9 } : undefined),
  },
})

const txn = (success, failure = []) => ({ op: 'txn', compares: [], success, failure })
const inSession = (session, acknowledgedBelow) => ({ dedup: { kind: 'session', session, acknowledgedBelow } })

/** Each command with what it grows. */
const COMMANDS = [
  [put('new', '')],
  [{ op: 'delete', key: 'new' }],
  [{ op: 'lock', kind: 'lock' }, 'lock'],
  [{ op: 'lock', kind: 'election', ...inSession('open', 9) }, 'election'],
  [{ op: 'proclaim', name: 'led', value: 'abcd' }, 'election'],
  [{ op: 'proclaim', name: 'led', value: 'xyz' }],
  [{ op: 'proclaim', name: 'vacant', value: 'abcd' }],
  [{ op: 'lease-grant', ttlMs: KV_LIMITS.shortLeaseMsMax }, 'short'],
  [{ op: 'lease-grant', ttlMs: KV_LIMITS.shortLeaseMsMax + 1 }, 'long'],
  ...['new', 'short'].map((key) => [put(key, '', { ttlMs: 5 }), 'ttl']),
  [put('ttl', '', { ttlMs: 5 })],
  [put('new', '', { lease: 'long' }), 'long'],
  [put('short', '', { lease: 'long' })],
  [put('new', '', { lease: 'unknown' })],
  [txn([{ op: 'revise', key: 'new', newLease: 'short' }]), 'short'],
  [txn([{ op: 'revise', key: 'new' }])],
  [txn([put('new', '', { lease: 'long' })], [txn([put('new', '', { ttlMs: 5 })])]), 'long', 'ttl'],
  ...[8, 9].map((below) => [put('new', '', inSession('open', below)), 'pages']),
  [put('new', '', inSession('open', 10))],
  [put('new', '', inSession('expired', 1))],
  [put('new', '', { dedup: { kind: 'key' } })],
]

test.each([...CLASSES, 'pages'])('at the limit, with the reserve of %s used up', (name) => {
  for (const [command, ...grown] of COMMANDS) {
    const excessAt = (total, used) => {
      const locks = ['lock', 'election'].includes(name) ? 300 : 0
      const tables = tablesOf({ leases: total - locks - 70, sessions: 70, locks, [name]: used - locks })
      return excessOf(tables, command, MAX)
    }
    const what = { pages: /sessions/, lock: /locks/, election: /locks/ }[name] ?? /leases/
    expect(
      [excessAt(MAX, RESERVE), excessAt(MAX - 1, RESERVE), excessAt(MAX, RESERVE - 1)],
      JSON.stringify(command),
    ).toEqual([grown.includes(name) ? expect.stringMatching(what) : undefined, undefined, undefined])
  }
})

test.each([
  [KV_LIMITS.sessionsMax - 1, MAX, MAX, true],
  [KV_LIMITS.sessionsMax, MAX / 2 - 1, MAX / 2, true],
  [KV_LIMITS.sessionsMax, MAX / 2, 0, false],
  [KV_LIMITS.sessionsMax, 1, MAX - 1, false],
])('%i sessions of %i bytes and %i bytes of leases leave room for a session: %s', (count, sessions, leases, fits) => {
  expect(hasMemoryForSession(tablesOf({ count, sessions, leases }), MAX)).toBe(fits)
})
