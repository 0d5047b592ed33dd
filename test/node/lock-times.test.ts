// How long locks have been held and waited for, and the possible chains between them.
import { expect, it } from 'vitest'
import { abandonedLockOf } from '../../src/node/time/coordination-view.ts'
import { possibleChains } from '../../src/node/time/lock-chains.ts'
import { LockTimes } from '../../src/node/time/lock-times.ts'
import { Prng } from '../../src/lib/prng.ts'
import { casesOf } from '../support/seed.ts'

const at = (clusterTimeMs, lastToken) => ({ clusterTimeMs, lastToken })
const LOCK = { kind: 'lock', name: 'a' }
const heldBy = (token) => ({ liveQueue: () => (token === undefined ? [] : [{ token }]) })

it('a lock is held since it last changed hands, or else since the state was loaded', () => {
  const times = new LockTimes(at(100, 1))
  const since = [times.heldSinceMs(LOCK)]
  for (const [nowMs, token] of [[200, 2], [300, 2], [400, 3], [500], [600, 4]]) {
    times.onApplied(at(nowMs, 4), [LOCK], heldBy(token))
    since.push(times.heldSinceMs(LOCK))
  }
  expect(since).toEqual([100, 200, 200, 400, 100, 600])
  expect(times.heldSinceMs({ kind: 'election', name: 'a' })).toBe(100)
  times.onLoaded(at(700, 9))
  expect([times.heldSinceMs(LOCK), times.joinedAtMs({ token: 9 })]).toEqual([700, 700])
})

it('the time of a join is never too early, and less than a second too late', () => {
  const prng = new Prng(casesOf('joins'))
  const times = new LockTimes(at(0, 0))
  const joinedAtMs = [0]
  let nowMs = 0
  for (let step = 0; step < 1_000; step++) {
    nowMs += prng.pick([1, 40, 700, 999, 1_000, 5_000])
    for (let joins = prng.pick([0, 0, 1, 3]); joins > 0; joins--) joinedAtMs.push(nowMs)
    times.onApplied(at(nowMs, joinedAtMs.length - 1), [], heldBy())
  }
  const errors = joinedAtMs.map((atMs, token) => times.joinedAtMs({ token }) - atMs)
  expect(errors.filter((ms) => !(ms >= 0 && ms < 1_000))).toEqual([])
})

it('the times of joins take bounded memory', () => {
  const times = new LockTimes(at(0, 0))
  for (let second = 1; second <= 4_000; second++) times.onApplied(at(second * 1_000, second), [], heldBy())
  expect([1, 401, 402].map((token) => times.joinedAtMs({ token }))).toEqual([401_000, 401_000, 402_000])
})

const entryOf = ([name, token, account = 'a']) => ({
  kind: name === name.toLowerCase() ? 'lock' : 'election',
  owner: name === '-' ? '' : `${name.toLowerCase()}/${token.repeat(16)}`,
  token: Number(token),
  lease: { account },
})

/** Each queue is a list such as `x1 y2`: the process and the token of each entry. A capital letter is an election. */
it.each([
  ['a job that holds one lock and waits for another', ['x1 y3', 'y2'], [[2, 3]]],
  [
    'a cycle',
    ['x1 y3', 'y2 x4'],
    [
      [2, 3],
      [1, 4],
    ],
  ],
  ['three held locks', ['x1 y5', 'y2', 'y3', 'y4'], [2, 3, 4].map((token) => [token, 5])],
  ['four held locks', ['x1 y6', 'y2', 'y3', 'y4', 'y5'], []],
  ['a process with two waiters', ['x1 y4', 'y2', 'z3 y5'], []],
  ['a process that has taken a lock since', ['x1 y3', 'y2', 'y4'], []],
  ['a short wait', ['x1 y9', 'y2'], []],
  ['a candidate', ['X1 Y3', 'y2'], []],
  ['a leader', ['x1 y3', 'Y2'], []],
  ['unnamed owners', ['x1 -3', '-2'], []],
  ['equal names in different accounts', ['x1 y3', 'y2b'], []],
])('possible chains of %s', (_, queues, chains) => {
  const found = possibleChains(
    queues.map((queue) => queue.split(' ').map(entryOf)),
    ({ token }) => (token === 9 ? 9_999 : 10_000),
  )
  expect([...found].map(([holder, { token }]) => [holder, token])).toEqual(chains)
})

it.each(['lock', 'election'])('only a waiter abandons a lock when it leaves the queue of kind %s', (kind) => {
  const queue = ['holder', 'waiter'].map((owner, token) => ({ kind, name: 'a', owner, token }))
  const state = { liveQueue: () => queue, liveEntryOf: (lease) => queue[lease] }
  for (const commandOf of [(token) => ({ op: 'unlock', token }), (lease) => ({ op: 'lease-revoke', lease })])
    expect([0, 1, 2].map((nth) => abandonedLockOf(state, commandOf(nth)))).toEqual([
      undefined,
      kind === 'lock' ? { name: 'a', holder: 'holder' } : undefined,
      undefined,
    ])
})
