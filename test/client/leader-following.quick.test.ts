// Tests endpoint selection: the leader if known, otherwise any node, and a failed node only as a last resort.
import { beforeEach, describe, expect, test } from 'vitest'
import { Client, type ClientOptions } from '../../src/client/index.ts'
import { Prng } from '../../src/lib/prng.ts'
import { readsOf } from '../support/batch-responses.ts'
import { FakeTransport, healthyNode, type FakeEndpoint } from '../support/fake-transport.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

const URLS = ['http://a:1', 'http://b:1', 'http://c:1']
const url = (name: string): string => `http://${name}:1`

let cluster: { leader: string | undefined; term: number }
let clock: VirtualClock
let nodes: Record<string, FakeEndpoint>
let transport: FakeTransport

beforeEach(() => {
  cluster = { leader: 'b', term: 5 }
  clock = new VirtualClock()
  nodes = Object.fromEntries(['a', 'b', 'c'].map((name) => [url(name), healthyNode(name, cluster)]))
})

function connect(options: Partial<ClientOptions> = {}, seed: string | number = 1): Client {
  transport = new FakeTransport(nodes)
  return new Client({ sessions: false, endpoints: URLS, ...options }, { transport, clock, prng: new Prng(seed) })
}

const asked = (): string[] => transport.requests.map(({ endpoint }) => endpoint)

describe('the leader', () => {
  test('is found within four calls and one per further endpoint, and then receives all requests', async () => {
    for (let seed = 0; seed < 20; seed++) {
      const client = connect({}, seed)
      for (let call = 0; call < 6; call++) await client.get('k')
      transport.requests.length = 0
      await client.put('k', 'v')
      await client.get('k')
      await client.delete('k').catch(() => undefined)
      expect(asked()).toEqual([url('b'), url('b'), url('b')])
    }
  })

  test('is followed when it changes', async () => {
    const client = connect()
    for (let call = 0; call < 4; call++) await client.get('k')
    Object.assign(cluster, { leader: 'c', term: 6 })
    // One more request goes to the old leader, whose response names the new one.
    for (let call = 0; call < 3; call++) await client.put('k', 'v')
    expect(asked().slice(-2)).toEqual([url('c'), url('c')])
  })

  test('is not taken from a node with an older term', async () => {
    const client = connect({ readFrom: 'any' })
    nodes[url('a')] = healthyNode('a', { leader: 'a', term: 4 })
    transport = new FakeTransport(nodes)
    const patient = new Client(
      { sessions: false, endpoints: URLS, readFrom: 'any' },
      { transport, clock, prng: new Prng(2) },
    )
    for (let call = 0; call < 30; call++) await patient.get('k')
    transport.requests.length = 0
    for (let call = 0; call < 5; call++) await patient.put('k', 'v')
    expect(new Set(asked())).toEqual(new Set([url('b')]))
    await client.close()
  })

  test('is no longer preferred once it reports no leader', async () => {
    const client = connect()
    for (let call = 0; call < 4; call++) await client.get('k')
    Object.assign(cluster, { leader: undefined })
    await client.get('k')
    transport.requests.length = 0
    for (let call = 0; call < 30; call++) await client.get('k')
    expect(new Set(asked()).size).toBe(3)
  })

  test('is followed in a re-created cluster with lower terms', async () => {
    const client = connect()
    for (let call = 0; call < 4; call++) await client.get('k')
    Object.assign(cluster, { leader: 'a', term: 1 })
    for (let call = 0; call < 8; call++) await client.put('k', 'v')
    expect(asked().at(-1)).toBe(url('a'))
  })

  test('is followed in a restored cluster that had no leader at first', async () => {
    let id = '0000000000000001'
    for (const [at, node] of Object.entries(nodes))
      nodes[at] = async (request) => {
        const response = await node(request)
        return { ...response, headers: { ...response.headers, 'quorate-store': `main ${id}` } }
      }
    const client = connect()
    await client.get('k')
    Object.assign(cluster, { leader: undefined, term: 6 })
    await client.get('k')
    id = '0000000000000002'
    Object.assign(cluster, { leader: 'a', term: 1 })
    const told: unknown[] = []
    client.on('leader', ({ name }) => told.push(name))
    await client.get('k')
    expect(told).toEqual(['a'])
  })

  test('is avoided for a while if it refuses connections, then retried', async () => {
    const client = connect()
    for (let call = 0; call < 4; call++) await client.get('k')
    const leader = nodes[url('b')]!
    nodes[url('b')] = () => Promise.reject(new Error('unused'))
    const gone = new FakeTransport(Object.fromEntries(Object.entries(nodes).filter(([at]) => at !== url('b'))))
    const send = transport.send.bind(transport)
    let isDead = true
    transport.send = (request) => (isDead ? gone.send(request) : send(request))
    for (let call = 0; call < 10; call++) await client.put('k', 'v')
    expect(gone.requests.filter(({ endpoint }) => endpoint === url('b'))).toHaveLength(1)
    isDead = false
    nodes[url('b')] = leader
    clock.advance(10_000)
    // This call triggers a health check.
    await client.put('k', 'v')
    await clock.drain()
    transport.requests.length = 0
    await client.put('k', 'v')
    expect(asked()).toEqual([url('b')])
  })
})

describe('reads', () => {
  test('are spread over all nodes with readFrom any, unlike writes', async () => {
    const client = connect({ readFrom: 'any' })
    for (let call = 0; call < 60; call++) await client.get('k')
    for (const at of URLS) expect(asked().filter((endpoint) => endpoint === at).length).toBeGreaterThan(8)
    transport.requests.length = 0
    for (let call = 0; call < 5; call++) await client.put('k', 'v')
    expect(new Set(asked())).toEqual(new Set([url('b')]))
  })

  test('lastRevision is the highest revision in any response', async () => {
    const client = connect()
    expect(client.lastRevision).toBe(0)
    await client.put('k', 'v')
    expect(client.lastRevision).toBe(42)
    await client.get('k', { minRevision: client.lastRevision, consistency: 'stale' })
    expect(readsOf(transport.requests.at(-1)?.body)).toMatchObject([{ consistency: 'stale', minRevision: 42 }])
  })
})
