// `quorate clients`, `quorate locks` and `doctor` against real nodes with accounts, as an administrator and as an
// account that may see only the status.
import { readFileSync, writeFileSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import { MetricSamples } from '../../src/cli/doctor/samples.ts'
import { Client } from '../../src/client/index.ts'
import { directoryWith } from '../mapreduce/temp-directory.ts'
import { bytes, Client as EtcdClient } from '../server/etcd/harness.ts'
import { LOCAL, RealCluster, until } from '../support/real-cluster.ts'
import { run } from './data-harness.ts'

const ESCAPE = '\u001B[2J'
let cluster
const tokens = {}

function clientOf(account, options = {}) {
  const client = new Client({ endpoints: cluster.urls, token: tokens[account], timeoutMs: 60_000, ...options })
  onTestFinished(() => client.close())
  return client
}

async function quorate(account, ...args) {
  const file = join(directoryWith(), 'token')
  writeFileSync(file, tokens[account])
  const result = await run([...args, '--endpoints', cluster.urls.join(), '--token-file', file, '--timeout', '60s'])
  return { ...result, stdout: String(result.stdout) }
}

const json = async (...args) => JSON.parse((await quorate(...args, '--json')).stdout)
const rowOf = async (name) => (await json('admin', 'clients')).clients.find((row) => row.name === name)

async function send(node, method, path, headers) {
  const response = await fetch(`${cluster.urls[node]}${path}`, {
    method,
    headers: { authorization: `Bearer ${tokens.shop}`, ...headers },
  })
  return { status: response.status, text: await response.text() }
}

beforeAll(async () => {
  cluster = await RealCluster.start({ bin: LOCAL, flags: ['--trusted-proxies', '127.0.0.1'] })
  await using anonymous = new Client({ endpoints: cluster.urls, timeoutMs: 60_000 })
  tokens.admin = (await anonymous.auth.init()).token
  await using admin = new Client({ endpoints: cluster.urls, token: tokens.admin, timeoutMs: 60_000 })
  const roles = {
    shop: { grants: [{ prefix: 'shop/', allow: ['read', 'write', 'lock'] }] },
    ops: { cluster: ['status'], grants: [{ prefix: 'shop/open', allow: ['lock'] }] },
  }
  await admin.auth.change({ mode: 'enforce', roles, accounts: { shop: { roles: ['shop'] }, ops: { roles: ['ops'] } } })
  for (const account of ['shop', 'ops']) tokens[account] = (await admin.auth.createToken(account)).token
  const knowsOps = async (url) =>
    (await fetch(`${url}/v1/status`, { headers: { authorization: `Bearer ${tokens.ops}` } })).ok
  for (const url of cluster.urls) await until('the member knows the accounts', () => knowsOps(url))
  return () => cluster.close()
})

it('adds up the requests of a caller behind a proxy at all members', async () => {
  const headers = { 'quorate-client': 'proxied', 'x-forwarded-for': '203.0.113.7' }
  const requests = [
    [0, 'PUT', '/v1/kv/shop/first', {}, 201],
    [1, 'GET', '/v1/kv/shop/missing', {}, 404],
    [0, 'PUT', '/v1/kv/other', {}, 403],
    [1, 'PUT', '/v1/kv/shop/last', {}, 201],
    [2, 'PUT', '/v1/kv/shop/first', { 'if-none-match': '*' }, 412],
    [2, 'GET', '/v1/kv/another', {}, 403],
    [2, 'GET', '/readyz', {}, 200],
  ]
  for (const [node, method, path, more, status] of requests)
    expect((await send(node, method, path, { ...headers, ...more })).status).toBe(status)
  expect(await rowOf('proxied')).toMatchObject({
    account: 'shop',
    tokenId: expect.stringMatching(/^[\da-f]{16}$/),
    address: '203.0.113.7',
    nodes: ['n1', 'n2', 'n3'],
    reads: 2,
    writes: 4,
    failures: 2,
    lastWrite: { key: 'shop/last' },
    lastFailure: { node: 'n3', code: 'PERMISSION_DENIED', detail: expect.stringContaining('another') },
  })
})

it('counts each item of a batch, connections and watches, and lists the busiest caller first', async () => {
  const client = clientOf('shop', { name: 'bätch', sessions: false })
  const watch = client.watch({ key: 'shop/watched' })
  const event = watch[Symbol.asyncIterator]().next()
  event.catch(() => {})
  await Promise.all(Array.from({ length: 300 }, (_, at) => client.put(`shop/${at}`, '')))
  await Promise.allSettled(['shop/1', 'shop/none', 'denied/1', 'denied/2'].map((key) => client.get(key)))
  await until('the watch is counted', async () => (await rowOf('bätch')).watches === 1)
  const [first] = (await json('admin', 'clients')).clients
  expect(first).toMatchObject({ name: 'bätch', failures: 2, lastWrite: { key: expect.stringMatching(/^shop\/\d+$/) } })
  expect(first.writes).toBeGreaterThanOrEqual(300)
  expect(first.connections).toBeGreaterThanOrEqual(2)
  const { text } = await send(0, 'GET', '/v1/clients?limit=1', { authorization: `Bearer ${tokens.admin}` })
  expect(JSON.parse(text)).toMatchObject({ clients: [{ name: 'bätch' }], missing: [], detailed: true })
})

it('counts the calls of the etcd API', async () => {
  const etcd = new EtcdClient(cluster.urls[0], { token: tokens.shop, 'quorate-client': 'etcd' })
  onTestFinished(() => etcd.close())
  await etcd.call('KV/Put', { key: bytes('shop/etcd') })
  await etcd.call('KV/Range', { key: bytes('shop/none') })
  await expect(etcd.call('KV/Put', { key: bytes('shop/none'), ignore_value: true })).rejects.toThrow('key not found')
  await expect(etcd.call('KV/Put', { key: bytes('other') })).rejects.toThrow('permission denied')
  const watch = etcd.stream('Watch/Watch')
  watch.result.catch(() => {})
  watch.send({ create_request: { key: bytes('shop/etcd') } })
  await watch.next()
  expect(await rowOf('etcd')).toMatchObject({
    account: 'shop',
    connections: 1,
    watches: 1,
    reads: 2,
    writes: 3,
    failures: 1,
    lastWrite: { key: 'shop/etcd' },
    lastFailure: { code: 'PERMISSION_DENIED' },
  })
})

it('shows keys, names and messages only to an administrator, as text, and never in a bundle', async () => {
  const headers = { 'quorate-client': encodeURIComponent(`private-name${ESCAPE}`) }
  await send(0, 'PUT', `/v1/kv/shop/private-key${encodeURIComponent(ESCAPE)}`, headers)
  for (let at = 0; at < 5; at++) await send(0, 'GET', '/v1/kv/private-denied', headers)
  const { tokenId } = await rowOf(`private-name${ESCAPE}`)
  const [clients, doctor] = [await quorate('admin', 'clients'), await quorate('admin', 'doctor')]
  for (const text of ['private-name', 'private-key', 'private-denied', tokenId]) expect(clients.stdout).toContain(text)
  expect(doctor.stdout).toMatch(/5 requests of shop .*private-name.* were rejected\n.*private-denied/)
  expect(clients.stdout + doctor.stdout).not.toContain(ESCAPE)

  const bundle = join(directoryWith(), 'bundle.gz')
  await quorate('admin', 'support', 'bundle', bundle)
  const restricted = [['clients'], ['clients', '--json'], ['doctor', '--json']].map((args) => quorate('ops', ...args))
  const outputs = (await Promise.all(restricted)).map(({ stdout }) => stdout)
  for (const output of [...outputs, String(gunzipSync(readFileSync(bundle)))]) {
    expect(output).toContain('PERMISSION_DENIED')
    expect(output).not.toMatch(new RegExp(`private-|${tokenId}`))
  }
  expect(await quorate('shop', 'clients')).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining('no permission'),
  })
})

