// What the reference says about timeouts, signals and lost locks, where it differs from one method to another.
import { describe, expect, onTestFinished, test } from 'vitest'
import { testCluster } from '../../src/testing/index.ts'

const STEP_MS = 250
const TTL_MS = 6_000

async function open() {
  const cluster = await testCluster({ nodes: 1, seed: 1, realTime: false })
  onTestFinished(() => cluster.close())
  /** Returns `resolved`, `pending` or the error code, after `ms` of simulated time at the latest. */
  const stateAfter = async (ms, promise) => {
    let state = 'pending'
    promise.then(
      () => (state = 'resolved'),
      (error) => (state = error.code),
    )
    await cluster.settled()
    for (let passed = 0; passed < ms; passed += STEP_MS) if (state === 'pending') await cluster.advance(STEP_MS)
    return state
  }
  return { cluster, client: cluster.client(), other: cluster.client(), stateAfter }
}

const aborted = ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve))

const HOLDERS = {
  lock: (client, options) => client.lock('a', options),
  leadership: (client, options) => client.election('a').campaign('', options),
  permit: (client, options) => client.semaphore('a', 1).acquire(options),
  'write lock': (client, options) => client.readWriteLock('a').write(options),
}

describe.each(Object.entries(HOLDERS))('a %s', (_, acquire) => {
  test('is awaited for longer than timeoutMs, and outlives the signal of its call', async () => {
    const { client, other, stateAfter } = await open()
    const first = await acquire(other, {})
    const controller = new AbortController()
    const waiting = acquire(client, { timeoutMs: 1_000, ttlMs: TTL_MS, signal: controller.signal })
    expect(await stateAfter(3_000, waiting)).toBe('pending')
    await first[Symbol.asyncDispose]()
    const lost = aborted(await waiting)
    controller.abort()
    expect(await stateAfter(2 * TTL_MS, lost)).toBe('pending')
  })

  test('notices a forced release within a third of its TTL, possibly after its successor has started', async () => {
    const { client, other, stateAfter } = await open()
    const held = await acquire(client, { ttlMs: TTL_MS })
    for (const { id } of await other.leases()) await other.revokeLease(id)
    await acquire(other, {})
    expect(held.signal.aborted).toBe(false)
    expect(await stateAfter(TTL_MS / 3, aborted(held))).toBe('resolved')
    await held[Symbol.asyncDispose]()
  })

  test('is given up when its client is closed, but passes on only after its TTL', async () => {
    const { client, other, stateAfter } = await open()
    const held = await acquire(client, { ttlMs: TTL_MS })
    await client.close()
    expect(held.signal.aborted).toBe(true)
    await expect(held[Symbol.asyncDispose]()).rejects.toMatchObject({ code: 'CLOSED' })
    const next = acquire(other, {})
    expect(await stateAfter(TTL_MS - STEP_MS, next)).toBe('pending')
    expect(await stateAfter(1_000 + STEP_MS, next)).toBe('resolved')
  })

  test('stops waiting within a second of an abort, even if the node is silent', async () => {
    const { cluster, client, other, stateAfter } = await open()
    await acquire(other, {})
    const controller = new AbortController()
    const waiting = acquire(client, { signal: controller.signal })
    expect(await stateAfter(STEP_MS, waiting)).toBe('pending')
    await cluster.freeze('n1')
    controller.abort()
    expect(await stateAfter(1_000, waiting)).toBe('ABORTED')
  })
})

test.each(['permit', 'write lock'])('a %s notices within a third of its TTL that its key was deleted', async (kind) => {
  const { client, other, stateAfter } = await open()
  const held = await HOLDERS[kind](client, { ttlMs: TTL_MS })
  await other.deleteRange({ prefix: 'a/' })
  expect(await stateAfter(TTL_MS / 3, aborted(held))).toBe('resolved')
  await held.release()
  expect(await other.leases()).toEqual([])
})

test.each([
  ['lock', 3_000, (client) => client.lock('a', { waitMs: 2_000, timeoutMs: 1_000 }), 'TIMEOUT'],
  ['acquire', 2_000, (client) => client.semaphore('a', 1).acquire({ timeoutMs: 1_000 }), 'TIMEOUT'],
  ['backup', 60_000, (client) => client.backup({ timeoutMs: 1_000 }).next(), 'CONNECTION_LOST'],
])('%s waits for a silent node beyond timeoutMs, for %i ms', async (_, ms, call, code) => {
  const { cluster, client, stateAfter } = await open()
  // Without an open session, a call would have sent nothing that it must undo.
  await client.put('key', '')
  await cluster.freeze('n1')
  const calling = call(client)
  expect(await stateAfter(ms - 2 * STEP_MS, calling)).toBe('pending')
  expect(await stateAfter(3 * STEP_MS, calling)).toBe(code)
})

test('a watch that has started outlasts timeoutMs, and reports an outage after eight seconds', async () => {
  const { cluster, client, stateAfter } = await open()
  const problems = []
  const watch = client.watch({ timeoutMs: 1_000, onProblem: (problem) => problems.push(problem.cause.code) })
  await watch.ready
  const next = watch.next()
  await cluster.kill('n1')
  expect([await stateAfter(8_000 - STEP_MS, next), problems]).toEqual(['pending', []])
  expect([await stateAfter(STEP_MS, next), problems]).toEqual(['pending', ['UNAVAILABLE']])
})

test('a signal closes a mirror and settings, but not a lease', async () => {
  const { client } = await open()
  const controller = new AbortController()
  const { signal } = controller
  const mirror = client.mirror('a/', { signal })
  const settings = await client.settings('a/', { size: 1 }, { signal })
  const lease = await client.lease({ ttlMs: TTL_MS, signal })
  controller.abort()
  await mirror.ended
  expect([mirror.state, settings.state, lease.signal.aborted]).toEqual(['ended', 'ended', false])
})

test('closing a client takes two seconds at most, and fails its observers', async () => {
  const { cluster, client, stateAfter } = await open()
  await client.keepRegistered('a', '', { onProblem: () => {} }).ready
  const observer = client.election('a').observe()
  await observer.next()
  const next = observer.next().catch((error) => error.code)
  await cluster.freeze('n1')
  expect(await stateAfter(2_000, client.close())).toBe('resolved')
  expect(await next).toBe('CLOSED')
})

test.each([
  ['revert', (client, to) => client.revert('a', { to })],
  ['txnDocument', (client) => client.txnDocument({ else: [{ delete: { key: 'a' } }] })],
])('%s is not retried after a lost response', async (_, call) => {
  const { cluster, client } = await open()
  const { revision } = await client.put('a', '1')
  await client.put('a', '2')
  cluster.loseNextAnswer()
  await expect(call(client, revision)).rejects.toMatchObject({ outcome: 'unknown', attempts: 1 })
})

test('a transaction that is aborted during its function writes nothing', async () => {
  const { client } = await open()
  const controller = new AbortController()
  const body = (transaction) => {
    controller.abort()
    transaction.put('a', '1')
  }
  await expect(client.transaction(body, { signal: controller.signal })).rejects.toMatchObject({ code: 'ABORTED' })
  expect(await client.get('a')).toBeUndefined()
})
