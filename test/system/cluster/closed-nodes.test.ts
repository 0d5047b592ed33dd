// A cluster without accounts is restarted on network addresses, as in an upgrade. The tests build on each other.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { ENDPOINTS } from '../../../src/server/http/routes.ts'
import { run } from '../../cli/data-harness.ts'
import { Client as EtcdClient } from '../../server/etcd/harness.ts'
import { RealCluster, until } from '../../support/real-cluster.ts'
import { call, callWhenAvailable, StoreCluster } from '../../support/store-cluster.ts'

const TOKEN = 'the-admin-token-of-main-0123456789abcdef'
const BOTH_WAYS = /auth mode enforce.*QUORATE_OPEN_ACCESS=yes/
const directory = mkdtempSync(join(tmpdir(), 'quorate-closed-nodes-'))
const at = (name) => join(directory, name)
let cluster, orders

/** A node takes this name for a network address, but it resolves to 127.0.0.1. */
const exposed = (node) => ['--listen', `0x7f.0.0.1:${new URL(node.url).port}`, '--advertise', node.url]

beforeAll(async () => {
  writeFileSync(at('token'), TOKEN)
  writeFileSync(at('secret'), 'a-secret-that-the-nodes-share-0123456789')
  cluster = await StoreCluster.start({ flags: ['--peer-secret-file', at('secret'), '--store-wait', '1s'] })
  orders = await cluster.createStore('orders')
  await cluster.succeed('PUT', '/v1/kv/password', 'swordfish')
})

afterAll(async () => {
  await cluster.close()
  rmSync(directory, { recursive: true })
})

async function restart(name, flags = [], env = {}) {
  const node = cluster.machine(name)
  await node.stop('SIGTERM')
  return node.start([...exposed(node), ...flags], env)
}

const untilResponse = (url, pattern) =>
  until(`${url} matches ${pattern}`, async () => {
    const response = await call('GET', url).catch(() => undefined)
    return pattern.test(`${response?.status} ${response?.text}`)
  })

async function quorate(line, tokenFile, options) {
  const common = ['--endpoints', cluster.machine('n1').url, '--timeout', '30s']
  const token = tokenFile === undefined ? [] : ['--token-file', at(tokenFile)]
  return run([...line.split(' '), ...common, ...token], options)
}

test('a new cluster does not start without a choice', async () => {
  const fresh = await RealCluster.create({ nodes: 1 })
  onTestFinished(() => fresh.close())
  const [node] = fresh.nodes
  expect(await node.start(exposed(node)).exit()).toBe(2)
  expect(node.output).toMatch(/--admin-token-file.*QUORATE_OPEN_ACCESS=yes/)
  await node.start([...exposed(node), '--open-access']).ready()
  expect((await node.http('PUT', '/v1/kv/a', '1')).status).toBe(201)
})

test('the first restarted node is not ready, and gives strangers nothing', async () => {
  const n1 = await restart('n1')
  await untilResponse(`${n1.url}/readyz`, BOTH_WAYS)
  await untilResponse(`${n1.url}/health?exclude=NOSPACE`, /^503 .*QUORATE_OPEN_ACCESS/)
  await untilResponse(`${cluster.url(orders, 'n1')}/v1/kv/a`, /^503 .*--store orders/)
  await until('the log explains it', () => /"node":"n1".*not ready: it serves only admin tokens/.test(n1.output))
  expect((await n1.http('GET', '/livez')).status).toBe(200)

  const served = []
  for (const { method, path } of ENDPOINTS) {
    const url = n1.url + path.replaceAll(/\{\w+\}|:\w+|\*/g, 'password')
    const { status, text } = await call(method, url, { body: method === 'GET' ? undefined : '{}' })
    expect(text).not.toContain('swordfish')
    if (status < 300 && !path.startsWith('/ui')) served.push(`${method} ${path}`)
  }
  expect(served).toEqual(['/v1/auth/self', '/livez', '/version', '/v1/openapi.json', '/'].map((path) => `GET ${path}`))
  const rejection = await call('POST', `${n1.url}/v1/auth/init`)
  expect(rejection.json).toMatchObject({ code: 'NOT_READY', outcome: 'not-applied' })
  expect(rejection.json.detail).toMatch(BOTH_WAYS)
  const etcd = new EtcdClient(n1.url)
  onTestFinished(() => etcd.close())
  const unavailable = { code: 14, message: expect.stringMatching(BOTH_WAYS) }
  await expect(etcd.call('KV/Range', { key: Buffer.from('password') })).rejects.toMatchObject(unavailable)
})

test('it keeps replicating, so the cluster survives the loss of another node', async () => {
  await cluster.kill('n3')
  await cluster.succeed('PUT', '/v1/kv/a', '1', cluster.machine('n2'))
  await cluster.put(orders, 'n2', 'a', '1')
  await cluster.machine('n3').start().ready()
})