it('lists the locks that an account may use, and counts those who gave up', async () => {
  const [holder, waiter] = [clientOf('shop'), clientOf('shop', { name: 'impatient' })]
  const [open] = [await holder.lock('shop/open', { owner: 'slow' }), await holder.lock(`shop/closed${ESCAPE}`)]
  open.signal.addEventListener('abort', () => {})
  await expect(waiter.lock('shop/open', { waitMs: 0 })).rejects.toMatchObject({ code: 'LOCKED' })
  const attempt = { method: 'POST', headers: { authorization: `Bearer ${tokens.shop}`, 'quorate-client': 'impatient' } }
  await fetch(`${cluster.urls[0]}/v1/locks/shop/open`, { ...attempt, body: '{"ttl":"10s"}' })
  expect(await rowOf('impatient')).toMatchObject({ failures: 0 })
  await expect(waiter.lock('shop/open', { waitMs: 100 })).rejects.toMatchObject({ code: 'LOCKED' })
  const gaveUp = { code: 'LOCKED', detail: expect.stringMatching(/"shop\/open", which "slow.*" held/) }
  expect(await until('it is counted', async () => (await rowOf('impatient')).lastFailure)).toMatchObject(gaveUp)

  const body = JSON.stringify({ ttl: '10s', wait: '50ms' })
  const headers = { authorization: `Bearer ${tokens.shop}`, 'quorate-client': 'curl' }
  expect((await fetch(`${cluster.urls[0]}/v1/locks/shop/open`, { method: 'POST', headers, body })).status).toBe(423)
  expect(await until('it is counted', async () => (await rowOf('curl'))?.lastFailure)).toMatchObject(gaveUp)

  const waiting = clientOf('admin').lock('shop/open')
  await until('it waits', async () => (await json('admin', 'locks')).locks[0].waiters[0]?.account === 'admin')
  expect((await json('admin', 'locks')).locks).toMatchObject([{ account: 'shop', waiting: 1 }, { waiting: 0 }])
  const { locks } = await json('ops', 'locks')
  expect(locks).toMatchObject([{ name: 'shop/open', heldMs: expect.any(Number), waiters: [{}] }])
  expect(JSON.stringify(locks)).not.toContain('account')
  expect((await json('shop', 'locks')).locks[0].account).toBe('shop')

  const { stdout } = await quorate('admin', 'locks')
  expect(stdout).toMatch(/\(account admin\) has waited at least[^]*The holder is not stopped/)
  expect(stdout).not.toContain(ESCAPE)
  const [, lease] = /to release it: quorate lease revoke (\w+)/.exec(stdout)
  expect((await quorate('admin', 'lease', 'revoke', lease)).exitCode).toBe(0)
  await (await waiting).release()
})

