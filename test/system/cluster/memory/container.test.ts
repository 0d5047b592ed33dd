// One node in a real cgroup of 512 MiB receives each load from 200 clients that stop reading as soon as their response
// starts. It must keep serving small requests, release all memory afterwards, and restart. TRACE=1 prints the
// peak of each load.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { Agent, request as httpRequest } from 'node:http'
import { connect } from 'node:http2'
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../../src/api/cluster-version.ts'
import { childEnvironment } from '../../../../src/cli/dev/dev-plan.ts'
import { METHODS } from '../../../../src/server/etcd/methods.ts'
import { frame } from '../../../server/etcd/harness.ts'
import { createCgroup } from '../../../support/cgroup.ts'
import { BIN, RealCluster, until } from '../../../support/real-cluster.ts'
import { IS_FULL } from '../../../support/scale.ts'
import { BIG_KEYS, DELETION, ETCD_LOADS, LEASE, MIDDLE, OPERATION_LOADS, ROUTE_LOADS } from './loads.ts'
import { LONG_NAME_STEPS } from './long-names.ts'

const LIMIT_BYTES = 512 * 1_048_576
const CLIENTS = 200
/** All loads together take minutes, so only these run without QUORATE_FULL=1. */
const SAMPLE = new Set([
  'GET /v1/diff',
  'POST /v1/txn',
  '/etcdserverpb.Watch/Watch',
  '/etcdserverpb.Lease/LeaseTimeToLive',
  'revise',
  'delete-range',
])
/** A client stops reading after this many bytes. */
const READ_BYTES = 32_768
/** Success, overload and timeout, in HTTP and gRPC. Anything else means that a load is malformed. */
const EXPECTED = new Set([200, 429, 503, 504, 0, 4, 8, 14])

const agent = new Agent({ keepAlive: true })
let cgroup, cluster, node, child, exited, sampler
let [log, peakMiB] = ['', 0]
const isRunning = () => child.exitCode === null && child.signalCode === null

async function start() {
  const options = { stdio: ['ignore', 'ignore', 'pipe'], env: childEnvironment(process.env) }
  child = cgroup.spawn([process.execPath, BIN, 'serve', ...node.args], options)
  child.stderr.on('data', (chunk) => (log = `${log}${chunk}`.slice(-2_000)))
  exited = once(child, 'close')
  await node.ready()
}

async function kill() {
  child?.kill('SIGKILL')
  await exited
}

async function restart() {
  await kill()
  await start()
}

function statistic(file, name) {
  const text = isRunning() ? readFileSync(`/proc/${child.pid}/${file}`, 'utf8') : ''
  return Number(new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(text)?.[1] ?? 0)
}

const transferredBytes = () => statistic('io', 'rchar') + statistic('io', 'wchar')

function samplePeak() {
  peakMiB = Math.max(peakMiB, Math.round(statistic('status', 'RssAnon') / 1_024))
}

/** Retries while the node is overloaded, as a client would. */
async function must(method, target, body?) {
  let response
  await until(`${method} ${target} is admitted`, async () => {
    response = await node.http(method, `${target}${target.includes('?') ? '&' : '?'}timeout=60s`, body)
    return response.status !== 429
  })
  const { status, text } = response
  expect(status, text).toBeLessThan(300)
  return text
}

async function fill(prefix, count, filler) {
  for (let nth = 0; nth < count; nth++) await must('PUT', `/v1/kv/${prefix}${nth}`, Buffer.alloc(1_000_000, filler))
}

async function prepare() {
  await until('the current cluster version', async () => (await metric('cluster_version')) === CLUSTER_VERSION_MAX)
  // A node that has run for a while has a full cache.
  for (let nth = 0; nth < 700; nth++) await must('PUT', `/v1/kv/zone/${nth}`, Buffer.alloc(200_000))
  await fill('big/', BIG_KEYS, 'a')
  await must('POST', '/v1/revision', JSON.stringify({ revision: MIDDLE }))
  await Promise.all([fill('big/', BIG_KEYS, 'b'), fill('gone/', BIG_KEYS, 'c'), fill('spare/', 4, 'd')])
  await must('POST', '/v1/revision', JSON.stringify({ revision: DELETION - 1 }))
  expect(JSON.parse(await must('DELETE', '/v1/kv?prefix=gone/')).revision).toBe(DELETION)
  await node.http('POST', '/v3/lease/grant', JSON.stringify({ ID: Number(LEASE), TTL: 3_600 }))
  for (let part = 0; part < 10; part++) {
    const puts = Array.from({ length: 100 }, (_, nth) => ({
      put: { key: `leased/${part}/${nth}`.padEnd(4_000, '-'), value: '', lease: LEASE },
    }))
    await must('POST', '/v1/txn', `{"then":${JSON.stringify(puts)}}`)
  }
}

async function metric(name) {
  const { text } = await node.http('GET', '/metrics')
  return Number(new RegExp(`^quorate_${name} (\\S+)`, 'm').exec(text)[1])
}

