// Checks that a store is never open while main enforces accounts, and that TLS and the audit trail cover stores.
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Agent, request } from 'undici'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { Client as EtcdClient } from '../../server/etcd/harness.ts'
import { until } from '../../support/real-cluster.ts'
import { pauseFor } from '../../support/scale.ts'
import { call, callWhenAvailable, StoreCluster } from '../../support/store-cluster.ts'

const PEER_SECRET = 'a-secret-that-the-nodes-share-0123456789'
const authority = await CertificateAuthority.create('Quorate test')

let folder: string
let cluster: StoreCluster
/** A store that was created before accounts were enabled, and one that was created afterwards. */
let early, guarded
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-store-security-'))
  const { cert, key } = await authority.issue({ name: 'all machines', hosts: ['127.0.0.1'] })
  const files = { 'tls-cert': cert, 'tls-key': key, 'peer-secret-file': PEER_SECRET }
  for (const [flag, content] of Object.entries(files)) await writeFile(join(folder, flag), content)
  const flags = Object.keys(files).flatMap((flag) => [`--${flag}`, join(folder, flag)])
  cluster = await StoreCluster.create({ nodes: 4, flags })
  cluster.machine('n1').start(['--audit-file', join(folder, 'audit.log')])
  await cluster.startAll()
  early = await cluster.createStore('early', { on: ['n1'] })
})
afterAll(async () => {
  await cluster?.close()
  await rm(folder, { recursive: true, force: true })
})

const setMode = (url, token, mode) => callWhenAvailable('POST', `${url}/v1/auth`, { token, body: { mode } })

it('TLS passes through the relay, for HTTP and for gRPC', async () => {
  const url = cluster.url(early, 'n4').replace('http:', 'https:')
  await cluster.put(early, 'n1', 'a', 'encrypted')
  const dispatcher = new Agent({ connect: { ca: authority.cert } })
  onTestFinished(() => dispatcher.destroy())
  const { headers, body } = await request(`${url}/v1/kv/a`, { dispatcher })
  expect([await body.text(), headers['quorate-node']]).toEqual(['encrypted', 'early.n1'])
  const etcd = new EtcdClient(url, {}, { ca: authority.cert })
  onTestFinished(() => etcd.close())
  const { kvs } = await etcd.call('KV/Range', { key: Buffer.from('a') })
  expect(kvs).toMatchObject([{ value: Buffer.from('encrypted') }])
})

it("a machine that requires TLS relays no plain HTTP, although the store's machine accepts it", async () => {
  const [machine, url] = [cluster.machine('n4'), cluster.url(early, 'n4')]
  await machine.stop('SIGTERM')
  machine.start(['--tls', 'require'])
  expect((await callWhenAvailable('GET', `${url}/readyz`)).status).toBe(200)
  expect((await call('GET', `${url}/v1/kv/a`)).json).toMatchObject({ code: 'NOT_READY', needs: 'https' })
  const dispatcher = new Agent({ connect: { ca: authority.cert } })
  onTestFinished(() => dispatcher.destroy())
  const { body } = await request(`${url.replace('http:', 'https:')}/v1/kv/a`, { dispatcher })
  expect(await body.text()).toBe('encrypted')
  await machine.stop('SIGTERM')
  await cluster.startAll()
})

it('main cannot enforce accounts while a store is open, and the error names the store', async () => {
  const [main, store] = [cluster.machine('n2').url, cluster.url(early, 'n2')]
  cluster.token = (await cluster.succeed('POST', '/v1/auth/init', {})).token
  const conflict = { code: 'CONFLICT', detail: expect.stringContaining('early') }
  expect((await setMode(main, cluster.token, 'enforce')).json).toMatchObject(conflict)
  expect((await cluster.succeed('GET', '/v1/auth')).mode).toBe('permissive')

  const { token } = (await callWhenAvailable('POST', `${store}/v1/auth/init`, { body: {} })).json
  expect((await setMode(main, cluster.token, 'enforce')).json).toMatchObject(conflict)
  expect((await setMode(store, token, 'enforce')).status).toBe(200)
  const accepted = await setMode(main, cluster.token, 'enforce')
  expect(accepted.status, accepted.text).toBe(200)
})