it('does not blame the cluster for a revision that does not exist', async () => {
  const client = clientOf('shop', { name: 'ahead' })
  const options = { minRevision: 1_000_000, timeoutMs: 1_500 }
  const waits = [
    () => client.get('shop/key', options),
    () => client.get('shop/key', { ...options, consistency: 'stale' }),
    () => client.count('shop/', options),
    () => send(1, 'GET', '/v1/kv/shop/key?minRevision=1000000&timeout=1s'),
  ]
  for (let round = 0; round < 2; round++) await Promise.allSettled(waits.map((wait) => wait()))
  const { members } = JSON.parse(
    (await send(0, 'GET', '/v1/diagnostics', { authorization: `Bearer ${tokens.admin}` })).text,
  )
  const timeouts = members.flatMap(({ failures = [] }) => failures).filter(({ code }) => code === 'TIMEOUT')
  // On a busy machine, the rest of a request's time may be short.
  const causes = timeouts.map(({ cause }) => cause).filter((cause) => cause !== 'short-timeout')
  expect(new Set(causes)).toEqual(new Set(['request']))
  expect((await quorate('admin', 'doctor')).stdout).toContain('waits for a revision that does not exist')
})

it('counts each request of one connection for the caller that its headers and parameters name', async () => {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  onTestFinished(() => agent.destroy())
  const put = (query, more) =>
    new Promise((resolve, reject) => {
      const headers = { authorization: `Bearer ${tokens.shop}`, 'x-forwarded-for': '203.0.113.9', ...more }
      request(`${cluster.urls[0]}/v1/kv/shop/same${query}`, { method: 'PUT', agent, headers }, (response) =>
        response.resume().on('end', resolve),
      )
        .on('error', reject)
        .end()
    })
  const named = { 'quorate-client': 'named' }
  for (const [query, headers] of [[''], [''], ['', named], ['', named], [''], ['?client=author'], [''], ['']])
    await put(query, headers)
  const rows = (await json('admin', 'clients')).clients.filter(({ address }) => address === '203.0.113.9')
  expect(rows).toMatchObject([
    { writes: 5, connections: 1 },
    { name: 'named', writes: 2, connections: 0 },
    { name: 'author', writes: 1, connections: 0 },
  ])
})

