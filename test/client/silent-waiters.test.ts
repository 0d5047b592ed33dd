// A waiter with a long TTL delays the others by at most 15 seconds after it has died, and is served if it returns.
import { describe, expect, onTestFinished, test } from 'vitest'
import { testCluster } from '../../src/testing/index.ts'

const LONG = { ttlMs: 600_000, onProblem: () => {} }

const QUEUES = {
  lock: (client, options) => client.lock('q', options),
  election: async (client, options) => {
    const leadership = await client.election('q').campaign('', options)
    return { token: leadership.token, signal: leadership.signal, release: () => leadership.resign() }
  },
  semaphore: (client, options) => client.semaphore('q', 1).acquire(options),
  'read-write lock': (client, options) => client.readWriteLock('q').write(options),
}

describe.each(Object.entries(QUEUES))('%s', (_, acquire) => {
  async function open(seed = 1) {
    const cluster = await testCluster({ seed, realTime: false })
    onTestFinished(() => cluster.close())
    const pass = async (seconds) => {
      for (let second = 0; second < seconds; second++) await cluster.advance('1s')
    }
    const join = async (options = LONG) => {
      const waiter = { client: cluster.client(), held: undefined }
      void acquire(waiter.client, options).then((held) => (waiter.held = held))
      await cluster.advance(100)
      return waiter
    }
    return { cluster, pass, join, first: await join() }
  }

  test.each([0, 10, 60])(
    'dead waiters delay the next one by 15 s in all, with a release after %i s',
    async (seconds) => {
      const { cluster, pass, join, first } = await open()
      const dead = [await join(), await join(), await join(), await join()]
      const live = await join({})
      for (const { client } of dead) await cluster.isolate(client)
      await pass(seconds)
      await first.held.release()
      await pass(Math.max(2, 17 - seconds))
      expect(live.held).toBeDefined()
    },
  )

  test('a waiter that was passed over waits for the holder when it returns, and is served next', async () => {
    const { cluster, pass, join, first } = await open()
    const [paused, live] = [await join(), await join()]
    await cluster.isolate(paused.client)
    await first.held.release()
    await pass(17)
    await cluster.heal()
    await pass(10)
    expect([live.held?.signal.aborted, paused.held]).toEqual([false, undefined])
    await live.held.release()
    await pass(1)
    expect(paused.held.signal.aborted).toBe(false)
    if ('token' in live.held) expect(paused.held.token).toBeGreaterThan(live.held.token)
  })

  test('a waiter keeps its position if it returns before its turn, and the lock if it is silent later', async () => {
    const { cluster, pass, join, first } = await open()
    const [paused, live] = [await join(), await join()]
    await cluster.isolate(paused.client)
    await pass(30)
    await cluster.heal()
    await pass(10)
    await first.held.release()
    await pass(1)
    await cluster.isolate(paused.client)
    await pass(30)
    expect([paused.held?.signal.aborted, live.held]).toEqual([false, undefined])
  })

  test.each([1, 2, 3, 4])('an outage does not count as silence (seed %i)', async (seed) => {
    const { cluster, pass, join, first } = await open(seed)
    const [next, last] = [await join(), await join()]
    await cluster.isolate(next.client)
    await first.held.release()
    for (const name of ['n1', 'n2']) await cluster.kill(name)
    await pass(40)
    for (const name of ['n1', 'n2']) await cluster.restart(name)
    await pass(3)
    await cluster.heal()
    await pass(10)
    expect([next.held?.signal.aborted, last.held]).toEqual([false, undefined])
  })

  test('a claim whose response is lost still succeeds, after hours of skipped time', async () => {
    const { cluster, pass, join, first } = await open()
    const [next, last] = [await join(), await join()]
    await cluster.advance('3h')
    await cluster.isolate(next.client)
    await first.held.release()
    cluster.loseNextAnswer('token' in first.held ? 'lock' : 'write')
    await cluster.heal()
    await pass(20)
    expect([next.held?.signal.aborted, last.held]).toEqual([false, undefined])
  })
})
