// Tests each client limit: reaching it, exceeding it and recovering. Queued calls must not delay lock keep-alives.
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { Client, TransportError, type ClientError, type TransportRequest } from '../../src/client/index.ts'
import { Prng } from '../../src/lib/prng.ts'
import { readsOf } from '../support/batch-responses.ts'
import { FakeTransport, healthyNode, neverResponds, type FakeEndpoint } from '../support/fake-transport.ts'
import { VirtualClock } from '../support/virtual-clock.ts'
import { ModelCluster } from './model-cluster.ts'
import { SEED } from '../support/seed.ts'

const A = 'http://a:1'
const healthy = healthyNode('a', { leader: 'a', term: 1 })
const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'answered',
    (error: unknown) => (error as ClientError).code,
  )

const neverBegins = ({ cancellation }: TransportRequest): Promise<never> =>
  new Promise((_resolve, reject) => {
    cancellation.onCancel = () => reject(new TransportError('broken', 'given up'))
  })

const openWatches = ({ node }: ModelCluster): number => node.watches.filter(({ isCancelled }) => !isCancelled).length

/** Holds requests until the test releases their responses, in order. */
function holding() {
  const waiting: (() => void)[] = []
  const node: FakeEndpoint = async (request) => {
    await new Promise<void>((resolve) => waiting.push(resolve))
    return healthy(request)
  }
  const clock = new VirtualClock()
  const transport = new FakeTransport({ [A]: node })
  const answer = async (): Promise<void> => {
    waiting.shift()!()
    await clock.drain()
  }
  return { clock, transport, waiting, answer }
}

describe('calls beyond inflightMax', () => {
  test('wait, and start in order as other calls finish', async () => {
    const { clock, transport, answer } = holding()
    const client = new Client(
      { endpoints: A, sessions: false, inflightMax: 2, waitingMax: 1_000 },
      { transport, clock },
    )
    const done: string[] = []
    const calls = ['a', 'b', 'c', 'd', 'e'].map((key) => client.put(key, 'v').then(() => done.push(key)))
    await clock.drain()
    expect(transport.requests).toHaveLength(2)
    for (const sent of [3, 4, 5]) {
      await answer()
      expect(transport.requests).toHaveLength(sent)
    }
    await answer()
    await answer()
    await Promise.all(calls)
    expect(done).toEqual(['a', 'b', 'c', 'd', 'e'])
    // With capacity free again, two requests are sent immediately, as at the start.
    const more = [client.put('f', 'v'), client.put('g', 'v')]
    await clock.drain()
    expect(transport.requests).toHaveLength(7)
    await answer()
    await answer()
    await Promise.all(more)
  })

  test('fail unsent on timeout, abort or close', async () => {
    const clock = new VirtualClock()
    const transport = new FakeTransport({ [A]: neverResponds })
    const client = new Client(
      { endpoints: A, sessions: false, inflightMax: 1, waitingMax: 1_000, timeoutMs: 5_000 },
      { transport, clock },
    )
    const first = codeOf(client.get('first'))
    const controller = new AbortController()
    const late = client.put('late', 'v', { timeoutMs: 100 })
    const given = client.get('given up', { signal: controller.signal })
    const left = client.count({ timeoutMs: 4_000 })
    const facts = { outcome: 'not-applied', attempts: 0 }
    const told = [
      expect(late).rejects.toMatchObject({ ...facts, code: 'TIMEOUT', message: expect.stringMatching(/inflightMax/) }),
      expect(given).rejects.toMatchObject({ ...facts, code: 'ABORTED', cause: 'why' }),
      expect(left).rejects.toMatchObject({ ...facts, code: 'CLOSED' }),
    ]
    await clock.drain()
    clock.advance(100)
    await told[0]
    controller.abort('why')
    await told[1]
    await client.close()
    await told[2]
    expect(await first).toBe('CLOSED')
    expect(transport.requests).toHaveLength(1)
    expect(clock.timerCount).toBe(0)
  })

  test('keep their remaining time, and are batched like other calls', async () => {
    const { clock, transport, answer } = holding()
    const client = new Client({ endpoints: A, inflightMax: 3, waitingMax: 1_000 }, { transport, clock })
    const first = ['a', 'b', 'c'].map((key) => client.get(key))
    const then = [client.get('d')]
    await clock.drain()
    clock.advance(1)
    then.push(client.get('e'), client.get('f'))
    clock.advance(999)
    await answer()
    await Promise.all(first)
    expect(readsOf(transport.requests[1]!.body)).toHaveLength(3)
    const codes = then.map(codeOf)
    clock.advance(4_010)
    expect(await codes[0]).toBe('TIMEOUT')
    await answer()
    expect(await Promise.all(codes)).toEqual(['TIMEOUT', 'answered', 'answered'])
  })

  test('are rejected unsent while waitingMax calls are queued', async () => {
    const { clock, transport, answer } = holding()
    const options = { endpoints: A, sessions: false, inflightMax: 1, waitingMax: 2 }
    const client = new Client(options, { transport, clock })
    const calls = [client.get('1'), client.get('2'), client.get('3')]
    const refused = { code: 'OVERLOADED', outcome: 'not-applied', retryable: true, attempts: 0 }
    await expect(client.put('4', 'v')).rejects.toMatchObject(refused)
    await expect(client.put('4', 'v')).rejects.toThrow(/waitingMax/)
    await clock.drain()
    await answer()
    calls.push(client.get('5'))
    await expect(client.get('6')).rejects.toMatchObject(refused)
    for (let left = 0; left < 3; left++) await answer()
    await Promise.all(calls)
  })

  test('are rejected immediately if only inflightMax is set, until a call finishes', async () => {
    const { clock, transport, answer } = holding()
    const client = new Client({ endpoints: A, inflightMax: 1 }, { transport, clock })
    for (let time = 0; time < 2; time++) {
      const first = client.get('a')
      await expect(client.get('b')).rejects.toMatchObject({ code: 'OVERLOADED', outcome: 'not-applied', attempts: 0 })
      await clock.drain()
      await answer()
      await first
    }
  })

  test('fail validation when they start, without blocking other calls', async () => {
    const { clock, transport, answer } = holding()
    const client = new Client({ endpoints: A, inflightMax: 1, waitingMax: 1_000 }, { transport, clock })
    const calls = [client.get('1'), client.get(''), client.get('2')].map(codeOf)
    await clock.drain()
    await answer()
    await answer()
    expect(await Promise.all(calls)).toEqual(['answered', 'KEY_REQUIRED', 'answered'])
  })

  test('of all kinds complete, without exceeding the limit', async () => {
    await using cluster = await ModelCluster.start()
    const seed = `limits ${SEED}`
    const prng = new Prng(seed)
    await using client = cluster.client({ inflightMax: 5, waitingMax: 1_000, timeoutMs: 60_000 }, { seed })
    let begun = 0
    const calls = Array.from({ length: 500 }, async (_, at) => {
      if (prng.below(4) === 0) return client.count()
      if (prng.below(2) === 0) return client.get(`k${at}`)
      begun++
      return client.add('n', 1)
    })
    await expect(Promise.all(calls), seed).resolves.toHaveLength(500)
    expect((await client.get('n'))!.text(), seed).toBe(String(begun))
    const sizes = cluster.requests
      .filter(({ path }) => path.startsWith('/v1/batch'))
      .map(({ body }) => readsOf(body).length)
    expect(Math.max(...sizes), seed).toBeLessThanOrEqual(5)
  })
})

