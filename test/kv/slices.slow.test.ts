// Commands on tens of thousands of keys run in slices with pauses. They use one revision, stay invisible until the last
// slice, and give the same result as without slicing.
import { describe, expect, test } from 'vitest'
import type { Command, Compare, SessionId } from '../../src/api/commands.ts'
import { KEYS_PER_SLICE } from '../../src/kv/execution/slices.ts'
import { put, Replica } from './replica.ts'

const LEASE = '00000000000000a1'
const KEYS = 3 * KEYS_PER_SLICE + 1

const grant: Command = { op: 'lease-grant', lease: LEASE, ttlMs: 1_000 }
const revoke: Command = { op: 'lease-revoke', lease: LEASE }
const everything = { from: '', to: undefined }
const name = (at: number): string => `k${String((at * 7) % KEYS).padStart(6, '0')}`

const txn = (compares: readonly Compare[]): Command => ({ op: 'txn', compares, success: [], failure: [] })

/** A replica with this many keys, all attached to one lease. */
function filled(): Replica {
  const replica = new Replica()
  replica.entry([grant, ...Array.from({ length: KEYS }, (_, at) => put(name(at), 'v', { lease: LEASE }))], 1)
  return replica
}

/** The changes of the last entry. */
function changesOf(replica: Replica, perform: () => void): { revisions: number; subs: number[]; keys: string[] } {
  const before = replica.changes.length
  perform()
  const made = replica.changes.slice(before).map(({ record }) => record)
  const revisions = new Set(made.map(({ at }) => at.revision)).size
  return { revisions, subs: made.map(({ at }) => at.sub), keys: made.map(({ key }) => key) }
}

describe('a command on many keys', () => {
  test.each<[string, Command]>([
    ['the end of a lease', revoke],
    ['its expiry', { op: 'expire', leases: [LEASE], sessions: [] }],
    ['a deleted range', { op: 'delete-range', range: everything }],
    [
      'a transaction that deletes a range',
      { op: 'txn', compares: [], success: [{ op: 'delete-range', range: everything }], failure: [] },
    ],
  ])('%s yields after each slice, and uses one revision, in byte order', (_claim, command) => {
    const replica = filled()
    let pauses = 0
    replica.onPause = () => pauses++
    const { revisions, subs, keys } = changesOf(replica, () => replica.entry([command], 5_000))
    expect(pauses).toBeGreaterThanOrEqual(3)
    expect([revisions, keys.length]).toEqual([1, KEYS])
    expect(subs).toEqual([...subs.keys()])
    expect(keys).toEqual([...keys].sort())
    expect(replica.meta.liveKeys).toBe(0)
  })

  test.each<[string, Compare]>([
    ['versions', { range: everything, target: 'version', operator: '=', operand: 1 }],
    ['values', { range: everything, target: 'value', operator: '=', operand: Buffer.from('v') }],
    ['leases', { range: everything, target: 'lease', operator: '=', operand: LEASE }],
  ])('yields while it compares %s, with the same result', (_what, compare) => {
    const replica = filled()
    let pauses = 0
    replica.onPause = () => pauses++
    expect(replica.do(txn([compare]))).toMatchObject({ succeeded: true })
    expect(pauses).toBeGreaterThanOrEqual(3)
    expect(replica.do(txn([compare, { ...compare, operator: '!=' }]))).toMatchObject({ succeeded: false })
  })

  test('that counts a range reads none of its keys, and one that deletes it reads each once', () => {
    const replica = filled()
    const count = { op: 'get', range: everything, limit: 0, reverse: false, keysOnly: false, countOnly: true } as const
    const rangesRead = (): number => replica.reads.flatMap(({ ranges }) => ranges).length
    const counted = replica.do({ op: 'txn', compares: [], success: [put('new', ''), count], failure: [] })
    expect([counted, rangesRead()]).toMatchObject([{ results: [{}, { count: KEYS + 1 }] }, 0])
    const deleted = replica.do({ op: 'delete-range', range: everything })
    expect([deleted, rangesRead()]).toMatchObject([{ count: KEYS + 1 }, Math.ceil(KEYS / KEYS_PER_SLICE)])
  })

  test('that removes a lease fetches one slice at a time, and keeps the lease intact until the end', () => {
    const replica = filled()
    const seen = new Set<number | undefined>()
    replica.onPause = () => seen.add(replica.coordination.lease(LEASE)?.keyCount)
    replica.do(revoke)
    expect(Math.max(...replica.reads.map(({ pointers }) => pointers.length))).toBe(KEYS_PER_SLICE)
    expect([...seen]).toEqual([KEYS])
    expect(replica.coordination.lease(LEASE)).toBeUndefined()
  })

  test('leaves the same rows and digest as individual deletes, even if the entry then reuses the lease', () => {
    const [whole, single] = [filled(), filled()]
    const again = [grant, put('k000000', 'w', { lease: LEASE })]
    const condition = { kind: 'none' } as const
    whole.entry([put('k000001', 'x', { lease: '' }), put('k000001', 'x', { lease: LEASE }), revoke, ...again], 2)
    single.entry(
      [
        put('k000001', 'x', { lease: '' }),
        put('k000001', 'x', { lease: LEASE }),
        ...Array.from({ length: KEYS }, (_, at): Command => ({
          op: 'delete',
          key: name(at),
          condition,
          wantsPrevious: false,
        })),
        revoke,
        ...again,
      ],
      2,
    )
    expect([...whole.state.rowsReversed().keys()].sort()).toEqual([...single.state.rowsReversed().keys()].sort())
    const { digest } = whole.meta
    whole.restart()
    whole.do(revoke)
    single.do(revoke)
    expect(whole.meta.liveKeys).toBe(0)
    // Without keys and leases, `live` must be zero: no hash was left in or subtracted twice.
    expect([whole.meta.digest.live, single.meta.digest.live]).toEqual([
      { hi: 0, lo: 0 },
      { hi: 0, lo: 0 },
    ])
    expect(digest.live).not.toEqual({ hi: 0, lo: 0 })
  })
})

describe('a session that is removed', () => {
  const SESSION: SessionId = '00000000000000b1'
  const open: Command = { op: 'session-open', session: SESSION, ttlMs: 1_000 }
  const write = (sequence: number): Command =>
    put('k', String(sequence), { dedup: { kind: 'session', session: SESSION, sequence, acknowledgedBelow: 1 } })

  test.each<[string, Command]>([
    ['closed', { op: 'session-close', session: SESSION }],
    ['expired', { op: 'expire', leases: [], sessions: [SESSION] }],
  ])('because it is %s leaves no row or hash behind, also after a restart', (_how, command) => {
    for (const restarts of [false, true]) {
      const replica = new Replica()
      replica.entry([open, ...Array.from({ length: 1_000 }, (_, at) => write(at + 1))], 1)
      if (restarts) replica.restart()
      replica.entry([command, { op: 'delete-range', range: everything }], 5_000)
      expect(replica.state.rowsReversed().size).toBe(0)
      expect(replica.meta.digest.live).toEqual({ hi: 0, lo: 0 })
    }
  })
})