/** Sends one request. It has settled when its response has started, or when the node has closed it. */
function send(session, path, { message, method, target, headers, body, isStream, mayFail }) {
  const request =
    message === undefined
      ? httpRequest(node.url + target, { method, headers, agent })
      : session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc', 'grpc-timeout': '60S' })
  const client = { request, unexpected: undefined }
  const settled = new Promise((resolve) => {
    request.on('error', resolve).on('close', resolve)
    request.on('response', (response) => {
      const status = response.statusCode ?? Number(response['grpc-status'] ?? 0)
      if (!mayFail && !EXPECTED.has(status)) client.unexpected = status
      const input = message === undefined ? response : request
      let received = 0
      input.on('error', resolve).on('data', (chunk) => {
        received += chunk.length
        if (received >= READ_BYTES) input.pause()
        if (received >= READ_BYTES || !isStream) resolve()
      })
    })
  })
  request.end(message === undefined ? body : frame(METHODS.get(path).request, message))
  return Object.assign(client, { settled })
}

/** Resets the connection, because the node still responds on one that may be only half-closed. */
function disconnect(request) {
  if (!request.destroyed && request.socket?.connecting === false) request.socket.resetAndDestroy()
  request.destroy()
}

/** Resolves when all responses have started, or when requests are waiting for the budget. */
async function saturation(clients) {
  const started = Promise.all(clients.map(({ settled }) => settled))
  while (!(await Promise.race([started, delay(100, false)]))) if ((await metric('memory_budget_waiters')) > 0) return
}

/** Small requests must succeed without a retry. */
async function expectToServe(value) {
  const { status, text } = await node.http('PUT', '/v1/kv/small?timeout=60s', value)
  expect(status, text).toBeLessThan(300)
  expect((await node.http('GET', '/v1/kv/small?timeout=60s')).text).toBe(value)
}

async function run(name, load) {
  const session = connect(node.url, { maxSessionMemory: 1_000, peerMaxConcurrentStreams: CLIENTS })
  await once(session, 'connect')
  // The streams report a broken connection.
  session.on('error', () => {})
  const clients = Array.from({ length: CLIENTS }, (_, nth) => send(session, name, load(nth)))
  const end = () => {
    clearInterval(limiter)
    for (const { request } of clients) disconnect(request)
    session.destroy()
  }
  // Some loads never exhaust the budget, and would move gigabytes.
  const enough = transferredBytes() + LIMIT_BYTES / 2
  const limiter = setInterval(() => transferredBytes() > enough && end(), 20)
  try {
    await saturation(clients)
    expect(isRunning(), `the node ended with ${child.signalCode}: ${log}`).toBe(true)
    await expectToServe(name)
    expect(clients.find(({ unexpected }) => unexpected !== undefined)?.unexpected).toBeUndefined()
  } finally {
    end()
  }
  // Listings are served in order, so this one waits for the reads that the load has left behind.
  await must('GET', '/v1/kv?prefix=small')
  await until('the budget is free', async () => (await metric('memory_budget_used_bytes')) === 0)
}

describe('a node in 512 MiB', () => {
  beforeAll(async () => {
    cgroup = createCgroup(LIMIT_BYTES)
    if (typeof cgroup === 'string') return
    cluster = await RealCluster.create({ nodes: 1 })
    node = cluster.nodes[0]
    await start()
    if (process.env['TRACE'] !== undefined) sampler = setInterval(samplePeak, 10)
    await prepare()
  })

  beforeEach(async (context) => {
    if (typeof cgroup === 'string') context.skip(cgroup)
    if (isRunning()) return
    // Restart, so that one failure does not hide the results of the other loads.
    const failure = `the node ended during or after the previous load: ${log}`
    await start()
    throw new Error(failure)
  })

  afterAll(async () => {
    if (typeof cgroup === 'string') return
    clearInterval(sampler)
    agent.destroy()
    await kill()
    cgroup.remove()
    await cluster?.close()
  })

  const rows = Object.entries({ ...ROUTE_LOADS, ...ETCD_LOADS, ...OPERATION_LOADS })
  const selected = rows.filter(([name, loads]) => loads.length > 0 && (IS_FULL || SAMPLE.has(name)))
  it.each(selected)('survives %s', async (name, loads) => {
    for (const load of loads) {
      peakMiB = 0
      await run(name, load)
      if (sampler !== undefined) process.stdout.write(`${peakMiB} MiB: ${name}\n`)
    }
  })

  it.each(IS_FULL ? Object.entries(LONG_NAME_STEPS) : [])(
    'with long names, %s',
    { timeout: 600_000 },
    async (name, step) => {
      peakMiB = 0
      await step({ node, must, run, restart })
      await expectToServe(name)
      if (sampler !== undefined) process.stdout.write(`${peakMiB} MiB: ${name}\n`)
    },
  )

  it('restarts after a crash', async () => {
    await restart()
    await expectToServe('restarted')
  })
})
