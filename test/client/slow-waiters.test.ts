// Waiters whose requests are slow or arrive late neither hold a turn unknowingly, nor deny that they may.
import { expect, test } from 'vitest'
import { memoryPorts } from '../../src/client/connection/memory-endpoints.ts'
import { Cancellation } from '../../src/client/connection/transport.ts'
import { TransportError } from '../../src/client/index.ts'
import { problemResponse } from '../support/fake-transport.ts'
import { recordedClient, silence } from './recorded-client.ts'

const KINDS = {
  lock: (client, options) => client.lock('l', options),
  'lock with a long TTL': (client, options) => client.lock('l', { ...options, ttlMs: 60_000 }),
  election: (client, options) => client.election('l').campaign('a', options),
  permit: (client, options) => client.semaphore('l', 1).acquire({ ...options, ttlMs: 60_000 }),
}
const LOCKS = Object.keys(KINDS).filter((kind) => kind !== 'permit')
const release = (held) => held.release?.() ?? held.resign()
const codeOf = (call) => call.then(String, ({ code, outcome }) => `${code} ${outcome}`)
const isLongPoll = ({ request }) => request.method === 'GET' && request.path.includes('wait=')
const uncancellable = (request) => ({ ...request, cancellation: new Cancellation() })

/** In one long step, the cluster would skip idle time, and with it this client's renewals. */
async function advance({ cluster }, ms) {
  for (let passed = 0; passed < ms; passed += 100) await cluster.advance(100)
}

/** Delays the responses to all further requests. */
function slowDown(world, delayMs) {
  const { clock } = memoryPorts(world.cluster.endpoints, {})!
  const delayed = (request, response) =>
    new Promise((resolve, reject) => {
      if (request.cancellation.isCancelled) reject(new TransportError('broken', 'cancelled'))
      request.cancellation.onCancel = () => reject(new TransportError('broken', 'cancelled'))
      clock.after(delayMs, () => resolve(response))
    })
  world.intercept = ({ request }) => world.forward(request).then((response) => delayed(request, response))
}

const SLOW_CASES = Object.keys(KINDS).flatMap((kind) => [
  [kind, { timeoutMs: 300 }, {}, 450],
  [kind, {}, { timeoutMs: 1_000 }, 1_300],
  [kind, { timeoutMs: 2_000 }, {}, 2_100],
])

test.each(SLOW_CASES)('a %s with %j, of a client with %j, is acquired if responses take %i ms', async (...row) => {
  const [kind, options, clientOptions, delayMs] = row
  const world = await recordedClient(clientOptions)
  const held = await KINDS[kind](world.other, {})
  const acquiring = KINDS[kind](world.client, { ...options, onProblem() {} })
  await advance(world, 1_000)
  slowDown(world, delayMs)
  await advance(world, 12_000)
  await release(held)
  let isAcquired = false
  void acquiring.then(() => (isAcquired = true))
  await advance(world, 15_000)
  expect(isAcquired).toBe(true)
  world.intercept = () => undefined
})

test.each(LOCKS)('a %s whose reads never succeed keeps its position, and is acquired', async (kind) => {
  const world = await recordedClient()
  const held = await KINDS[kind](world.other, {})
  world.intercept = ({ request }) => (request.method === 'GET' ? silence(request) : undefined)
  const order = []
  const enter = (client, name) =>
    KINDS[kind](client, { onProblem() {} }).then((one) => (order.push(name), release(one)))
  const blind = enter(world.client, 'blind')
  await advance(world, 1_000)
  const second = enter(world.other, 'second')
  await advance(world, 70_000)
  expect(world.sizesOf('lease-claim').length).toBeLessThan(70 / 5)
  await release(held)
  await advance(world, 25_000)
  expect(order).toEqual(['blind', 'second'])
  await Promise.all([blind, second])
})

