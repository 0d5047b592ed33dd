// The purge command: what it records, and which stored results become tombstones.
import { beforeEach, expect, it } from 'vitest'
import { rangeOfPrefix } from '../../src/api/ranges.ts'
import { PurgeIndex } from '../../src/kv/history/purges.ts'
import { deletion, put, Replica } from './replica.ts'

const SESSION = '00000000000000a1'
const SECRET = 'the secret'

const purge = (purgedKey) => ({ op: 'purge', purgedKey })
const inSession = (sequence) => ({ dedup: { kind: 'session', session: SESSION, sequence, acknowledgedBelow: 0 } })
const withKey = (key) => ({ dedup: { kind: 'key', key, fingerprint: '00000000000000f1' } })
const readAll = (dedup) => ({
  op: 'txn',
  compares: [],
  success: [{ op: 'get', range: rangeOfPrefix(''), limit: 10, reverse: false, keysOnly: false, countOnly: false }],
  failure: [],
  ...dedup,
})

let replica
beforeEach(() => {
  replica = new Replica()
  replica.do({ op: 'raise-version', version: 6 })
  replica.do({ op: 'session-open', session: SESSION, ttlMs: 60_000 })
})

const rowsWith = (text) => [...replica.state.rowsReversed()].filter(([, value]) => Buffer.from(value).includes(text))

/** The values, among all changes so far, that the purge rows mark as erased. */
function erasedValues() {
  const purges = new PurgeIndex()
  for (const [row, value] of replica.state.rowsReversed()) purges.addRow(row, value)
  return replica.changes
    .filter(({ record }) => purges.of(record))
    .map(({ record }) => String(Buffer.from(record.value)))
}

it('is rejected before cluster version 6, and stores nothing', () => {
  const old = new Replica()
  old.do({ op: 'raise-version', version: 5 })
  const { digest } = old.meta
  expect(old.do(purge('a'))).toMatchObject({ kind: 'refused', reason: 'upgrade-pending' })
  expect(old.meta.digest).toEqual(digest)
})

it('erases the earlier values of one key, across deletions, and keeps the current value and the revision', () => {
  replica.entry([put('a', '1'), put('ab', 'x'), deletion('a'), put('a', '2'), put('ab', 'y'), put('a', '3')])
  const { revision } = replica.meta
  expect(replica.do(purge('a'))).toEqual({ kind: 'purged', revision, index: 4, currentRevision: revision })
  replica.do(put('a', '4'))
  expect(erasedValues()).toEqual(['1', '2'])
  replica.restart()
  replica.do(deletion('a'))
  expect(replica.do(purge('a')).currentRevision).toBe(0)
  replica.do(put('a', '5'))
  expect(erasedValues()).toEqual(['1', '2', '3', '4'])
})

it('erases a value that its own transaction replaced', () => {
  replica.do({ op: 'txn', compares: [], success: [put('a', '1'), put('a', '2')], failure: [] })
  replica.do(purge('a'))
  expect(erasedValues()).toEqual(['1'])
})

it('erases the values of a key whose deletion is compacted', () => {
  replica.entry([put('a', '1'), deletion('a'), put('b', 'x')])
  replica.do({ op: 'compact', revision: replica.meta.revision })
  replica.do(purge('a'))
  replica.do(put('a', '2'))
  expect(erasedValues()).toEqual(['1'])
})

it.each([false, true])('turns stored results into tombstones (in the entry of the purge: %s)', (isSameEntry) => {
  const affected = [
    put('a', SECRET),
    readAll(inSession(1)),
    readAll(withKey('read')),
    put('a', SECRET, { wantsPrevious: true, ...withKey('swap') }),
    put('a', 'current', { wantsPrevious: true, ...inSession(2) }),
  ]
  const others = [put('b', 'x'), put('b', 'y', { wantsPrevious: true, ...inSession(3) }), readAll(withKey('later'))]
  const first = replica.entry([...affected, ...others, ...(isSameEntry ? [purge('a')] : [])])
  if (!isSameEntry) {
    expect(rowsWith(SECRET)).toHaveLength(3)
    replica.do(purge('a'))
  }
  expect(rowsWith(SECRET)).toEqual([])
  const { revision } = replica.meta
  for (const _run of ['before a restart', 'after a restart']) {
    for (const command of affected.slice(1))
      expect(replica.do(command)).toMatchObject({ kind: 'replayed', result: { reason: 'result-purged' } })
    expect(others.slice(1).map((command) => replica.do(command).result)).toEqual(first.slice(6, 8))
    expect(replica.meta.revision).toBe(revision)
    const { resultBytes } = replica.coordination
    replica.restart()
    expect(replica.coordination.resultBytes).toBe(resultBytes)
  }
})

it('pauses while it searches many stored results', () => {
  replica.entry(
    Array.from({ length: 2_500 }, (_, nth) => put('a', SECRET, { wantsPrevious: true, ...withKey(`k${nth}`) })),
  )
  let pauses = 0
  replica.onPause = () => pauses++
  replica.do(purge('a'))
  expect(pauses).toBe(3)
  expect(rowsWith(SECRET)).toEqual([])
})
