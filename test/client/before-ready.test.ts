// Watches, mirrors and settings report nothing before they know it, and the client's own calls wait for new watches.
/* oxlint-disable unicorn/no-thenable -- transactions have a member of that name */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { beforeEach, describe, expect, it } from 'vitest'
import { op, when } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'
import { slowWorld } from './slow-world.ts'

const PUT = op.put('k', 'x')
const first = async (iterable) => (await iterable[Symbol.asyncIterator]().next()).value

const READS = {
  get: (client) => client.get('k'),
  getJson: (client) => client.getJson('k'),
  getMany: (client) => client.getMany(['other', 'k']),
  'counter.value': (client) => client.counter('k').value(),
  list: (client) => first(client.list('k')),
  scan: (client) => client.scan({ prefix: 'k' })[Symbol.asyncIterator]().next(),
  page: (client) => client.page(),
  count: (client) => client.count('k'),
  history: (client) => first(client.history('k')),
  'tx.get': (client) => client.transaction((tx) => tx.get('k')),
  when: (client) => client.txn().if(when('k').exists).commit(),
}
const WRITES = {
  put: (client) => client.put('k', '2'),
  delete: (client) => client.delete('k'),
  add: (client) => client.add('k'),
  deleteRange: (client) => client.deleteRange({ from: 'a' }),
  txn: (client) => client.txn().then(client.txn().then(PUT).nested()).commit(),
  txnDocument: (client) => client.txnDocument({ then: [{ delete: { key: 'k' } }] }),
  transaction: (client) => client.transaction((tx) => tx.put('k', '2')),
  revert: (client, { revision }) => client.revert({ prefix: 'k' }, { to: revision - 1 }),
  revokeLease: async (client, { lease }) => client.revokeLease(lease),
  'settings.set': (_, { settings }) => settings.set({ k: 2 }),
}

/** From now on, a watch reaches the node only after `delayMs`. */
async function slowWatches(delayMs, options = {}) {
  const world = await slowWorld()
  const client = world.client(options)
  const settings = await world.settle(client.settings('', { k: 0 }, { ignoreUnknownKeys: true }))
  await world.settle(client.put('k', '0'))
  const { revision } = await world.settle(client.put('k', '1'))
  const { id: lease } = await world.settle(client.lease({ ttlMs: 60_000 }))
  world.delayMs = ({ path }) => (path.startsWith('/v1/watch') ? delayMs : 0)
  return { world, client, given: { settings, revision, lease } }
}

describe('a watch that has not started', () => {
  it.each([true, false])('delays every call on its keys, with sessions: %s', async (sessions) => {
    for (const [name, call] of Object.entries({ ...READS, ...WRITES })) {
      const { world, client, given } = await slowWatches(500, { sessions })
      let hasStarted = false
      void client.watch({ key: 'k' }).ready.then(() => (hasStarted = true))
      const before = world.sent.length
      const result = call(client, given)
      await world.pass(400)
      expect(
        world.sent.slice(before).filter(({ path }) => !path.startsWith('/v1/watch')),
        name,
      ).toEqual([])
      await world.settle(result)
      expect(hasStarted, name).toBe(true)
    }
  })

  it.each([{ key: 'k' }, { prefix: 'k' }, {}])('%o delivers the writes that follow, in order', async (scope) => {
    const { world, client } = await slowWatches(500)
    const watcher = client.watch(scope)
    const both = client.txn().then(op.put('k', '2'), op.put('a', '2'))
    await world.settle(Promise.all([both.commit(), client.put('a', '3')]))
    expect((await world.settle(watcher.next())).value.entry.text()).toBe('2')
    expect((await world.settle(client.get('a'))).text()).toBe('3')
  })

  it('does not delay other keys, stale or past reads, or calls beside a watch from a revision', async () => {
    const { world, client, given } = await slowWatches(1_000)
    client.watch({ key: 'k' })
    client.watch({ key: 'l', revision: given.revision })
    const startedMs = world.clock.now()
    const reads = [{ consistency: 'stale' }, { maxStaleMs: 60_000 }, { revision: given.revision }]
    const calls = reads.flatMap((options) => [client.get('k', options), client.count('k', options)])
    await world.settle(Promise.all([...calls, client.put('l', ''), client.get('l'), client.count('l')]))
    expect(world.clock.now() - startedMs).toBeLessThan(1_000)
  })

  it('makes a call fail at its timeout or abort, and no longer delays it once closed', async () => {
    const { world, client } = await slowWatches(1_000)
    const watcher = client.watch({ key: 'k' })
    const stop = new AbortController()
    const calls = [{ timeoutMs: 200 }, { signal: stop.signal }].flatMap((options) => [
      client.get('k', options),
      client.put('k', '2', options),
    ])
    stop.abort()
    const timedOut = {
      code: 'TIMEOUT',
      outcome: 'not-applied',
      retryable: true,
      message: expect.stringContaining('watch'),
    }
    const aborted = { code: 'ABORTED', outcome: 'not-applied' }
    const outcomes = await world.settle(Promise.allSettled(calls))
    expect(outcomes.map(({ reason }) => reason)).toMatchObject([timedOut, timedOut, aborted, aborted])
    const reading = client.get('k', { timeoutMs: 200 })
    watcher.close()
    expect((await world.settle(reading)).text()).toBe('1')
  })
})

