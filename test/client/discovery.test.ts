// Tests that the client follows membership changes, and uses an advertised address only while the expected node
// responds there.
import { beforeEach, describe, expect, test } from 'vitest'
import { Client } from '../../src/client/index.ts'
import { Prng } from '../../src/lib/prng.ts'
import { FakeTransport, healthyNode, neverResponds } from '../support/fake-transport.ts'
import { countHeld } from '../support/memory.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

const MINUTE = 60_000
const url = (name) => `http://${name}:1`
const secure = (name) => `https://${name}:1`

let clock
let transport
/** The server at each origin. */
let network
/** The members as the leader sees them. */
let members
let state

beforeEach(() => {
  clock = new VirtualClock()
  network = {}
  transport = new FakeTransport(network)
  state = { leader: 'a', term: 5 }
  members = []
  for (const name of ['a', 'b', 'c']) join(name)
})

const json = (document, status = 200) => ({
  status,
  headers: { 'content-type': 'application/json' },
  body: Buffer.from(JSON.stringify(document)),
})

/** Responds like a node, including behind a gateway path. */
function node(name, { clusterId = 'one', basePath = '' } = {}) {
  const answer = healthyNode(name, state)
  return (request) => {
    const path = request.path.slice(basePath.length)
    if (!request.path.startsWith(basePath)) return json({}, 404)
    if (path === '/version') return json({ version: '0.2.0', node: 'v20.0.0', api: 1, name, clusterId, life: null })
    if (path !== '/v1/cluster') return answer({ ...request, path })
    return json({ clusterId, clusterVersion: 3, term: state.term, tolerance: 1, members: members.map(member) })
  }
}

const html = () => ({ status: 200, headers: { 'content-type': 'text/html' }, body: Buffer.from('<h1>hello</h1>') })

const oldRelease = (request) =>
  request.path === '/version' ? json({ version: '0.1.0', node: 'v20.0.0', api: 1 }) : node('d')(request)

const member = ({ name, url: address }) => ({
  name,
  id: '00',
  url: address,
  peer: `${name}:2`,
  kind: 'voter',
  role: name === state.leader ? 'leader' : 'follower',
})

/** Adds a member. `answer` overrides the server that responds at its address. */
function join(name, address = url(name), answer = node(name)) {
  members.push({ name, url: address })
  network[new URL(address).origin] = answer
}

function leave(name) {
  members = members.filter((other) => other.name !== name)
  delete network[url(name)]
}

function connect(options = {}) {
  const endpoints = ['a', 'b', 'c'].map(url)
  return new Client({ sessions: false, endpoints, ...options }, { transport, clock, prng: new Prng('discovery') })
}

/** Advances time in steps, delivering responses in between. */
async function pass(ms) {
  for (let left = ms; left > 0; left -= 100) {
    clock.advance(Math.min(100, left))
    await clock.drain()
  }
}

const asked = (origin) => transport.requests.filter(({ endpoint }) => endpoint === origin)

async function following(options = {}) {
  const client = connect(options)
  await client.put('k', 'v')
  await pass(1_000)
  return client
}

