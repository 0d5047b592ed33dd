// `doctor`, `top` and `support bundle` behind load balancers. Only the disk of n3 is full.
import { readFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import { MetricSamples } from '../../src/cli/doctor/samples.ts'
import { Gatherer } from '../../src/cli/doctor/gather.ts'
import { rowsOf } from '../../src/cli/doctor/top.ts'
import { Client } from '../../src/client/index.ts'
import { directoryWith } from '../mapreduce/temp-directory.ts'
import { LOCAL, RealCluster, until } from '../support/real-cluster.ts'
import { refusedEndpoint } from '../support/scripted-node.ts'
import { run } from './data-harness.ts'

let cluster

beforeAll(async () => {
  cluster = await RealCluster.create({ bin: LOCAL })
  // As in a private network, the advertised URLs are of no use to the commands.
  for (const node of cluster.nodes)
    node.start(['--advertise', await refusedEndpoint(), ...(node.name === 'n3' ? ['--space-reserve', '1024GiB'] : [])])
  await until('the leader knows all members, and the full disk', async () => {
    const response = await fetch(`${cluster.urls[0]}/v1/cluster`).catch(() => undefined)
    const { members = [] } = (await response?.json()) ?? {}
    return members.filter(({ reachable }) => reachable).length === 3 && members.some(({ lowSpace }) => lowSpace)
  })
  return () => cluster.close()
})

/** `choose` returns the position of the node that gets a request, or a status to respond with. */
async function startBalancer(choose, hidesNames = false) {
  const server = createServer((incoming, outgoing) => {
    const { method, headers } = incoming
    const choice = choose(incoming)
    if (choice >= 400) outgoing.writeHead(choice, { 'content-type': 'text/html' }).end('Not here')
    const url = cluster.urls[choice]
    if (url === undefined) return
    const upstream = request(url + incoming.url, { method, headers }, (response) => {
      if (hidesNames) for (const name of ['quorate-node', 'quorate-leader']) delete response.headers[name]
      response.pipe(outgoing.writeHead(response.statusCode, response.headers))
    })
    incoming.pipe(upstream.on('error', () => outgoing.destroy()))
  })
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => {
    server.close()
    server.closeAllConnections()
  })
  return `http://127.0.0.1:${server.address().port}`
}

function inTurn() {
  let requests = 0
  return () => requests++ % 3
}

function byConnection() {
  const [next, chosen] = [inTurn(), new WeakMap()]
  return ({ socket }) => chosen.get(socket) ?? chosen.set(socket, next()).get(socket)
}

async function gather(...endpoints) {
  await using client = new Client({ endpoints, followAdvertised: false, timeoutMs: 60_000 })
  const context = { client, endpoints, signal: new AbortController().signal }
  return (await new Gatherer(context, { endpoints }).twice(0))[1]
}

const quorate = async (url, ...args) => {
  const result = await run([...args, '--endpoints', url])
  return { ...result, stdout: String(result.stdout) }
}

const factsOf = ({ status, samples, unready, roundTripsMs }) => ({
  name: status.name,
  isFull: samples && samples.one('quorate_disk_free_bytes') < samples.one('quorate_disk_reserve_bytes'),
  isUnready: 'disk' in unready,
  peers: roundTripsMs && Object.keys(roundTripsMs).sort(),
})

const NAMES = ['n1', 'n2', 'n3']
const FACTS = NAMES.map((name) => ({
  name,
  isFull: name === 'n3',
  isUnready: name === 'n3',
  peers: NAMES.filter((other) => other !== name),
}))

const answering = (reports) => reports.filter(({ status }) => status !== undefined)

it.each([
  ['each request in turn', inTurn, false],
  ['each connection in turn', byConnection, false],
  ['each request in turn, and hides the names', inTurn, true],
  ['all requests to one node', () => () => 0, false],
])('examines every member through a balancer that sends %s', async (_, balance, hidesNames) => {
  const reports = await gather(await startBalancer(balance(), hidesNames))
  expect(reports.map(factsOf)).toEqual(FACTS)
  for (const { unseen, failure, aheadMs, diagnostics } of reports) {
    expect([unseen, failure, diagnostics.members.length]).toEqual([[], undefined, 3])
    expect(Math.abs(aheadMs)).toBeLessThan(5_000)
  }
})

it.each([1, 3])('sends one request to each of %i endpoints in each round, and a few to one node', async (count) => {
  const paths = []
  const recording = (at) => startBalancer(({ url }) => paths.push(url.split('?')[0]) && at)
  const reports = await gather(...(await Promise.all([0, 1, 2].slice(0, count).map(recording))))
  expect(reports.map(factsOf)).toEqual(FACTS)
  const round = [...Array(count).fill('/v1/status'), '/v1/cluster', '/v1/reports']
  // On a busy machine, the client sends a slow request again.
  expect(new Set(paths)).toEqual(new Set([...round, '/v1/diagnostics']))
  expect(paths.length).toBeLessThanOrEqual(2 * (2 * round.length + 1))
})