describe('in a cluster', () => {
  let cluster
  let client
  beforeEach(async () => {
    cluster = await testCluster({ nodes: 1, realTime: false, seed: 1 })
    client = cluster.client()
    return () => cluster.close()
  })

  it('a mirror cannot be read before it has loaded', async () => {
    const reads = [
      (m) => m.get('k'),
      (m) => m.has('k'),
      (m) => m.size,
      (m) => [...m],
      (m) => [...m.keys()],
      (m) => [...m.values()],
    ]
    const [mirror, closed] = [client.mirror('k'), client.mirror('k')]
    mirror.onChange(() => {})
    const closing = closed.close()
    for (const read of reads) {
      expect(() => read(mirror)).toThrow(expect.objectContaining({ code: 'NOT_READY', retryable: true }))
      expect(() => read(closed)).toThrow(expect.objectContaining({ code: 'NOT_READY', retryable: false }))
    }
    await Promise.all([mirror.ready, closing])
    await mirror.close()
    expect(reads.map((read) => read(mirror))).toEqual([undefined, false, 0, [], [], []])
  })

  it('settings cannot be changed before they have loaded', async () => {
    await client.put('s/hosts', '["a"]')
    await cluster.isolate(client)
    const options = { fallbackToDefaults: true, timeoutMs: 100, onProblem: () => {} }
    const [settings] = await Promise.all([client.settings('s/', { hosts: ['default'] }, options), cluster.advance(200)])
    const add = () => settings.set({ hosts: [...settings.values.hosts, 'b'] })
    await expect(add()).rejects.toMatchObject({ code: 'NOT_READY', outcome: 'not-applied', retryable: true })
    await cluster.heal()
    await cluster.advance('5s')
    await add()
    expect(await client.getJson('s/hosts')).toEqual(['a', 'b'])
  })

  describe("a watch's ready", () => {
    it.each([{}, { initial: true }, { revision: 1 }])(
      'precedes a write that the watch delivers: %o',
      async (options) => {
        await using watcher = client.watch({ key: 'k', ...options })
        await watcher.ready
        const { revision } = await client.put('k', 'x')
        for await (const event of watcher) if (event.kind === 'put') return expect(event.revision).toBe(revision)
      },
    )

    it('rejects with the reason, but is never an unhandled rejection', async () => {
      await client.put('k', '1')
      await client.compact((await client.put('k', '2')).revision)
      const [compacted, closed] = [client.watch({ key: 'k', revision: 1 }), client.watch({ key: 'k' })]
      closed.close()
      await cluster.settled()
      await nextTurn()
      await expect(compacted.ready).rejects.toMatchObject({ code: 'COMPACTED' })
      await expect(closed.ready).rejects.toMatchObject({ code: 'ABORTED' })
    })
  })

  it('a mirror marks the last change of each listing and transaction', async () => {
    const put = (...keys) =>
      client
        .txn()
        .then(...keys.map((key) => op.put(`m/${key}`, 'x')), PUT)
        .commit()
    await put('b', 'a')
    await using mirror = client.mirror({ prefix: 'm/', keysOnly: true })
    const seen = []
    mirror.onChange(({ keyText, isComplete }) =>
      seen.push(isComplete ? [keyText, mirror.size, mirror.revision] : keyText),
    )
    await mirror.ready
    const { revision } = await put('c', 'd')
    await client.delete('m/a')
    await cluster.settled()
    expect(seen).toEqual(['m/a', ['m/b', 2, revision - 1], 'm/c', ['m/d', 4, revision], ['m/a', 3, revision + 1]])
    expect([...mirror.keys()]).toEqual(['m/b', 'm/c', 'm/d'])
    expect([...mirror.values()].map((entry) => entry.value.length)).toEqual([0, 0, 0])
  })
})
