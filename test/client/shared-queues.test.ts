// The waiters of one client share a view of their queue, and each of them keeps its own guarantees.
import { describe, expect, test } from 'vitest'
import { TransportError } from '../../src/client/index.ts'
import { problemResponse } from '../support/fake-transport.ts'
import { recordedClient, silence, times } from './recorded-client.ts'

const QUIET = { onProblem() {} }
const KINDS = {
  semaphore: (client, options) => client.semaphore('q', 1).acquire({ ...QUIET, ...options }),
  'semaphore with a long TTL': (client, options) =>
    client.semaphore('q', 1).acquire({ ...QUIET, ttlMs: 60_000, ...options }),
  'write lock': (client, options) => client.readWriteLock('q').write({ ...QUIET, ...options }),
}

/** Adds `streams`, which counts what the client receives. While `streams.gate` is pending, it receives nothing. */
async function open(nodes = 1) {
  const world = await recordedClient({}, nodes)
  const streams = { opened: 0, open: 0, bytes: 0, gate: Promise.resolve() }
  const { openStream } = world
  world.openStream = async (request) => {
    const stream = await openStream(request)
    streams.opened++
    streams.open++
    async function* body() {
      for await (const chunk of stream.body) {
        await streams.gate
        streams.bytes += chunk.length
        yield chunk
      }
    }
    const close = () => {
      streams.open--
      stream.close()
    }
    return { ...stream, body: body(), close }
  }
  /** In one long step, the cluster would skip idle time, and with it this client's renewals. */
  const pass = async (ms) => {
    for (let passed = 0; passed < ms; passed += 100) await world.cluster.advance(100)
  }
  const keys = async () =>
    (await world.other.page({ prefix: 'q/' })).entries.toSorted((a, b) => a.createRevision - b.createRevision)
  return Object.assign(world, { streams, pass, keys })
}

function observed(acquiring) {
  const waiter = { state: 'waiting', hold: undefined }
  acquiring.then(
    (hold) => Object.assign(waiter, { state: 'holding', hold }),
    ({ code }) => (waiter.state = code),
  )
  return waiter
}

/** The next waiter gets no response to its count of the queue, even if it retries, until `resolve` is called. */
function delayNextCount(world) {
  const counted = Promise.withResolvers()
  let key
  world.intercept = ({ what, items, request }) => {
    if (what !== 'txn' || items[0].compares[0].key !== (key ??= items[0].compares[0].key)) return undefined
    return world.forward(request).then((response) => counted.promise.then(() => response))
  }
  return counted
}

const statesOf = (waiters) => waiters.map(({ state }) => state)

test.each([
  ['semaphore', (client) => client.semaphore('q', 5).acquire()],
  ['semaphore with a long TTL', (client) => client.semaphore('q', 5).acquire({ ttlMs: 60_000 })],
  ['read-write lock', (client, nth) => client.readWriteLock('q')[nth % 5 === 0 ? 'write' : 'read']()],
])('a job of a %s costs no more in a queue that is ten times as long', async (_, acquire) => {
  const costOf = async (jobs) => {
    const world = await open()
    await world.settle(Promise.all(times(jobs, async (nth) => (await acquire(world.client, nth)).release())))
    expect([world.sizesOf('kv').length, world.streams.open, await world.keys()]).toEqual([1, 0, []])
    expect(world.streams.opened).toBe(1)
    return { bytes: world.streams.bytes / jobs, items: world.sent.flatMap(({ items }) => items).length / jobs }
  }
  const [few, many] = [await costOf(20), await costOf(200)]
  expect(many.bytes).toBeLessThan(2 * few.bytes)
  expect(many.items).toBeLessThan(1.5 * few.items)
})