describe('replaced members', () => {
  test('are followed one by one, even by an idle client', async () => {
    const client = await following()
    for (const [gone, next] of ['ad', 'be', 'cf']) {
      join(next)
      await pass(MINUTE)
      if (state.leader === gone) Object.assign(state, { leader: next, term: state.term + 1 })
      leave(gone)
    }
    await client.put('k', 'v')
    await client.get('k')
    expect(client.endpoints).toEqual(['a', 'b', 'c', 'd', 'e', 'f'].map(url))
    expect(asked(url('d')).at(-1).path).toMatch(/^\/v1\/batch/)
  })

  test('are not followed from https to http', async () => {
    members = []
    for (const name of ['a', 'b', 'c']) join(name, secure(name))
    const client = await following({ endpoints: ['a', 'b', 'c'].map(secure) })
    join('d')
    join('e', secure('e'))
    await pass(MINUTE)
    expect(client.endpoints).toEqual(['a', 'b', 'c', 'e'].map(secure))
    expect(asked(url('d'))).toEqual([])
  })

  test('are discovered immediately when the leader is unknown', async () => {
    const client = await following()
    join('d')
    await pass(2_000)
    Object.assign(state, { leader: 'd', term: 6 })
    await client.put('k', 'v')
    await pass(100)
    transport.requests.length = 0
    await client.put('k', 'v')
    expect(transport.requests.map(({ endpoint }) => endpoint)).toEqual([url('d')])
  })

  test.each([
    ['within 30 s when an endpoint fails', 'abc', ['a'], 30_000],
    ['within 5 s when only one endpoint is left', 'abc', ['a', 'b'], 5_000],
    ['within 5 s when all advertised endpoints have failed', 'c', ['a', 'b'], 5_000],
  ])('are discovered %s', async (_, configured, lost, ms) => {
    const client = await following({ endpoints: configured.split('').map(url) })
    join('d')
    await pass(2_000)
    for (const name of lost) leave(name)
    Object.assign(state, { leader: 'c', term: 6 })
    for (const name of lost) await expect(client.status(url(name))).rejects.toThrow('refuses')
    await pass(ms + 100)
    expect(client.endpoints).toContain(url('d'))
  })

  test.each([
    ['all nodes', ['a', 'b', 'c']],
    ['one node', ['b']],
  ])('are not looked up by a whole fleet at once after a failure, if it was given %s', async (_, names) => {
    const options = { sessions: false, endpoints: names.map(url) }
    const fleet = Array.from(
      { length: 300 },
      (_item, at) => new Client(options, { transport, clock, prng: new Prng(`${at}`) }),
    )
    const writeAll = () => Promise.all(fleet.map((client) => client.put('k', 'v')))
    await writeAll()
    await pass(35_000)
    delete network[url('a')]
    Object.assign(state, { leader: 'b', term: 6 })
    await writeAll()
    const checks = []
    for (let second = 0; second < 30; second++) {
      transport.requests.length = 0
      await pass(1_000)
      checks.push(transport.requests.filter(({ path }) => path === '/v1/cluster').length)
    }
    expect(checks.reduce((sum, count) => sum + count)).toBeGreaterThanOrEqual(fleet.length)
    expect(Math.max(...checks)).toBeLessThan(fleet.length / 5)
  })

  test('are dropped when they leave, unless they are configured endpoints', async () => {
    join('d')
    const client = await following()
    expect(client.endpoints).toContain(url('d'))
    for (const name of ['b', 'c', 'd']) members = members.filter((other) => other.name !== name)
    await pass(MINUTE)
    expect(client.endpoints).toEqual(['a', 'b', 'c'].map(url))
  })

  test('are not dropped on the word of a node without a leader', async () => {
    join('d')
    const client = await following()
    members = members.filter(({ name }) => name !== 'd')
    state.leader = undefined
    await pass(2 * MINUTE)
    expect(client.endpoints).toContain(url('d'))
  })

  test('are followed to a new address, and the old one gets only health checks', async () => {
    const client = await following({ readFrom: 'any' })
    for (let read = 0; read < 20; read++) await client.get('k')
    delete network[url('c')]
    members = members.filter(({ name }) => name !== 'c')
    join('c', 'http://elsewhere:1')
    for (let second = 0; second < 600; second++) {
      await client.get('k')
      await pass(1_000)
    }
    expect(client.endpoints).toContain('http://elsewhere:1')
    transport.requests.length = 0
    for (let second = 0; second < 600; second++) {
      await client.get('k')
      await pass(1_000)
    }
    expect(new Set(asked(url('c')).map(({ path }) => path))).toEqual(new Set(['/version']))
    // A check replaces an attempt, so without the ejection time there would be one for every fourth read.
    expect(asked(url('c')).length).toBeLessThan(100)
  })
})