describe('watches, leases and locks', () => {
  let cluster: ModelCluster
  let client: Client
  beforeEach(async () => {
    cluster = await ModelCluster.start()
    client = cluster.client({ endpoints: cluster.endpoints.slice(0, 1) })
  })
  afterEach(async () => {
    await client.close()
    await cluster[Symbol.asyncDispose]()
  })

  test('a client can have 300 on one endpoint, and each sees the change', async () => {
    const watchers = Array.from({ length: 300 }, () => client.watch({ key: 'flag', timeoutMs: 60_000 }))
    await expect.poll(() => openWatches(cluster)).toBe(300)
    const heard = Promise.all(watchers.map((watcher) => watcher.next()))
    await client.put('flag', 'on')
    expect((await heard).every(({ value }) => value?.kind === 'put')).toBe(true)
  })

  test('lock waits use neither the call connections nor inflightMax', async () => {
    await using busy = cluster.client({ endpoints: cluster.endpoints.slice(0, 1), inflightMax: 1, waitingMax: 1_000 })
    const held = await busy.lock('deploy')
    const waiting = Array.from({ length: 80 }, () => busy.lock('deploy').then((lock) => lock.release()))
    await expect.poll(async () => (await cluster.node.lock('deploy')).queue.length).toBe(80)
    await busy.put('k', 'v')
    await held.release()
    await Promise.all(waiting)
    expect(await cluster.node.lock('deploy')).toMatchObject({ holder: undefined, queue: [] })
  })
})

test('the 1,001st watch, lease or lock is rejected without a request, until one is closed', async () => {
  const transport = new FakeTransport({ [A]: healthy })
  const silent = { send: transport.send.bind(transport), close: async () => {}, stream: neverBegins }
  await using client = new Client({ endpoints: A }, { transport: silent, clock: new VirtualClock() })
  const watchers = Array.from({ length: 1_000 }, () => client.watch({ key: 'flag' }))
  for (let time = 0; time < 2; time++) {
    const limit = /has reached its limit of 1000 watches, leases and locks/
    expect(() => client.watch({ key: 'flag' })).toThrow(limit)
    await expect(client.lease({ ttlMs: 5_000 })).rejects.toThrow(limit)
    await expect(client.lock('deploy')).rejects.toThrow(limit)
    expect(transport.requests).toEqual([])
    await watchers.pop()!.return()
    watchers.push(client.watch({ key: 'flag' }))
  }
})

test('a lease is kept alive while all call connections are busy', async () => {
  const paths: string[] = []
  const server = createServer((request) => void paths.push(request.url!.split('?')[0]!))
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve))
  const endpoints = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  await using client = new Client({ endpoints, timeoutMs: 30_000, inflightMax: 200, waitingMax: 1_000 })
  const calls = Array.from({ length: 300 }, () => codeOf(client.count()))
  await expect.poll(() => paths.length).toBe(64)
  const keeping = codeOf(client.keepLeaseAlive('1234567890abcdef'))
  await expect.poll(() => paths.at(-1)).toBe('/v1/batch')
  await client.close()
  expect(await keeping).toBe('CLOSED')
  expect(new Set(await Promise.all(calls))).toEqual(new Set(['CLOSED']))
  server.closeAllConnections()
  server.close()
})