describe.each(Object.entries(KINDS))('three waiters for a %s', (_, acquire) => {
  async function queued({ nodes = 1, optionsOf = (_nth) => ({}) } = {}) {
    const world = await open(nodes)
    const held = await world.settle(acquire(world.other, { ttlMs: 600_000 }))
    const join = async (options) => {
      const waiter = observed(acquire(world.client, options))
      await world.pass(200)
      return waiter
    }
    const waiters = [await join(optionsOf(0)), await join(optionsOf(1)), await join(optionsOf(2))]
    /** Releases the holder, and expects these waiters to hold one at a time, in this order. */
    const expectTurns = async (expected) => {
      let hold = held
      for (const [nth, waiter] of expected.entries()) {
        expect(new Set(statesOf(expected.slice(nth)))).toEqual(new Set(['waiting']))
        await world.settle(hold.release())
        await world.pass(500)
        expect(waiter.state).toBe('holding')
        hold = waiter.hold
      }
      expect(world.streams.open).toBe(0)
    }
    return { world, held, waiters, join, expectTurns }
  }

  test.each([0, 1, 2])('keep their watch when waiter %i is aborted', async (aborted) => {
    const stop = new AbortController()
    const optionsOf = (nth) => (nth === aborted ? { signal: stop.signal } : {})
    const { world, waiters, expectTurns } = await queued({ optionsOf })
    stop.abort(new DOMException('too late', 'TimeoutError'))
    await world.pass(200)
    expect(waiters[aborted].state).toBe('ABORTED')
    await expectTurns(waiters.toSpliced(aborted, 1))
    expect(world.streams.opened).toBe(1)
  })

  test.each([0, 1, 2])('keep their watch when waiter %i loses its lease', async (lost) => {
    const { world, waiters, expectTurns } = await queued()
    await world.other.revokeLease((await world.keys())[1 + lost].lease)
    await world.pass(200)
    expect(waiters[lost].state).toBe('LEASE_NOT_FOUND')
    await expectTurns(waiters.toSpliced(lost, 1))
    expect(world.streams.opened).toBe(1)
  })

  test('do not proceed if their keys are deleted together with that of the holder', async () => {
    const { world, waiters } = await queued()
    await world.other.deleteRange({ prefix: 'q/' })
    await world.pass(200)
    expect([statesOf(waiters), world.streams.open]).toEqual([times(3, () => 'LEASE_NOT_FOUND'), 0])
  })

  test.each(['close', 'shutdown'])('leave no key and no watch after %s', async (method) => {
    const { world, waiters } = await queued()
    await world.settle(world.client[method]())
    expect([statesOf(waiters), world.streams.open]).toEqual([times(3, () => 'CLOSED'), 0])
    expect(await world.keys()).toHaveLength(1)
  })

  test('keep their order when the leader changes', async () => {
    const { world, waiters, expectTurns } = await queued({ nodes: 3 })
    await world.cluster.kill('leader')
    await world.pass(5_000)
    await expectTurns(waiters)
  })

  test('list the queue once after a compaction, and notice a deletion that it hides', async () => {
    const { world, waiters, expectTurns } = await queued()
    const { openStream } = world
    const lost = Promise.withResolvers()
    world.streams.gate = lost.promise
    world.openStream = () => Promise.reject(new TransportError('not-sent', 'refused'))
    await world.other.delete((await world.keys())[2].key)
    await world.other.put('unrelated', '')
    await world.other.compact((await world.other.put('unrelated', 'again')).revision)
    lost.reject(new TransportError('broken', 'reset'))
    await world.pass(100)
    Object.assign(world, { openStream }).streams.gate = Promise.resolve()
    await world.pass(2_000)
    expect([waiters[1].state, world.sizesOf('kv').length]).toEqual(['LEASE_NOT_FOUND', 2])
    await expectTurns(waiters.toSpliced(1, 1))
  })

  test('are joined by a waiter whose key the view has not seen yet', async () => {
    const { world, waiters, join, expectTurns } = await queued()
    const caughtUp = Promise.withResolvers()
    world.streams.gate = caughtUp.promise
    const late = await join()
    caughtUp.resolve()
    await expectTurns([...waiters, late])
  })

  test('are joined by a waiter whose key the view has already seen disappear', async () => {
    const { world, waiters, join, expectTurns } = await queued()
    const counted = delayNextCount(world)
    const late = await join()
    await world.other.delete((await world.keys()).at(-1).key)
    await world.pass(100)
    counted.resolve()
    await world.pass(200)
    expect(late.state).toBe('LEASE_NOT_FOUND')
    await expectTurns(waiters)
  })

  test('are joined by a waiter that does not trust an old view with a turn for its deleted key', async () => {
    const { world, held, join } = await queued()
    const counted = delayNextCount(world)
    const late = await join()
    const next = await join()
    for (const { key } of (await world.keys()).slice(1, 4)) await world.other.delete(key)
    await held.release()
    await world.pass(100)
    const caughtUp = Promise.withResolvers()
    world.streams.gate = caughtUp.promise
    await world.other.delete((await world.keys())[0].key)
    counted.resolve()
    await world.pass(200)
    caughtUp.resolve()
    await world.pass(200)
    expect(statesOf([late, next])).toEqual(['LEASE_NOT_FOUND', 'holding'])
  })

  test('all fail if the watch is denied, and a later waiter opens another', async () => {
    const { world, waiters, join, expectTurns } = await queued()
    const { openStream } = world
    world.openStream = async (request) => {
      const response = await problemResponse('PERMISSION_DENIED', 403, { retryable: false })(request)
      return { ...response, body: ReadableStream.from([response.body]), close() {} }
    }
    const lost = Promise.withResolvers()
    world.streams.gate = lost.promise
    await world.other.put('q/report', '')
    await world.pass(100)
    lost.reject(new TransportError('broken', 'reset'))
    await world.pass(2_000)
    expect(statesOf(waiters)).toEqual(times(3, () => 'PERMISSION_DENIED'))
    Object.assign(world, { openStream }).streams.gate = Promise.resolve()
    await expectTurns([await join()])
  })

  test('each report a failing watch, and give up their positions if it lasts', async () => {
    const problems = times(4, () => [])
    const optionsOf = (nth) => ({ onProblem: (problem) => problems[nth].push(problem.cause.code) })
    const { world, join } = await queued({ optionsOf })
    const lost = Promise.withResolvers()
    world.streams.gate = lost.promise
    world.openStream = silence
    await world.other.put('q/report', '')
    await world.pass(100)
    lost.reject(new TransportError('broken', 'reset'))
    await world.pass(10_000)
    await join(optionsOf(3))
    expect(problems).toEqual(times(4, () => ['CONNECTION_LOST']))
    await world.pass(30_000)
    expect((await world.keys()).map(({ keyText }) => keyText)).toEqual([expect.any(String), 'q/report'])
  })
})