describe('an advertised address', () => {
  test.each([
    ['nobody answers', () => undefined],
    ['a connection gets no answer', () => neverResponds],
    ['another cluster answers', () => node('d', { clusterId: 'two' })],
    ['another member answers', () => node('e')],
    ['another service answers', () => html],
    ['a service without such a page answers', () => () => json({}, 404)],
    ['release 0.1.0 answers', () => oldRelease],
    ['something fails that should not', () => () => Promise.reject(new TypeError('a bug of the transport'))],
  ])('is not used if %s, and is probed once a minute', async (_, answer) => {
    join('d')
    network[url('d')] = answer()
    const client = await following({ readFrom: 'any' })
    await pass(3_000)
    for (let call = 0; call < 100; call++) await client.get('k')
    await pass(3 * MINUTE)
    expect(client.endpoints).toEqual(['a', 'b', 'c'].map(url))
    const questions = asked(url('d'))
    expect(new Set(questions.map(({ path }) => path))).toEqual(new Set(['/version']))
    expect(questions.length).toBeGreaterThanOrEqual(3)
    expect(questions.length).toBeLessThanOrEqual(5)
  })

  test('is probed without any headers', async () => {
    join('d')
    const client = await following()
    expect(client.endpoints).toContain(url('d'))
    const [first] = asked(url('d'))
    expect(first).toMatchObject({ method: 'GET', path: '/version', headers: {}, body: undefined })
  })

  test.each(['', '/store'])('does not receive the token before it is verified (base path "%s")', async (basePath) => {
    join('d', url('d') + basePath, node('d', { basePath, clusterId: 'two' }))
    await following({ token: 'secret' })
    expect(asked(url('d')).length).toBeGreaterThan(0)
    expect(asked(url('d')).filter(({ headers }) => 'authorization' in headers)).toEqual([])
  })

  test('is not reused after a failure until it is verified again', async () => {
    join('d')
    state.leader = 'd'
    const client = await following()
    await client.put('k', 'v')
    network[url('d')] = node('d', { clusterId: 'two' })
    const stranger = network[url('d')]
    delete network[url('d')]
    await client.put('k', 'v')
    network[url('d')] = stranger
    transport.requests.length = 0
    for (let second = 0; second < 100; second++) {
      await client.put('k', 'v')
      await pass(1_000)
    }
    expect(new Set(asked(url('d')).map(({ path }) => path))).toEqual(new Set(['/version']))
    network[url('d')] = node('d')
    await pass(MINUTE)
    expect(client.endpoints).toContain(url('d'))
  })

  test('is dropped when another node responds there', async () => {
    join('d')
    state.leader = 'd'
    const client = await following()
    network[url('d')] = node('x')
    await client.put('k', 'v')
    expect(client.endpoints).not.toContain(url('d'))
  })

  test('may include a gateway path', async () => {
    join('d', 'http://gateway:1/store/d/', node('d', { basePath: '/store/d' }))
    state.leader = 'd'
    const client = await following()
    expect(client.endpoints.at(-1)).toBe('http://gateway:1/store/d')
    await client.put('k', 'v')
    const paths = asked('http://gateway:1').map(({ path }) => path.split('?')[0])
    expect(paths).toEqual(['/store/d/version', '/store/d/v1/kv/k'])
  })

  test('is skipped if a configured endpoint leads to the same node', async () => {
    members = []
    for (const name of ['a', 'b', 'c']) join(name, `http://${name}.internal:1`)
    for (const name of ['a', 'b', 'c']) network[url(name)] = node(name)
    const client = await following()
    await pass(3 * MINUTE)
    expect(client.endpoints).toEqual(['a', 'b', 'c'].map(url))
    expect(asked('http://b.internal:1')).toEqual([])
  })

  test('beyond 64 endpoints is ignored', async () => {
    for (let at = 0; at < 100; at++) join(`n${at}`)
    const client = await following()
    await pass(1_000)
    transport.requests.length = 0
    await pass(MINUTE)
    expect(client.endpoints).toHaveLength(64)
    expect(asked(url('n99'))).toEqual([])
    expect(client.endpoints.slice(0, 3)).toEqual(['a', 'b', 'c'].map(url))
  })
})

