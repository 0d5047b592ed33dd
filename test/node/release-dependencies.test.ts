// A release waits for exactly those writes whose effect it would change. The state machine decides which these are.
import { describe, expect, it } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../src/api/cluster-version.ts'
import { ALL_KEYS, rangeOfKey, rangeOfPrefix } from '../../src/api/ranges.ts'
import { timerId } from '../../src/kv/tables/timer-rows.ts'
import { ReadOnlyOrder } from '../../src/node/writes/read-only-order.ts'
import { writesBefore } from '../../src/node/writes/release-order.ts'
import { deletion, put, Replica } from '../kv/replica.ts'

const [HOLDER, LEADER, WAITER, PLAIN, OTHER, UNSEEN] = '123456'.split('').map((digit) => digit.repeat(16))
const value = Buffer.from('new')
const join = (kind, name, lease) => ({ op: 'lock', kind, name, lease, ttlMs: 9_000, waitMs: 9_000, owner: '', value })
const txn = (success, failure = []) => ({ op: 'txn', compares: [], success, failure })
const revise = (key, newLease) => txn([{ op: 'revise', key, newLease, wantsPrevious: false }])
const get = (range) => ({ op: 'get', range, limit: 50, reverse: false, keysOnly: true, countOnly: false })

/** The tokens are 1 for HOLDER, 2 for LEADER and 3 for WAITER. Each lease has a key with its ID as the name. */
function started() {
  const replica = new Replica()
  replica.do({ op: 'raise-version', version: CLUSTER_VERSION_MAX })
  replica.entry([
    join('lock', 'l', HOLDER),
    join('election', 'e', LEADER),
    join('lock', 'l', WAITER),
    ...[PLAIN, OTHER].map((lease) => ({ op: 'lease-grant', lease, ttlMs: 9_000 })),
    ...[HOLDER, LEADER, WAITER, PLAIN, OTHER].map((lease) => put(lease, 'old', { lease })),
    put('free', 'old'),
  ])
  return replica
}

const RELEASES = [
  { op: 'unlock', kind: 'lock', name: 'l', token: 1 },
  { op: 'unlock', kind: 'election', name: 'e', token: 2 },
  ...[HOLDER, LEADER, WAITER, PLAIN].map((lease) => ({ op: 'lease-revoke', lease })),
]
const FENCES = [
  { lock: 'l', token: 1 },
  { lock: 'e', token: 2 },
]
const WRITES = [
  put('free', 'new'),
  ...FENCES.map((fence) => put('free', 'new', { fence })),
  { op: 'proclaim', name: 'e', token: 2, value },
  ...[HOLDER, LEADER, WAITER, PLAIN, OTHER].flatMap((lease) => [
    deletion(lease),
    { op: 'delete-range', range: rangeOfPrefix(lease[0]) },
    { op: 'lease-keep-alive', lease },
  ]),
  ...[HOLDER, LEADER, WAITER, PLAIN, OTHER].flatMap(attachersOf),
]

function attachersOf(lease) {
  const attach = put('free', 'new', { lease })
  const never = { range: rangeOfKey('free'), target: 'version', operator: '=', operand: 99 }
  return [attach, txn([txn([attach])]), { ...txn([], [attach]), compares: [never] }, revise('free', lease)]
}

const withoutRevisions = (result) =>
  JSON.stringify(result, (name, field) => (/revision/i.test(name) ? undefined : field))

/** Whether the last write has another result after the release than before it. */
function isAffected(writes, release) {
  const before = started().entry(writes).at(-1)
  const after = started()
    .entry([...writes.slice(0, -1), release, writes.at(-1)])
    .at(-1)
  return withoutRevisions(before) !== withoutRevisions(after)
}

const queued = (command, arrival = 0, state = 'waiting', connection?) => ({
  command,
  arrival,
  state,
  author: { connection },
})

it('the revocation of a timer waits for the unsent writes of any key, because its own key is on disk', () => {
  const replica = started()
  replica.do(put('login', '', { ttlMs: 60_000 }))
  const [write, renewal] = [queued(deletion('login')), queued({ op: 'lease-keep-alive', lease: OTHER })]
  const awaited = (lease) =>
    writesBefore({ op: 'lease-revoke', lease }, replica.coordination, { outstanding: () => [write, renewal] })
  expect(awaited(timerId(1))).toEqual([write])
  expect(awaited(timerId(2))).toEqual([])
})

describe.each(RELEASES)('%j', (release) => {
  const tables = started().coordination
  const awaited = (writes) => writesBefore(release, tables, { outstanding: () => [...writes, queued(release)] })

  it('waits for the unsent writes that it would affect', () => {
    for (const write of WRITES) {
      const expected = isAffected([write], release) ? [queued(write)] : []
      expect(awaited([queued(write)]), JSON.stringify(write)).toEqual(expected)
      expect(awaited([queued(write, 0, 'sent')])).toEqual([])
    }
  })

  it('waits for a write to a key that an earlier write attaches to its lease', () => {
    for (const attach of [HOLDER, LEADER, WAITER, PLAIN].flatMap(attachersOf)) {
      const expected = isAffected([attach, deletion('free')], release) ? [queued(deletion('free'))] : []
      expect(awaited([queued(attach, 0, 'sent'), queued(deletion('free'))]), JSON.stringify(attach)).toEqual(expected)
    }
  })

  it('follows the affected read-only transactions of its connection, and the fenced ones of any', () => {
    const reads = [txn([get(ALL_KEYS)]), txn([get(rangeOfKey('free'))])]
    const commands = [...reads, ...FENCES.map((fence) => Object.assign(txn([get(rangeOfKey('free'))]), { fence }))]
    const txns = ['own', 'other'].flatMap((connection, at) =>
      commands.map((command, nth) => queued(command, 10 * at + nth, 'reading', connection)),
    )
    const order = new ReadOnlyOrder(() => txns.toReversed())
    for (const one of txns) order.add(one)
    for (const connection of ['own', 'idle']) {
      const isFollowed = ({ command, author }) =>
        isAffected([command], release) && (author.connection === connection || 'fence' in command)
      expect(order.before(queued(release, 99, 'waiting', connection), tables)).toEqual(txns.filter(isFollowed))
    }
  })
})

const outstanding = () => WRITES.map((write) => queued(write))

it.each([
  ["a waiter's entry", { op: 'unlock', kind: 'lock', name: 'l', token: 3 }, ['l', WAITER]],
  ['a token that this node has not seen', { op: 'unlock', kind: 'lock', name: 'l', token: 9 }, ['l']],
  ['a lock that this node has not seen', { op: 'unlock', kind: 'lock', name: 'new', token: 9 }, ['new']],
  ['a lease that this node has not seen', { op: 'lease-revoke', lease: UNSEEN }, [UNSEEN]],
])('the release of %s waits for the writes that name it', (_, release, names) => {
  const writes = [
    ...['l', 'new', 'e'].map((lock) => put(lock, '', { fence: { lock, token: 9 } })),
    ...[HOLDER, WAITER, UNSEEN].map((lease) => put(lease, '', { lease })),
    put('free', '', { fence: undefined, lease: undefined }),
  ]
  const awaited = writesBefore(release, started().coordination, { outstanding: () => writes.map((one) => queued(one)) })
  expect(awaited.map(({ command }) => command.key)).toEqual(names)
})

it('any other command waits for nothing', () => {
  for (const write of WRITES) expect(writesBefore(write, started().coordination, { outstanding })).toEqual([])
})