const clients = (...urls) => run(['clients', '--endpoints', urls.join(), '--timeout', '60s'])

it('counts a batch under its rejection, but not under that of a duplicate', async () => {
  const client = clientOf('shop', { name: 'lost-lease', endpoints: [cluster.urls[0]], followAdvertised: false })
  const countOf = async (code) => {
    const samples = new MetricSamples(await clientOf('admin').metrics(cluster.urls[0]))
    const batches = samples.all('quorate_http_requests_total').filter(({ labels }) => labels.route === '/v1/batch')
    return batches.find(({ labels }) => labels.code === code)?.value ?? 0
  }
  const [lease, lock] = [await client.lease({ ttlMs: 600_000 }), await client.lock('shop/gone', { ttlMs: 600_000 })]
  const before = [await countOf('LEASE_NOT_FOUND'), await countOf('NOT_FOUND')]
  const headers = { 'quorate-client': 'lost-lease' }
  for (const path of [`/v1/leases/${lease.id}`, `/v1/locks/shop/gone?token=${lock.token}`])
    for (const status of [200, 404]) expect((await send(0, 'DELETE', path, headers)).status).toBe(status)
  await Promise.all([lease.revoke(), lock.release()])
  expect(await rowOf('lost-lease')).toMatchObject({ failures: 0 })
  await expect(client.put('shop/k', 'v', { lease: lease.id })).rejects.toMatchObject({ code: 'LEASE_NOT_FOUND' })
  expect([await countOf('LEASE_NOT_FOUND'), await countOf('NOT_FOUND')]).toEqual([before[0] + 1, before[1]])
})

const as = (name, bearer) =>
  send(0, 'GET', '/v1/kv/shop/k', { 'quorate-client': name, authorization: `Bearer ${bearer}` })

it('does not keep the part of a body that the JSON parser quotes', async () => {
  const headers = {
    authorization: `Bearer ${tokens.shop}`,
    'content-type': 'application/json',
    'quorate-client': 'typo',
  }
  const response = await fetch(`${cluster.urls[0]}/v1/txn`, { method: 'POST', headers, body: '{"a": hunter2}' })
  expect(response.status).toBe(400)
  expect((await rowOf('typo')).lastFailure.detail).toBe('The body is not valid JSON.')
})

it('tells only administrators that a token has expired', async () => {
  const { token } = await clientOf('admin').auth.createToken('shop', { ttlMs: 1_000 })
  await until('the token expires', async () => {
    const { status, text } = await as('expired', token)
    expect(text).not.toContain('has expired')
    return status === 401 && (await rowOf('expired')).lastFailure.detail.startsWith('The token has expired.')
  })
  await as('unknown', 'qt_unknown')
  expect((await rowOf('unknown')).lastFailure.detail).toMatch(/^The token is not valid/)
})

it('names an unreachable member as missing', async () => {
  const partial = await RealCluster.start({ bin: LOCAL })
  onTestFinished(() => partial.close())
  await partial.nodes[2].stop()
  const { stdout, exitCode } = await clients(partial.nodes[1].url, partial.nodes[0].url)
  expect(String(stdout)).toMatch(/missing: callers of n3, which is unreachable\n$/)
  expect(exitCode).toBe(0)
})

const read = (node) => fetch(`${node.url}/v1/status`, { headers: { 'quorate-client': `of-${node.name}` } })

it('also asks a member that is cut off from its peers', async () => {
  const split = await RealCluster.start({ bin: LOCAL })
  onTestFinished(() => split.close())
  const alone = split.nodes[2]
  await alone.stop()
  alone.start([], { QUORATE_PEER_SECRET: 'x'.repeat(64) })
  for (const node of split.nodes) await until('it responds', () => read(node).catch(() => false))
  const { stdout } = await run(['clients', '--json', '--endpoints', split.urls.join(), '--timeout', '60s'])
  const { clients, missing } = JSON.parse(String(stdout))
  const names = clients.map(({ name }) => name).filter((name) => name?.startsWith('of-'))
  expect([names.sort(), missing]).toEqual([['of-n1', 'of-n2', 'of-n3'], []])
})
