// Tests the pool and its queue: turns, order, allowances, deadlines and the accounting.
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { Pool } from '../../../src/node/admission/pool.ts'

const client = (account = '') => ({ account, connection: {} })

function setUp(limits) {
  const pool = new Pool(limits)
  const [started, dropped, tickets] = [[], [], new Map()]
  const admit = (name, requester, more = {}) => {
    const claim = { requester, cost: 1, deadlineMs: Infinity, ...more }
    tickets.set(name, pool.admit({ ...claim, start: () => started.push(name), drop: () => dropped.push(name) }))
  }
  const release = (name) => tickets.get(name).release()
  const drain = () => {
    // The loop also visits the claims that it starts.
    for (const name of started) if (tickets.get(name).state === 'started') release(name)
  }
  return { pool, started, dropped, tickets, admit, release, drain }
}

it('takes turns between accounts, and between the connections of an account', () => {
  const { started, admit, drain } = setUp({ capacity: 1 })
  const [a, b, c] = [client('job'), client('job'), client('web')]
  for (const name of ['a1', 'a2', 'a3']) admit(name, a)
  for (const name of ['b1', 'b2']) admit(name, b)
  for (const name of ['c1', 'c2']) admit(name, c)
  drain()
  expect(started).toEqual(['a1', 'a2', 'c1', 'b1', 'c2', 'a3', 'b2'])
})

it('starts urgent claims and those within an allowance while it is full', () => {
  const { started, admit, release } = setUp({ capacity: 10, allowance: 2 })
  const [heavy, light] = [client(), client()]
  admit('large', heavy, { cost: 100 })
  admit('next', heavy, { cost: 100 })
  admit('behind', heavy)
  admit('renewal', heavy, { isUrgent: true })
  for (const name of ['one', 'two', 'three']) admit(name, light)
  expect(started).toEqual(['large', 'renewal', 'one', 'two'])
  release('one')
  expect(started.at(-1)).toBe('three')
})

it('skips only the connection whose first claim is not ready', () => {
  const { pool, started, admit } = setUp({ capacity: 10 })
  const [a, b] = [client(), client()]
  let isReady = false
  admit('a1', a, { isReady: () => isReady })
  admit('a2', a)
  admit('b1', b)
  expect(started).toEqual(['b1'])
  isReady = true
  pool.dispatch()
  expect(started).toEqual(['b1', 'a1', 'a2'])
})

it('drops overdue and abandoned claims, and rejects a second release', () => {
  const { pool, started, dropped, admit, release } = setUp({ capacity: 1 })
  const one = client()
  let isGone = false
  admit('running', one, { deadlineMs: 5 })
  admit('overdue', one, { deadlineMs: 5 })
  admit('abandoned', one, { isAbandoned: () => isGone })
  admit('last', one)
  pool.sweep(5)
  isGone = true
  release('running')
  expect([started, dropped]).toEqual([
    ['running', 'last'],
    ['overdue', 'abandoned'],
  ])
  expect(() => release('running')).toThrow('released twice')
})

it('serves a client whose token expires while it waits', () => {
  const { started, admit, drain } = setUp({ capacity: 1 })
  const job = client('job')
  for (const name of ['a', 'b', 'c']) admit(name, job)
  job.account = ''
  drain()
  expect(started).toEqual(['a', 'b', 'c'])
})

it('frees the slot of failed work, and rejects cancelled work without starting it', async () => {
  const pool = new Pool({ capacity: 1 })
  const [failure, cancellation] = [new Error('failed'), new Error('cancelled')]
  const outcomes = await Promise.allSettled([
    pool.run(client(), () => Promise.reject(failure)),
    pool.run(
      client(),
      async () => 'started',
      () => cancellation,
    ),
    pool.run(undefined, async () => 'done'),
  ])
  expect(outcomes.map(({ value, reason }) => value ?? reason)).toEqual([failure, cancellation, 'done'])
  expect(pool.used).toBe(0)
})

it('keeps the order of each connection, stays within its bound, and ends empty', async () => {
  const step = fc.record({ isRelease: fc.boolean(), pick: fc.nat(50), account: fc.nat(1), cost: fc.nat(9) })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200, size: 'max' }), (steps) => {
      const { pool, started, tickets, admit, release, drain } = setUp({ capacity: 10, allowance: 3 })
      const connections = [{}, {}, {}, undefined]
      steps.forEach(({ isRelease, pick, account, cost }, at) => {
        const open = [...tickets.keys()].filter((name) => tickets.get(name).state !== 'ended')
        if (isRelease && open.length > 0) release(open[pick % open.length])
        else admit(at, { account: `${account}`, connection: connections[pick % 4] }, { cost })
        expect(pool.used).toBeLessThan(10 + 9)
        if (pool.waitingCount > 0) expect(pool.used).toBeGreaterThanOrEqual(10)
      })
      drain()
      expect([pool.used, pool.waitingCount]).toEqual([0, 0])
      for (const connection of connections) {
        const own = started.filter((name) => tickets.get(name).requester.connection === connection)
        expect(own).toEqual(own.toSorted((a, b) => a - b))
      }
    }),
  )
})
