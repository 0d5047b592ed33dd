// Compares the rules that keep writes in order with models, for random keys, ranges, sessions and connections.
import { expect, it } from 'vitest'
import { rangeOfKey, rangesOverlap } from '../../src/api/ranges.ts'
import { Prng } from '../../src/lib/prng.ts'
import { ReadOnlyOrder } from '../../src/node/writes/read-only-order.ts'
import { RETRIED_CODES, RetryOrder } from '../../src/node/writes/retry-order.ts'
import { put } from '../kv/replica.ts'
import { casesOf } from '../support/seed.ts'

const KEYS = ['a', 'ab', 'b', 'c', 'd']

function writesOf(prng, length) {
  const range = () => {
    const from = prng.pick(KEYS)
    return prng.pick([rangeOfKey(from), { from, to: prng.pick([...KEYS.filter((key) => key > from), undefined]) }])
  }
  return Array.from({ length }, (_, arrival) => {
    const [isRead, key] = [prng.chance(1, 3), prng.pick(KEYS)]
    const isTxn = isRead || prng.chance(1, 2)
    const ranges = isTxn ? Array.from({ length: prng.between(1, 2) }, range) : [rangeOfKey(key)]
    const success = ranges.map((one) => ({ op: isRead ? 'get' : 'delete-range', range: one }))
    const session = prng.pick(['s', 's', 't', undefined])
    const dedup = session === undefined ? prng.pick([undefined, { kind: 'key' }]) : { kind: 'session', session }
    const command = { ...(isTxn ? { op: 'txn', compares: [], success, failure: [] } : put(key, '')), dedup }
    return { arrival, command, ranges, isRead, session, author: { connection: prng.pick(['x', 'x', 'y']) } }
  })
}

const overlap = (a, b) => a.ranges.some((one) => b.ranges.some((other) => rangesOverlap(one, other)))

it('a write waits for the retry of an earlier write of its session, if they share a key', () => {
  const prng = new Prng(casesOf('retry order'))
  const order = new RetryOrder()
  for (let round = 0; round < 2_000; round++) {
    const writes = writesOf(prng, 6)
    const failed = new Map()
    for (const write of writes.filter(() => prng.chance(1, 3))) {
      write.state = prng.chance(1, 5) ? 'last-attempt' : 'sent'
      const nextArrival = prng.between(write.arrival + 1, writes.length)
      order.noteDoubtful(write, nextArrival)
      if (write.session !== undefined && write.state === 'sent') failed.set(write, nextArrival)
    }
    const [blocked, expected] = [[], []]
    for (const write of writes) {
      const earlier = blocked.filter(({ session }) => session === write.session)
      const isDependent =
        earlier.some((one) => overlap(one, write)) &&
        earlier.some((one) => write.arrival < (failed.get(one) ?? 0)) &&
        [write, ...earlier].some(({ isRead }) => !isRead)
      if (isDependent) expected.push(write.arrival)
      if (isDependent || failed.has(write)) blocked.push(write)
    }
    const outstanding = writes.filter((write) => !failed.has(write)).reverse()
    const dependents = order.takeDependents(outstanding).map(({ arrival }) => arrival)
    expect(dependents, `round ${round}`).toEqual(expected)
  }
})

it('the errors after which a client retries are known', () => {
  expect([...RETRIED_CODES].sort()).toEqual(['LEADERSHIP_LOST', 'NOT_READY', 'NO_LEADER', 'OVERLOADED', 'TIMEOUT'])
})

const shareConnection = (a, b) => a.author.connection === b.author.connection

it('a read-only transaction follows the earlier writes of its connection, and precedes later ones to its keys', () => {
  const prng = new Prng(casesOf('read-only order'))
  for (let round = 0; round < 1_000; round++) {
    const [last, ...others] = writesOf(prng, 6).reverse()
    const order = new ReadOnlyOrder(() => others)
    for (const write of others.toReversed()) write.state = write.isRead ? 'reading' : 'sent'
    for (const txn of others.toReversed().filter(({ isRead }) => isRead)) order.add(txn)
    const ended = others.filter(({ isRead }) => isRead && prng.chance(1, 4))
    for (const txn of ended) order.delete(txn)
    const txns = others.toReversed().filter((write) => write.isRead && !ended.includes(write))

    const ends = last.ranges.map(({ to }) => to).sort((a, b) => (a < b ? -1 : 1))
    const span = { from: KEYS.find((key) => last.ranges.some(({ from }) => from === key)), to: ends.at(-1) }
    const preceding = txns.filter((txn) => shareConnection(txn, last) && overlap(txn, { ranges: [span] }))
    expect(order.before(last, {}), `round ${round}`).toEqual(preceding)

    const isBlocked = (txn) =>
      others.some((one) => !one.isRead && one.arrival < txn.arrival && shareConnection(one, txn))
    expect([order.takeReady(), order.takeReady()]).toEqual([txns.filter((txn) => !isBlocked(txn)), []])
    expect(order.hasUnstarted).toBe(txns.some(isBlocked))
    for (const txn of [...txns, ...ended]) order.delete(txn)
    expect([order.hasUnstarted, order.$lines.size]).toEqual([false, 0])
  }
})
