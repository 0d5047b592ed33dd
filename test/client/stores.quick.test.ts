// Tests `client.store`, `client.shards` and `client.stores` against scripted nodes.
import { describe, expect, onTestFinished, test } from 'vitest'
import { Client, TransportError, type ClientOptions } from '../../src/client/index.ts'
import { withPortOffset } from '../../src/client/connection/endpoint-address.ts'
import { FakeTransport, healthyNode, problemResponse, type FakeEndpoint } from '../support/fake-transport.ts'

const MAIN = 'http://n1:7700'
const at = (name: string, offset: number, phase = 'running') => ({ name, id: 'a', phase, offset, port: 7700 + offset })
const EVENTS = { name: 'events', shards: [at('events.0', 100), at('events.1', 200), at('events.2', 300)] }

const json =
  (body: () => object): FakeEndpoint =>
  () => ({ status: 200, headers: { 'content-type': 'application/json' }, body: Buffer.from(JSON.stringify(body())) })

function open(main: FakeEndpoint, options: Partial<ClientOptions> = {}) {
  const node = healthyNode('orders.n1', { leader: 'orders.n1', term: 1 })
  const transport = new FakeTransport({ [MAIN]: main, 'http://n1:7800': node, 'http://n1:7900': node })
  const client = new Client({ endpoints: MAIN, followAdvertised: false, ...options }, { transport })
  onTestFinished(() => client.close())
  return { client, transport }
}

describe('client.store', () => {
  test("inherits the parent's settings, but never its token", async () => {
    const { client, transport } = open(
      json(() => at('orders', 100)),
      { token: 'of-main', timeoutMs: 1_000 },
    )
    await (await client.store('orders')).get('a')
    expect(transport.requests.at(-1)).toMatchObject({
      endpoint: 'http://n1:7800',
      path: expect.stringMatching(/timeout=\d{3}ms/),
    })
    expect(transport.requests.at(-1)!.headers['authorization']).toBeUndefined()
    await (await client.store('orders', { token: 'of-orders' })).get('a')
    expect(transport.requests.at(-1)!.headers['authorization']).toBe('Bearer of-orders')
  })

  test.each([
    ['n1:7700', ['https://n1:7800']],
    ['n1:7700,http://n2:7700', ['https://n1:7800', 'http://n2:7800']],
  ])('uses HTTPS for %s if its options add tls', async (endpoints, expected) => {
    const { client } = open(
      json(() => at('orders', 100)),
      { endpoints },
    )
    expect((await client.store('orders', { tls: {} })).endpoints).toEqual(expected)
  })

  test('waits while the store is bootstrapping, until the timeout', async () => {
    let polls = 0
    const { client } = open(json(() => at('orders', 100, ++polls === 3 ? 'running' : 'bootstrapping')))
    expect((await client.store('orders')).endpoints).toEqual(['http://n1:7800'])
    expect(polls).toBe(3)
    await expect(client.store('orders', { timeoutMs: 50 })).rejects.toMatchObject({
      code: 'NOT_READY',
      message: expect.stringContaining('still bootstrapping'),
    })
  })

  test('is closed with its parent, but does not close the parent or their transport', async () => {
    const { client, transport } = open(json(() => at('orders', 100)))
    await (await client.store('orders')).close()
    expect(transport.isClosed).toBe(false)
    const orders = await client.store('orders')
    await client.close()
    await expect(orders.get('a')).rejects.toMatchObject({ code: 'CLOSED' })
    await expect(client.store('orders')).rejects.toMatchObject({ code: 'CLOSED' })
  })

  test('explains a sharded store, an invalid name and a node without a catalog', async () => {
    const { client } = open(json(() => EVENTS))
    await expect(client.store('events')).rejects.toThrow("is sharded; use client.shards('events')")
    await expect(client.store('../kv/a')).rejects.toThrow('is not a store name')
    await expect(open(problemResponse('NOT_FOUND', 404, {})).client.store('a')).rejects.toThrow('no catalog of stores')
  })

  test.each([
    ['https://db.example.com', 'https://db.example.com:543'],
    ['http://[::1]:7700/gateway', 'http://[::1]:7800/gateway'],
  ])('adds the offset to the port of %s', (url, expected) => expect(withPortOffset(url, 100)).toBe(expected))
})

describe('client.shards', () => {
  test('selects the shard by the CRC-32 of the UTF-8 bytes', async () => {
    const events = await open(json(() => EVENTS)).client.shards('events')
    // The checksums are those of Python's zlib.crc32.
    expect(events.indexOf('123456789')).toBe(0xcbf43926 % 3)
    expect(events.indexOf('é')).toBe(0x0e048d3e % 3)
    expect(events.indexOf(Buffer.from('a'))).toBe(0xe8b7be43 % 3)
    expect(events.for('123456789').endpoints).toEqual(['http://n1:8000'])
    expect(() => events.for(7 as never)).toThrow('a shard key must be a string')
    await events.close()
    await expect(events.all[0]!.get('a')).rejects.toMatchObject({ code: 'CLOSED' })
  })

  test('explains a store that is not sharded', async () => {
    const { client } = open(json(() => at('orders', 100)))
    await expect(client.shards('orders')).rejects.toThrow("is not sharded; use client.store('orders')")
  })
})

test('stores.create is not retried after a lost response, because the token is returned only once', async () => {
  const { client, transport } = open(() => {
    throw new TransportError('broken', 'the connection was reset')
  })
  await expect(client.stores.create('orders')).rejects.toMatchObject({ outcome: 'unknown' })
  expect(transport.requests).toHaveLength(1)
})