describe('the client', () => {
  test('sends one request a minute while nothing changes, and none before the first call', async () => {
    const client = connect()
    await pass(10 * MINUTE)
    expect(transport.requests).toEqual([])
    for (let call = 0; call < 3; call++) await client.put('k', 'v')
    await pass(900)
    expect(transport.requests).toHaveLength(3)
    await pass(10 * MINUTE)
    const paths = transport.requests.slice(3).map(({ path }) => path)
    expect(new Set(paths)).toEqual(new Set(['/v1/cluster']))
    expect(paths.length).toBeGreaterThanOrEqual(10)
    expect(paths.length).toBeLessThanOrEqual(14)
  })

  test('ignores the members of another cluster', async () => {
    const label = (name, id) => {
      const respond = network[url(name)]
      network[url(name)] = async (request) => {
        const response = await respond(request)
        return { ...response, headers: { ...response.headers, 'quorate-store': `main ${id.repeat(16)}` } }
      }
    }
    for (const name of 'abc') label(name, '1')
    const client = await following({ endpoints: ['a', 'b', 'c'].map(url) })
    join('d')
    for (const name of 'abcd') label(name, '2')
    await pass(3 * MINUTE)
    expect(client.endpoints).toEqual(['a', 'b', 'c'].map(url))
  })

  test.each(['abc', 'ade'])('finds the members %s of a restored cluster, even while idle', async (names) => {
    const client = await following({ endpoints: url('a') })
    for (const name of 'abc') leave(name)
    for (const name of names) join(name, url(name), node(name, { clusterId: 'two' }))
    await pass(2 * MINUTE)
    expect(client.endpoints).toEqual(names.split('').map(url))
  })

  test('keeps using a gateway that rejects the member listing', async () => {
    const client = await following()
    for (const name of ['a', 'b', 'c']) {
      const answer = node(name)
      network[url(name)] = (request) => (request.path === '/v1/cluster' ? json({}, 403) : answer(request))
    }
    transport.requests.length = 0
    for (let second = 0; second < 200; second++) {
      await client.put('k', 'v')
      await pass(1_000)
    }
    const puts = transport.requests.filter(({ method }) => method === 'PUT')
    expect(puts.every(({ endpoint }) => endpoint === url('a'))).toBe(true)
  })

  test('rediscovers its members after all of them were unreachable', async () => {
    join('d')
    const client = await following()
    for (const name of ['a', 'b', 'c']) leave(name)
    Object.assign(state, { leader: 'd', term: 6 })
    const answer = network[url('d')]
    delete network[url('d')]
    const failed = client.put('k', 'v', { timeoutMs: 1_000 }).catch((error) => error.code)
    await pass(10 * MINUTE)
    expect(await failed).toBe('UNAVAILABLE')
    network[url('d')] = answer
    const call = client.put('k', 'v', { timeoutMs: 10_000 })
    await pass(10_000)
    expect((await call).created).toBe(true)
  })

  test('sends nothing and leaves no timer after closing, even during a probe', async () => {
    join('d', url('d'), neverResponds)
    const client = await following()
    expect(asked(url('d'))).toHaveLength(1)
    await client.close()
    transport.requests.length = 0
    await pass(10 * MINUTE)
    expect(transport.requests).toEqual([])
    expect(clock.timerCount).toBe(0)
  })

  test('can be garbage collected without being closed', async () => {
    const references = []
    for (let made = 0; made < 10; made++) references.push(new WeakRef(await following()))
    transport.requests.length = 0
    expect(await countHeld(references)).toBe(0)
    await pass(MINUTE)
    expect(transport.requests).toEqual([])
  })

  test('uses all addresses unverified with followAdvertised: true, and none with false', async () => {
    join('d', url('d'), () => json({}, 404))
    const trusting = await following({ followAdvertised: true })
    expect(trusting.endpoints).toEqual(['a', 'b', 'c', 'd'].map(url))
    expect(asked(url('d'))).toEqual([])
    transport.requests.length = 0
    const staying = await following({ followAdvertised: false })
    await pass(MINUTE)
    expect(staying.endpoints).toEqual(['a', 'b', 'c'].map(url))
  })
})