it('attributes the watches to the node that has them', async () => {
  await using client = new Client({ endpoints: [cluster.urls[1]], followAdvertised: false })
  await client.mirror({ prefix: 'a' }).ready
  const reports = await gather(await startBalancer(() => 0))
  expect(reports.map(({ diagnostics }) => diagnostics.watches.used)).toEqual([0, 1, 0])
})

const withoutReports = (choose) => (incoming) => (incoming.url === '/v1/reports' ? 404 : choose(incoming))

it('reads the sections of a node that does not collect reports', async () => {
  const reports = answering(await gather(await startBalancer(withoutReports(() => 2))))
  expect(reports.map(factsOf)).toEqual([FACTS[2]])
})

it.each([
  ['/metrics', 'metrics'],
  ['/readyz', 'readiness'],
  ['/v1/diagnostics', 'diagnostics'],
])('does not file the response of n3 to %s under n1', async (path, what) => {
  const balancer = await startBalancer(withoutReports(({ url }) => (url.startsWith(path) ? 2 : 0)))
  const reports = answering(await gather(balancer))
  expect(reports).toMatchObject([{ status: { name: 'n1' }, unseen: [{ what, code: 'OTHER_NODE' }] }])
  expect(factsOf(reports[0])).toMatchObject({ isUnready: false, isFull: what === 'metrics' ? undefined : false })
})

it('reports once that the diagnostics are missing', async () => {
  const reports = await gather(await startBalancer(({ url }) => (url === '/v1/diagnostics' ? 404 : 0)))
  expect(reports.flatMap(({ unseen }) => unseen)).toMatchObject([{ what: 'diagnostics' }])
})

it('doctor says what takes the space on the full disk', async () => {
  const findings = JSON.parse((await quorate(await startBalancer(inTurn()), 'doctor', '--json')).stdout)
  expect(findings.filter(({ what }) => /is full|examined|unreachable/.test(what))).toMatchObject([
    {
      what: 'the disk of n3 is full',
      why: expect.stringMatching(/the state takes \d+ MiB, the log \d+ MiB, and other files [1-9]\d* MiB/),
    },
  ])
})

it('all commands name the members whose reports are missing', async () => {
  const [url, file] = [await startBalancer(withoutReports(() => 0)), join(directoryWith(), 'bundle.gz')]
  const [doctor, bundle, reports] = await Promise.all([
    quorate(url, 'doctor'),
    quorate(url, 'support', 'bundle', file, '--json'),
    gather(url),
  ])
  expect(doctor.stdout).toContain('note: n2, n3 were not examined')
  expect(doctor.stdout).toContain('problem: the disk of n3 is full')
  expect(JSON.parse(bundle.stdout)).toMatchObject({ nodes: 3, answering: 1 })
  expect(
    JSON.parse(bundle.stdout)
      .missing.map((line) => line.slice(0, 2))
      .sort(),
  ).toEqual(['n2', 'n3'])
  expect(String(gunzipSync(readFileSync(file)))).toContain('were not examined')
  expect(
    rowsOf(reports, [])
      .map((row) => row.slice(0, 2).join(' '))
      .slice(1)
      .sort(),
  ).toEqual(['n2 no response', 'n3 no response'])
})

const report = (name, writes, atMs) => ({
  endpoint: 'http://balancer',
  status: { name, id: name },
  samples: Object.assign(new MetricSamples(`quorate_batch_items_total{access="write"} ${writes}`), { atMs }),
})

it('top compares each node with its own earlier counters, and keeps the order of the rows', () => {
  const before = [report('n2', 1_000, 0), report('n10', 0, 0)]
  const rows = rowsOf([report('n10', 20, 2_000), report('n3', 7, 2_000), report('n2', 1_012, 4_000)], before)
  expect(rows.map(([name, , writes]) => [name, writes])).toEqual([
    ['n2', 3],
    ['n3', null],
    ['n10', 10],
  ])
})

it.each(['/v1/status', '/v1/reports', '/v1/diagnostics'])('retries %s after a bad gateway', async (path) => {
  const next = inTurn()
  let requests = 0
  const reports = await gather(await startBalancer(({ url }) => (url === path && requests++ % 2 === 0 ? 502 : next())))
  expect(reports.map(({ status, unseen }) => [status.name, unseen])).toEqual(['n1', 'n2', 'n3'].map((one) => [one, []]))
})
