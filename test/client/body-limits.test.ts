// Tests that batches stay within 1 MiB, and that they are split for a proxy with a lower limit on request bodies.
import { describe, expect, onTestFinished, test } from 'vitest'
import { Client, TransportError, type ClientOptions, type Transport } from '../../src/client/index.ts'
import { SYSTEM_CLOCK } from '../../src/client/connection/transport.ts'
import { UndiciTransport } from '../../src/client/connection/undici-transport.ts'
import { ModelCluster } from './model-cluster.ts'

const MIB = 1_048_576

/** A transport that behaves like a proxy with a limit on request bodies. */
class LimitingProxy implements Transport {
  bytesMax: number
  readonly accepted: number[] = []
  rejections = 0
  /** Called after a node has responded. The response is lost if it returns true. */
  losesResponse = (): boolean => false
  readonly #real = new UndiciTransport()

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  async send(request) {
    const bytes = request.body?.length ?? 0
    if (bytes > this.bytesMax) {
      this.rejections++
      return { status: 413, headers: { 'content-type': 'text/html' }, body: Buffer.from('<h1>Too large</h1>') }
    }
    this.accepted.push(bytes)
    const response = await this.#real.send(request)
    if (this.losesResponse()) throw new TransportError('broken', 'the connection broke')
    return response
  }

  close() {
    return this.#real.close()
  }
}

async function behindProxy(bytesMax: number, options: Partial<ClientOptions> = {}, clock = SYSTEM_CLOCK) {
  const cluster = await ModelCluster.start()
  const proxy = new LimitingProxy(bytesMax)
  const client = new Client(
    { endpoints: cluster.endpoints, followAdvertised: false, timeoutMs: 60_000, ...options },
    { transport: proxy, clock },
  )
  onTestFinished(async () => {
    await client.close()
    await cluster[Symbol.asyncDispose]()
  })
  await client.put('first', 'opens the session')
  return { cluster, proxy, client }
}

const times = <T>(count: number, call: (at: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, at) => call(at)))

const keyOf = (at: number): string => String(at).padStart(100, 'k')
const piece = (at: number): string => `${at},`.padStart(100, '.')
const pieces = (count: number): string => Array.from({ length: count }, (_, at) => piece(at)).join('')

describe('a full batch has at most 1 MiB', () => {
  test('with the session numbers of its writes', async () => {
    const { proxy, client } = await behindProxy(MIB)
    await times(1_000, (at) => client.put(`items/${at}`, 'v'.repeat(1_200)))
    expect(proxy.rejections).toBe(0)
    expect(Math.max(...proxy.accepted)).toBeGreaterThan(0.95 * MIB)
  })

  test('with the options of its reads', async () => {
    const { proxy, client } = await behindProxy(MIB)
    await times(600, (at) => client.get(String(at).padStart(2_048, 'k'), { maxStaleMs: 60_000, minRevision: 1 }))
    expect(proxy.rejections).toBe(0)
    expect(Math.max(...proxy.accepted)).toBeGreaterThan(0.95 * MIB)
  })

  test('unless one command is larger', async () => {
    const { proxy, client } = await behindProxy(Infinity)
    await Promise.all([client.put('a', 'v'), client.put('b', Buffer.alloc(MIB + 1)), client.put('c', 'v')])
    expect(proxy.accepted.filter((bytes) => bytes > MIB)).toHaveLength(1)
  })
})

describe('a batch that a proxy rejects as too large', () => {
  test.each([200, 1_000, 16_384])('is applied in order and once, with a limit of %i bytes', async (bytesMax) => {
    const { proxy, client } = await behindProxy(bytesMax)
    let responses = 0
    proxy.losesResponse = () => ++responses % 4 === 0
    await times(200, (at) => client.append('log', piece(at)))
    expect((await client.get('log'))?.text()).toBe(pieces(200))
    expect(proxy.rejections).toBeLessThan(10)
  })

  test('is not applied again if an earlier attempt reached a node', async () => {
    const { proxy, client } = await behindProxy(Infinity)
    proxy.losesResponse = () => {
      proxy.losesResponse = () => false
      proxy.bytesMax = 1_000
      return true
    }
    await times(50, (at) => client.append('log', piece(at)))
    expect(proxy.rejections).toBeGreaterThan(0)
    expect((await client.get('log'))?.text()).toBe(pieces(50))
  })

  test('returns each read, even if the node omits some from a full response', async () => {
    const { proxy, client } = await behindProxy(Infinity)
    await times(40, (at) => client.put(keyOf(at), Buffer.alloc(300_000, at)))
    proxy.bytesMax = 2_000
    const entries = await times(40, (at) => client.get(keyOf(at)))
    expect(entries.map((entry) => entry?.value[0])).toEqual([...entries.keys()])
    expect(proxy.rejections).toBeGreaterThan(0)
  })

  test('fails only the write that is too large by itself', async () => {
    const { client } = await behindProxy(1_000)
    const results = await Promise.allSettled(['a', 'x'.repeat(5_000), 'b'].map((text) => client.append('log', text)))
    expect(results).toMatchObject([
      { status: 'fulfilled' },
      { reason: { code: 'VALUE_TOO_LARGE', outcome: 'not-applied', status: 413, retryable: false } },
      { status: 'fulfilled' },
    ])
    expect((await client.get('log'))?.text()).toBe('ab')
  })

  test('skips a write that is aborted before its part is sent', async () => {
    const { proxy, client } = await behindProxy(200)
    const controller = new AbortController()
    proxy.losesResponse = () => (controller.abort(), false)
    const signals = [undefined, controller.signal, undefined]
    const results = await Promise.allSettled(signals.map((signal, at) => client.append('log', piece(at), { signal })))
    expect(results[1]).toMatchObject({ reason: { code: 'ABORTED', outcome: 'not-applied' } })
    expect((await client.get('log'))?.text()).toBe(piece(0) + piece(2))
  })

  test('limits later batches for a minute', async () => {
    let skippedMs = 0
    const clock = { ...SYSTEM_CLOCK, now: () => SYSTEM_CLOCK.now() + skippedMs }
    const { proxy, client } = await behindProxy(2_000, {}, clock)
    const burst = () => times(50, (at) => client.put('key', piece(at)))
    await burst()
    const { rejections } = proxy
    await burst()
    expect(proxy.rejections).toBe(rejections)

    proxy.bytesMax = Infinity
    skippedMs = 60_000
    await client.put('key', 'replaces the first session')
    proxy.accepted.length = 0
    await burst()
    expect(proxy.accepted).toHaveLength(1)
  })
})

test.each([true, false])('a rejected single write names the remedy (sessions: %s)', async (sessions) => {
  const { proxy, client } = await behindProxy(1_000, { sessions })
  await expect(client.put('key', 'x'.repeat(5_000))).rejects.toMatchObject({
    code: 'VALUE_TOO_LARGE',
    outcome: 'not-applied',
    message: expect.stringMatching(/^put failed: a proxy rejected the request as too large.*client_max_body_size/),
  })
  expect(proxy.rejections).toBe(1)
})

test('a registration returns to its last value if the proxy rejects an update', async () => {
  const { client } = await behindProxy(4_096)
  const registration = client.keepRegistered('me', 'small', { ttlMs: 3_000 })
  await registration.ready
  await expect(registration.update('x'.repeat(10_000))).rejects.toMatchObject({ code: 'VALUE_TOO_LARGE' })
  await client.delete('me')
  await expect.poll(async () => (await client.get('me'))?.text()).toBe('small')
})