test.each(Object.keys(KINDS))('a %s whose reads and claims fail leaves the queue, and joins again', async (kind) => {
  const world = await recordedClient()
  const held = await KINDS[kind](world.other, {})
  world.intercept = ({ request, what }) =>
    request.method === 'GET' || what === 'lease-claim' ? silence(request) : undefined
  const { openStream } = world
  world.openStream = silence
  const blind = KINDS[kind](world.client, { onProblem() {} })
  await advance(world, 1_000)
  let next
  void KINDS[kind](world.other, {}).then((acquired) => (next = acquired))
  await advance(world, 1_000)
  await release(held)
  await advance(world, 14_000)
  expect(next).toBeUndefined()
  await advance(world, 19_000)
  expect(next).toBeDefined()
  Object.assign(world, { intercept: () => undefined, openStream })
  await advance(world, 15_000)
  await release(next)
  expect((await world.settle(blind)).signal.aborted).toBe(false)
})

test('a waiter keeps its timeout through an outage that its renewals share', async () => {
  const world = await recordedClient()
  const held = await world.other.lock('l')
  const acquiring = world.client.lock('l', { timeoutMs: 900, onProblem() {} })
  await advance(world, 6_000)
  const polls = () => world.sent.filter(({ what }) => what === 'locks').map(({ request }) => request.path)
  world.intercept = ({ request }) => silence(request)
  await advance(world, 9_000)
  expect(Math.max(...polls().map((path) => Number(/timeout=(\d+)/.exec(path)[1])))).toBeLessThan(900)
  world.intercept = () => undefined
  await held.release()
  await world.settle(acquiring)
})

/** Aborts a call whose first join has had no response, and whose further joins are refused. */
async function abortAfterSilentJoin(kind, onJoin) {
  const world = await recordedClient()
  await world.client.delete('opens the session')
  let join
  world.intercept = ({ what, request }) => {
    if (what !== 'lock') return undefined
    if (join !== undefined) return Promise.reject(new TransportError('not-sent', 'refused'))
    join = uncancellable(request)
    onJoin?.(world, join)
    return silence(request)
  }
  const abort = new AbortController()
  const result = codeOf(KINDS[kind](world.client, { signal: abort.signal, timeoutMs: 600 }))
  await advance(world, 800)
  abort.abort()
  const holder = async () =>
    kind === 'election' ? await world.other.election('l').leader() : (await world.other.lockInfo('l')).holder
  return { result: await world.settle(result), deliver: () => world.forward(join), holder }
}

test.each(LOCKS)('an aborted %s is unknown if its join may still arrive', async (kind) => {
  const { result, deliver, holder } = await abortAfterSilentJoin(kind)
  await deliver()
  expect([result, await holder()]).toEqual(['ABORTED unknown', expect.anything()])
})

test.each(LOCKS)('an aborted %s is not applied if only the response to its join was lost', async (kind) => {
  const { result, deliver, holder } = await abortAfterSilentJoin(kind, (world, join) => void world.forward(join))
  await deliver()
  expect([result, (await holder()) ?? undefined]).toEqual(['ABORTED not-applied', undefined])
})

test('a busy lock is not applied if the retry of a lost join has had a response', async () => {
  const world = await recordedClient()
  await world.other.lock('l')
  world.intercept = ({ what }) =>
    what === 'lock' && world.sizesOf('lock').length === 1 ? Promise.reject(new TransportError('broken', '')) : undefined
  expect(await world.settle(codeOf(world.client.lock('l', { waitMs: 0 })))).toBe('LOCKED not-applied')
})

test('a waiter that gives up says that it may still be queued if it cannot leave', async () => {
  const world = await recordedClient()
  await world.other.lock('l')
  world.intercept = ({ request, what }) => (what === 'lease-revoke' ? silence(request) : undefined)
  const error = await world.settle(world.client.lock('l', { waitMs: 1_000 }).catch((failure) => failure))
  expect(error).toMatchObject({ code: 'LOCKED', outcome: 'unknown' })
  expect(error.message).toMatch(/^lock was rejected: the lock "l" [^;]*; the request may still be in the queue[^;]*$/)
  world.intercept = () => undefined
})

test('a waiter keeps its long polls after one of them has failed', async () => {
  const world = await recordedClient()
  const held = await world.other.lock('l')
  const failures = [problemResponse('NO_LEADER', 503)]
  world.intercept = (sent) => (isLongPoll(sent) ? failures.shift()?.(sent.request) : undefined)
  const waiting = world.client.lock('l')
  await advance(world, 3_000)
  expect([failures, world.sent.filter(({ what }) => what === 'locks').every(isLongPoll)]).toEqual([[], true])
  await release(held)
  await world.settle(waiting)
})