test('with open access, it serves everyone', async () => {
  const n1 = await restart('n1', [], { QUORATE_OPEN_ACCESS: 'yes' })
  await untilResponse(`${n1.url}/readyz?stores`, /^200/)
  expect((await n1.http('GET', '/v1/kv/a')).text).toBe('1')
  expect(await cluster.get(orders, 'n1', 'a')).toBe('1')
})

test('--admin-token-file names an open store, and its token is served', async () => {
  const n1 = await restart('n1', ['--admin-token-file', at('token')])
  await until('the log names the store', () => n1.output.includes('created without accounts: orders.'))
  cluster.token = TOKEN
  expect((await callWhenAvailable('GET', `${n1.url}/v1/kv/password`, { token: TOKEN })).text).toBe('swordfish')
  expect((await n1.http('GET', '/v1/kv/password')).status).toBe(503)
  await untilResponse(`${n1.url}/readyz?stores`, /"stores":"the node of a store serves only admin tokens/)
  await cluster.waitFor('orders', ({ problems }) => problems.some((problem) => BOTH_WAYS.test(problem)))
})

test('the commands in its messages make it ready', async () => {
  const { args, url } = cluster.machine('n1')
  const peer = args[args.indexOf('--peer-listen') + 1]
  const rescue = `auth rescue --store orders --peer ${peer} --peer-secret-file ${at('secret')} --output ${at('orders')}`
  expect(await quorate(rescue)).toMatchObject({ exitCode: 0 })
  expect(await quorate('auth mode enforce --store orders', 'orders')).toMatchObject({ exitCode: 0 })
  expect(await quorate('auth mode enforce', 'token')).toMatchObject({ exitCode: 0 })
  await untilResponse(`${url}/readyz?stores`, /^200/)
  expect((await call('GET', `${url}/v1/kv/password`)).status).toBe(401)
})

test('auth mode asks before it closes a node', async () => {
  const { url } = cluster.machine('n1')
  const stderr = expect.stringMatching(/only admin tokens: n1\. .*QUORATE_OPEN_ACCESS=yes.*--yes/)
  expect(await quorate('auth mode permissive', 'token')).toMatchObject({ exitCode: 2, stderr })
  expect(await quorate('auth mode off', 'token', { isTTY: true, stdin: 'n\n' })).toMatchObject({ exitCode: 1 })
  expect((await call('GET', `${url}/readyz`)).status).toBe(200)

  expect(await quorate('auth mode permissive', 'token', { isTTY: true, stdin: 'y\n' })).toMatchObject({ exitCode: 0 })
  await untilResponse(`${url}/readyz`, BOTH_WAYS)
  // The node is already closed.
  expect(await quorate('auth mode off', 'token')).toMatchObject({ exitCode: 0 })
  expect(await quorate('auth mode enforce', 'token')).toMatchObject({ exitCode: 0 })
})

test('a closed store fails ?stores even after --store-wait, but leaves main ready', async () => {
  const { url } = cluster.machine('n1')
  expect((await quorate('auth mode off --store orders', 'orders')).exitCode).toBe(2)
  expect((await quorate('auth mode off --store orders --yes', 'orders')).exitCode).toBe(0)
  await untilResponse(`${url}/readyz?stores`, /^503 .*--store orders/)
  await untilResponse(`${url}/health?stores`, /^503 .*--store orders/)
  expect((await call('GET', `${url}/readyz`)).status).toBe(200)
})

test('a missing admin token file stops a node only while the cluster has no accounts', async () => {
  await (await restart('n2', ['--admin-token-file', at('deleted')])).ready()
  const open = await RealCluster.start({ nodes: 1 })
  onTestFinished(() => open.close())
  const [node] = open.nodes
  await node.stop('SIGTERM')
  expect(await node.start(['--admin-token-file', at('deleted')]).exit()).toBe(2)
  expect(node.output).toContain('--admin-token-file cannot be read')
})

test('without a peer secret, a cluster with accounts admits no new member', async () => {
  const local = await RealCluster.start({ nodes: 1 })
  onTestFinished(() => local.close())
  const endpoints = ['--endpoints', local.urls[0], '--timeout', '30s']
  const early = await run(['auth', 'account', 'ops', 'admin', ...endpoints])
  expect(early).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('There is no administrator yet') })
  expect((await run(['auth', 'init', ...endpoints])).exitCode).toBe(0)

  const printed = await run(['member', 'add', 'guest', ...endpoints])
  expect(printed).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('only if it has a peer secret') })
  const guest = (await local.newcomer('guest')).start()
  await until('the join is rejected', () => guest.output.includes('admits new members only if it has a peer secret'))
  expect(JSON.parse((await local.nodes[0].http('GET', '/v1/cluster')).text).members).toHaveLength(1)
})