it('a new store never serves an anonymous request, from the moment its port opens', async () => {
  const next = { offset: early.offset + 100 }
  const statuses = new Set<number>()
  const probing = { isOn: true }
  const probes = cluster.urls(next).map(async (url) => {
    // Whoever calls /v1/auth/init on an open store becomes its administrator.
    for (let turn = 0; probing.isOn; turn++) {
      const sent = turn % 2 === 0 ? call('PUT', `${url}/v1/kv/anonymous`) : call('POST', `${url}/v1/auth/init`)
      const response = await sent.catch(() => undefined)
      if (response !== undefined) statuses.add(response.status)
      await pauseFor(5)
    }
  })
  try {
    guarded = await cluster.createStore('guarded', { on: ['n1', 'n2', 'n3'] })
    await until('a probe has been rejected', () => statuses.has(401))
  } finally {
    probing.isOn = false
    await Promise.all(probes)
  }
  expect(guarded).toMatchObject({ ...next, authMode: 'enforce' })
  expect([...statuses].filter((status) => status < 400)).toEqual([])
  const read = await callWhenAvailable('GET', `${cluster.url(guarded, 'n4')}/v1/kv/anonymous`, guarded)
  expect(read.status).toBe(404)
})

it('a node that joins a store serves no anonymous read while it catches up', async () => {
  const url = `${cluster.url(guarded, 'n4')}/v1/kv/secret`
  await callWhenAvailable('PUT', url, { token: guarded.token, body: 'x' })
  await cluster.succeed('POST', '/v1/stores/guarded/move', { from: 'n3', to: 'n4' })
  await until('the new node rejects the read', async () => {
    const read = await call('GET', `${url}?consistency=stale&timeout=1s`).catch(() => undefined)
    expect([undefined, 401, 503, 504]).toContain(read?.status)
    return read?.status === 401 && read.headers['quorate-node'] === 'guarded.n4'
  })
  await cluster.ready('guarded')
})

it('a token is valid only in its own store', async () => {
  const statusOf = async (store, token) =>
    (await callWhenAvailable('GET', `${cluster.url(store, 'n3')}/v1/kv`, { token })).status
  expect(await statusOf(guarded, guarded.token)).toBe(200)
  expect(await statusOf(guarded, cluster.token)).toBe(401)
  expect(await statusOf(early, guarded.token)).toBe(401)
  expect(await statusOf({ offset: 0 }, guarded.token)).toBe(401)
})

it('locating a store needs no token, listing needs an account, and changes need the admin permission', async () => {
  await cluster.succeed('POST', '/v1/auth', { roles: { viewer: {} }, accounts: { app: { roles: ['viewer'] } } })
  const { token } = await cluster.succeed('POST', '/v1/auth/tokens', { account: 'app' })
  const statuses = async (method, path, body?) => {
    const url = `${cluster.machine('n3').url}/v1/stores${path}`
    const responses = await Promise.all([null, token].map((token) => callWhenAvailable(method, url, { body, token })))
    return responses.map(({ status }) => status)
  }
  expect(await statuses('GET', '/guarded')).toEqual([200, 200])
  expect(await statuses('GET', '')).toEqual([401, 200])
  expect(await statuses('PUT', '/new', {})).toEqual([401, 403])
  expect(await statuses('DELETE', '/guarded')).toEqual([401, 403])
  expect(await statuses('POST', '/guarded/move', { from: 'n4', to: 'n3' })).toEqual([401, 403])
  expect(await statuses('POST', '/guarded/adopt')).toEqual([401, 403])
})

it('each store has its own audit file', async () => {
  await callWhenAvailable('PUT', `${cluster.url(guarded, 'n1')}/v1/kv/audited`, { token: guarded.token, body: 'x' })
  await expect.poll(() => readFile(join(folder, 'audit.guarded.log'), 'utf8')).toContain('audited')
  expect(await readFile(join(folder, 'audit.log'), 'utf8')).not.toContain('audited')
})

it('no secret appears in logs, in the list of stores or in the command line of a child', async () => {
  const commandLines = await Promise.all(cluster.children().map(({ pid }) => readFile(`/proc/${pid}/cmdline`, 'utf8')))
  const text = JSON.stringify([commandLines, cluster.machines.map(({ output }) => output), await cluster.list()])
  expect(text).toContain('serve-store')
  for (const secret of [PEER_SECRET, cluster.token, guarded.token]) expect(text.includes(secret)).toBe(false)
})
