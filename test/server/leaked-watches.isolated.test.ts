// One account leaks watches of each kind on a real node. The others keep working, and an operator finds and stops it.
import { request } from 'node:http'
import { afterEach, beforeAll, expect, it, vi } from 'vitest'
import { Client } from '../../src/client/index.ts'
import { run } from '../cli/data-harness.ts'
import { bytes, openNode } from './etcd/harness.ts'

// This allows 90 connections: 60 for watches, and a reserve of 6 for each of two accounts.
vi.mock('../../src/platform/descriptors.ts', async (original) => ({ ...(await original()), openFilesLimit: () => 308 }))
const [CONNECTIONS, OF_ONE_ACCOUNT] = [90, 66]

let node
let url
const tokens = {}
const toClose = []
const clientOf = (account) => new Client({ endpoints: url, token: tokens[account], timeoutMs: 60_000 })

async function createAccount(name, role = { grants: [{ prefix: '', allow: ['read', 'write', 'lock'] }] }) {
  await using admin = clientOf('admin')
  await admin.auth.change({
    mode: 'enforce',
    roles: { [name]: role },
    all: true,
    accounts: { [name]: { roles: [name] } },
  })
  tokens[name] = (await admin.auth.createToken(name)).token
}

/** Sends a request on a new connection. Resolves with the response when its headers have arrived. */
const send = (account, path, body) =>
  new Promise((resolve) => {
    const headers = account && { authorization: `Bearer ${tokens[account]}` }
    const sent = request(url + path, { method: body ? 'POST' : 'GET', headers, agent: false }, (response) =>
      resolve(response.resume()),
    )
    sent.on('error', resolve).end(JSON.stringify(body))
    toClose.push(() => sent.destroy())
  })

const read = async (path) => (await fetch(url + path, { headers: { authorization: `Bearer ${tokens.admin}` } })).json()
const watchCount = async () => (await read('/v1/diagnostics')).watches.used

async function command(account, line) {
  vi.stubEnv('QUORATE_TOKEN', tokens[account])
  return (await run([...line.split(' '), '--endpoints', url])).stdout.toString()
}

function overGrpc(account, name, message, client = node.open({ token: tokens[account] })) {
  toClose.push(() => client.close())
  const call = client.stream(name)
  call.send(message)
  return Promise.race([call.next(), call.result.finally(() => call.end())]).catch((error) => error)
}

const WATCHES = {
  'HTTP watches': (account) => send(account, '/v1/watch?key=a'),
  'long polls': (account) => send(account, '/v1/kv/a?wait=1h'),
  observers: (account) => send(account, '/v1/elections/a?watch'),
  'gateway watches': (account) => send(account, '/v3/watch', { create_request: { key: btoa('a') } }),
  'gRPC watches': (account) => overGrpc(account, 'Watch/Watch', { create_request: { key: bytes('a') } }),
  'gRPC observers': (account) => overGrpc(account, 'v3electionpb.Election/Observe', { name: bytes('a') }),
}

async function leak(open, account, count = OF_ONE_ACCOUNT) {
  for (let nth = 0; nth < count; nth++) void open(account)
  await expect.poll(watchCount).toBe(OF_ONE_ACCOUNT)
  for (let nth = count; nth < CONNECTIONS; nth++) {
    const { statusCode, limit } = await open(account)
    expect(statusCode ?? limit).toBeOneOf([429, 'watches'])
  }
}

beforeAll(async () => {
  node = await openNode()
  url = `http://127.0.0.1:${node.port}`
  await using anonymous = clientOf()
  tokens.admin = (await anonymous.auth.init()).token
  for (const name of ['shop', 'search']) await createAccount(name)
  for (const name of ['status', 'metrics']) await createAccount(name, { cluster: [name] })
})
afterEach(async () => {
  vi.unstubAllEnvs()
  for (const close of toClose.splice(0)) close()
  await expect.poll(async () => (await read('/v1/diagnostics')).watches).toMatchObject({ used: 0 })
})

it.each(Object.entries(WATCHES))('%s leave room for probes, locks and the watches of others', async (_, open) => {
  await leak(open, 'search')
  expect((await send(undefined, '/livez')).statusCode).toBe(200)
  await using shop = clientOf('shop')
  await shop.withLock('job', (lock) => shop.put('b', '', { fence: lock }))
  const { watches, connections } = await read('/v1/diagnostics')
  expect([watches.holders[0], connections.holders[0].account]).toEqual([{ account: 'search', count: 66 }, 'search'])
  for (let nth = 0; nth < 6; nth++) void open('shop')
  await expect.poll(watchCount).toBe(OF_ONE_ACCOUNT + 6)
  expect((await send('admin', '/v1/watch')).statusCode).toBe(429)
})

it('doctor names the account, and the steps of the manual free what it holds', async () => {
  await using search = clientOf('search')
  await search.put('search/cache/1', '', { ttlMs: 3_600_000 })
  const lease = await search.lease({ ttlMs: 3_600_000 })
  await leak(WATCHES['HTTP watches'], 'search')
  const [permitted, denied] = [await command('status', 'doctor'), await command('metrics', 'doctor')]
  expect(permitted).toMatch(/note: n1 has 66 watches.*\n.*the account search holds 66/)
  expect(denied).toContain('note: n1 did not name its largest holders')
  expect((await read('/v1/diagnostics')).leases.holders).toEqual([{ account: 'search', count: 1 }])
  await command('admin', 'auth account search --remove')
  expect(await command('admin', 'lease list')).toMatch(new RegExp(`${lease.id} .* search`))
  await command('admin', `lease revoke ${lease.id}`)
  expect(await read('/v1/diagnostics')).toMatchObject({ leases: { used: 0 }, watches: { used: 0 } })
  await createAccount('search')
})

it('a client without an account is named by its address', async () => {
  await command('admin', 'auth mode permissive')
  await leak(WATCHES['HTTP watches'])
  expect((await read('/v1/diagnostics')).watches.holders).toEqual([{ address: '127.0.0.1', count: 66 }])
})

it('the largest holder gives way to lock waiters and renewal streams', async () => {
  await using shop = clientOf('shop')
  await shop.lock('busy', { ttlMs: 3_600_000 })
  for (let nth = 0; nth < 59; nth++) await send('search', '/v1/watch')
  const innocent = await send('shop', '/v1/watch')
  await leak(WATCHES['HTTP watches'], 'search', 6)
  const renewal = { ID: '00000000000000aa' }
  for (let count = 1; count <= 25; count++) {
    const client = node.open({ token: tokens.search })
    expect(await overGrpc('search', 'Lease/LeaseKeepAlive', renewal, client)).toMatchObject(renewal)
    // etcd clients wait for a lock with a watch.
    const watch = { create_request: { key: bytes('a') } }
    expect(await overGrpc('search', 'Watch/Watch', watch, client)).toMatchObject({ created: true, canceled: false })
    void send('shop', '/v1/locks/busy', { ttl: '1h', wait: '1h' })
    await expect.poll(async () => (await shop.lockInfo('busy')).queue).toHaveLength(count)
  }
  expect(innocent.destroyed).toBe(false)
  expect((await send('search', '/v1/watch')).statusCode).toBe(429)
  expect((await send('shop', '/v1/watch')).statusCode).toBe(200)
})
