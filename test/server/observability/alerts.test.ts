// Checks that the alerts, the dashboard and the manual refer only to metrics that a running node exports.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { constants } from 'node:http2'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { systemClock } from '../../../src/system-clock.ts'
import { QuorateError } from '../../../src/api/errors.ts'
import { Client, op } from '../../../src/client/index.ts'
import { Writes } from '../../../src/node/writes/writes.ts'
import { loadConfig } from '../../../src/server/config/index.ts'
import { startNode } from '../../../src/server/start-node.ts'
import { bytes, openNode } from '../etcd/harness.ts'

const read = (path) => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')
const ALERTS = 'scripts/observability/alerts.yaml'

const folder = mkdtempSync(join(tmpdir(), 'quorate-metrics-'))
let node
let page

beforeAll(async () => {
  const flags = { listen: '127.0.0.1:0', 'peer-listen': '127.0.0.1:0', 'initial-cluster': 'n1=127.0.0.1:7701' }
  const { config } = loadConfig({ flags: { name: 'n1', 'data-dir': folder, 'ballast-size': '0', ...flags }, env: {} })
  node = await startNode(config, pino({ level: 'silent' }))
  const url = `http://127.0.0.1:${node.httpAddress.port}`
  await fetch(`${url}/v1/kv/a/secret`, { method: 'PUT', body: 'x' })
  page = await (await fetch(`${url}/metrics`)).text()
})
afterAll(async () => {
  await node.close()
  rmSync(folder, { recursive: true, force: true })
})

/** All series names available to queries. */
function namesOn(text) {
  const series = { histogram: ['_bucket', '_sum', '_count'], summary: ['', '_sum', '_count'] }
  return new Set(
    [...text.matchAll(/^# TYPE (\w+) (\w+)$/gm)].flatMap(([, name, type]) =>
      (series[type] ?? ['']).map((ending) => name + ending),
    ),
  )
}

it.each([ALERTS, 'scripts/observability/dashboard.json'])('%s uses only existing metrics', (path) => {
  const names = namesOn(page)
  const used = new Set(read(path).match(/\b(?:quorate|process|nodejs)_\w+/g))
  expect(used.size).toBeGreaterThan(10)
  expect([...used].filter((name) => !names.has(name))).toEqual([])
})

it('alerts and dashboard queries never aggregate over several stores', () => {
  const groupings = read(ALERTS).match(/\b(?:by|on) \([^)]*\)/g)
  expect(groupings.filter((grouping) => !/\bstore\b/.test(grouping))).toEqual([])
  const { panels } = JSON.parse(read('scripts/observability/dashboard.json'))
  const selectors = panels.flatMap(({ targets }) => targets.flatMap(({ expr }) => expr.match(/\{[^}]*\}/g)))
  expect(selectors.filter((selector) => !selector.includes('store="$store"'))).toEqual([])
})

it('the manual mentions only existing metrics and alerts', () => {
  const manual = read('docs/operations/monitoring.md')
  const metrics = new Set([...page.matchAll(/^# TYPE (\w+) /gm)].map(([, name]) => name))
  expect(manual.match(/\b(?:quorate|process)_\w+[a-z](?=`)/g).filter((name) => !metrics.has(name))).toEqual([])
  const alerts = [...read(ALERTS).matchAll(/alert: (\w+)/g)].map(([, name]) => name)
  expect(alerts).toEqual(expect.arrayContaining(manual.match(/\bQuorate[A-Z]\w+/g) ?? []))
})

it('the alert for failed writes selects the writes of etcd clients on a full disk, and none of their reads', async () => {
  const { port, open } = await openNode()
  const full = new QuorateError('NO_SPACE', 'The disk is full.')
  const spy = vi.spyOn(Writes.prototype, 'submit').mockImplementation((_command, _timeoutMs, done) => done(full))
  onTestFinished(() => spy.mockRestore())
  const etcd = open()
  await expect(etcd.call('KV/Put', { key: bytes('a') })).rejects.toThrow('space exceeded')
  await etcd.call('KV/Range', { key: bytes('a') })
  await etcd.call('KV/Txn', { success: [{ request_range: { key: bytes('a') } }] })
  for (const path of ['put', 'range'])
    await (await fetch(`http://127.0.0.1:${port}/v3/kv/${path}`, { method: 'POST', body: '{"key":"YQ=="}' })).text()
  const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
  expect(metrics.match(/(?<=^quorate_http_requests_total).*POST.* [1-9]/gm).sort()).toEqual([
    '{route="/etcdserverpb.KV/Put",method="POST",code="NO_SPACE"} 1',
    '{route="/etcdserverpb.KV/Range",method="POST",access="read",code="OK"} 1',
    '{route="/etcdserverpb.KV/Txn",method="POST",access="read",code="OK"} 1',
    '{route="/v3/{call}",method="POST",access="read",code="OK"} 1',
    '{route="/v3/{call}",method="POST",code="NO_SPACE"} 1',
  ])
  expect(read(ALERTS).match(/quorate_http_request\w+\{(?![^}]*access!="read").*/g)).toBeNull()
})

it.each([
  ['get', (client) => client.get('a')],
  ['getMany', (client) => client.getMany(['a', 'b'])],
  ['a read-only txn', (client) => client.txn().then(op.get('a')).commit()],
  ['a read-only txnDocument', (client) => client.txnDocument({ else: [{ get: { key: 'a' } }] })],
  ['a read-only transaction', (client) => client.transaction((tx) => Promise.all([tx.get('a'), tx.get('b')]))],
])('%s of the TypeScript client does not count as a write', async (_name, readWith) => {
  const url = `http://127.0.0.1:${node.httpAddress.port}`
  await using client = new Client({ endpoints: url })
  const writes = async () =>
    (await (await fetch(`${url}/metrics`)).text()).match(/^quorate_http_requests_total.*"POST",code.* [1-9].*/gm)
  const atStart = await writes()
  await client.put('a', '1')
  const afterPut = await writes()
  expect(afterPut).not.toEqual(atStart)
  await readWith(client)
  expect(await writes()).toEqual(afterPut)
})

it('a gRPC write counts as timed out if its client resets it near the deadline, but not earlier', async () => {
  const { port, open } = await openNode()
  const hung = vi.spyOn(Writes.prototype, 'submit').mockImplementation(() => {})
  onTestFinished(() => vi.restoreAllMocks())
  const counts = async () =>
    (await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()).match(/(?<=KV\/Put.*code=).* [1-9]/g)
  const etcd = open({ 'grpc-timeout': '30S' })
  const [early, late] = [etcd.stream('KV/Put'), etcd.stream('KV/Put')]
  for (const call of [early, late]) {
    call.send({ key: bytes('a') })
    call.end()
  }
  await expect.poll(() => hung.mock.calls.length).toBe(2)
  early.stream.close(constants.NGHTTP2_CANCEL)
  await expect.poll(counts).toEqual(['"OK"} 1'])
  const now = systemClock.now.bind(systemClock)
  vi.spyOn(systemClock, 'now').mockImplementation(() => now() + 27_000)
  late.stream.close(constants.NGHTTP2_CANCEL)
  await expect.poll(counts).toEqual(['"OK"} 1', '"TIMEOUT"} 1'])
})

it('metrics contain no keys, and a single node omits peer metrics', () => {
  expect(page).not.toContain('secret')
  expect(page).toContain('\nquorate_failure_tolerance 0\n')
  expect(page).toContain('\nquorate_http_requests_total{route="/v1/kv/{key}",method="PUT",code="OK"} 1\n')
  expect(page).not.toMatch(/^quorate_backup_interval_seconds/m)
})