test('queues with other names or numbers of permits have their own views', async () => {
  const world = await open()
  await Promise.all(['a', 'a', 'b'].map((name) => world.other.semaphore(name, 2).acquire()))
  const first = await world.other.semaphore('b', 2).acquire()
  const waiters = []
  for (const [name, permits] of [
    ['a', 2],
    ['b', 2],
    ['a', 3],
  ]) {
    waiters.push(observed(world.client.semaphore(name, permits).acquire()))
    await world.pass(100)
  }
  await first.release()
  await world.pass(100)
  expect([statesOf(waiters), world.streams.opened]).toEqual([['waiting', 'holding', 'waiting'], 3])
})

test.each([1, 2, 3])('the readers and writers of three clients exclude each other (pattern %i)', async (pattern) => {
  const world = await open(3)
  const clients = [world.client, world.other, world.cluster.client()]
  const inside = new Set()
  const job = async (nth) => {
    const kind = (nth * nth + pattern) % (pattern + 2) < 2 ? 'write' : 'read'
    const client = clients[nth % 3]
    const own = { kind }
    await using _hold = await client.readWriteLock('q')[kind]({ ...QUIET, ttlMs: nth % 2 === 0 ? 15_000 : 60_000 })
    expect([...inside].filter((other) => kind === 'write' || other.kind === 'write')).toEqual([])
    inside.add(own)
    if (nth === 10 * pattern) await world.cluster.kill('leader')
    await client.get('work')
    inside.delete(own)
  }
  await world.settle(Promise.all(times(60, job)))
})
