// Fills a store, does an operator's jobs under load, and prints what each costs. With QUORATE_FULL=1, it has three
// million keys and the default limits, and needs 40 GiB of disk space.
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { Client } from '../../../../src/client/index.ts'
import { Prng } from '../../../../src/lib/prng.ts'
import { RealCluster } from '../../../support/real-cluster.ts'
import { IS_FULL, pauseFor, printResult, scaled } from '../../../support/scale.ts'
import { meterCommand, meterNodes, TABLE_HEAD, tableRow } from './costs.ts'
import { skipUnlessLinux } from '../../../support/systems.ts'

const KEYS = scaled(150_000, 3_000_000)
const LOAD_PUTS = scaled(12_000, 30_000)
const MEMORY_MIB = 512
const TIMEOUT_MS = scaled(60, 360) * 60_000
const FLAGS = [
  `--memory-limit=${MEMORY_MIB}MiB`,
  '--election-timeout-ms=2500',
  ...(IS_FULL ? [] : ['--history-revisions=2000', '--cache-size=16MiB', '--log-segment-size=4MiB']),
]

const prng = new Prng('large store')
const keyOf = (nth) => `documents/${1e7 + nth}`
const anyKey = () => keyOf(prng.below(KEYS))
const newValue = () => randomBytes(750).toString('base64')
const times = (count, call) => Promise.all(Array.from({ length: count }, (_, nth) => call(nth)))
const eventually = (condition) => expect.poll(condition, { timeout: TIMEOUT_MS, interval: 250 }).toBe(true)
const readiness = (node) => node.http('GET', '/readyz').catch((error) => ({ text: error.message }))

let cluster, directory, stateMiB
/** The nodes that must be ready. */
const serving = new Set()
const problems = new Set()
let puts = 0

/** Returns a lease whose small keys are spread over the whole store. */
async function fill(client) {
  const lease = await client.lease({ ttlMs: TIMEOUT_MS })
  for (let from = 0; from < (KEYS * 4) / 3; from += 500) {
    await times(500, (nth) => client.put(from < KEYS ? keyOf(from + nth) : anyKey(), newValue()))
    await client.put(`logins/${from}`, '', { lease })
  }
  return lease
}

/** A learner is ready, but not while the joint configuration that promotes it is in effect. */
const BEING_PROMOTED = '"checks":{"member":"this node is about to become a voter"}'

async function checkReady(node) {
  const { status, text } = await readiness(node)
  if (status === 200 || text.includes(BEING_PROMOTED)) return
  if (serving.has(node)) problems.add(`${node.name} was not ready: ${text}`)
}

/** Makes up to 200 puts and 2,000 gets per second, and checks readiness, until the returned function is called. */
function startLoad(client) {
  const stopped = new AbortController()
  const every = async (ms, work) => {
    while (!stopped.signal.aborted)
      await Promise.all([pauseFor(ms), work().catch((error) => problems.add(error.message))])
  }
  const loops = [
    every(50, () => times(10, () => client.put(anyKey(), newValue()).then(() => puts++))),
    every(50, () => times(100, async () => expect((await client.get(anyKey())).value).toHaveLength(1_000))),
    every(250, () => Promise.all([...serving].map(checkReady))),
  ]
  return () => (stopped.abort(), Promise.all(loops))
}

/** LevelDB's report on a database of the node's state. A copy of the state has a higher number. */
function reportOf({ dataDir }, database) {
  const states = join(dataDir, 'groups/0/state')
  return fs.readFileSync(`${states}/${Math.min(...fs.readdirSync(states).map(Number))}/${database}/LOG`, 'utf8')
}

/** Waits until LevelDB reports no further work, so that a job is charged with its background writes. */
async function settle(node) {
  const reports = () => reportOf(node, '.') + reportOf(node, 'records/0-0')
  for (let before; before !== reports(); await pauseFor(scaled(5_000, 20_000))) before = reports()
}

async function start(node, flags) {
  serving.delete(node)
  await node.stop('SIGTERM')
  node.start(flags)
  await eventually(async () => !node.isRunning || (await readiness(node)).status === 200)
  expect(node.isRunning, node.output).toBe(true)
  serving.add(node)
}

async function joinCluster(node) {
  await start(node)
  // A new node frees the garbage in its snapshot. The main database is the last part of that.
  await eventually(() => reportOf(node, '.').includes('Manual compaction'))
  await settle(node)
}

const quorate = (command) => () => meterCommand(directory, command.split(' '))

/**
 * Runs a job, and returns the output of its command. `nodes` names those that appear in the table. Each of them and the
 * command may write `states` times the size of the state, in addition to what the load writes.
 */
async function job(name, states, nodes, work) {
  const [beganMs, putsBefore, costOf] = [performance.now(), puts, meterNodes(cluster.nodes)]
  const command = await work()
  const costs = Object.entries(nodes).map(([role, node]) => [role, costOf(node)] as const)
  if (command?.result !== undefined) costs.push(['command', command])
  // A put goes to two logs and a table, and each sync writes whole pages.
  const loadMiB = (12 * (puts - putsBefore)) / 1_024
  for (const [role, cost] of costs) {
    printResult(tableRow(name, role, cost, (performance.now() - beganMs) / 1_000))
    expect.soft(cost.writtenMiB, `${name}: writes of the ${role}`).toBeLessThan(states * stateMiB + loadMiB)
  }
  for (const [role, { peakMiB }] of [...costs, ...[...serving].map((node) => [node.name, costOf(node)])])
    expect.soft(peakMiB, `${name}: memory of ${role}`).toBeLessThan(MEMORY_MIB)
  expect.soft([...problems], name).toEqual([])
  problems.clear()
  return command?.result
}

/** For a node that may have grown enough to free its garbage during the job. */
const ONE_PASS = 2.5

async function copyData(leader, follower) {
  const endpoints = `--endpoints ${follower.url} --timeout 60s`
  const results = [
    await job('backup', ONE_PASS, { follower }, quorate(`backup file ${endpoints}`)),
    await job('verify', 4, {}, quorate('backup verify file')),
    await job('restore', 4, {}, quorate('restore file --data-dir restored --name n1 --copy')),
    await job('export', ONE_PASS, { leader, follower }, quorate(`export --output file ${endpoints}`)),
  ]
  for (const { keys, count } of results) expect.soft(keys ?? count).toBe(KEYS)
  for (const name of ['file', 'restored']) fs.rmSync(join(directory, name), { recursive: true })
}

it(
  "an operator's jobs on a large store keep it available, within bounds of memory and writes",
  async (context) => {
    skipUnlessLinux(context)
    directory = fs.mkdtempSync(join(tmpdir(), 'quorate-large-'))
    onTestFinished(() => fs.rmSync(directory, { recursive: true }))
    cluster = await RealCluster.start({ nodes: 1, flags: FLAGS })
    onTestFinished(() => cluster.close())
    const [leader, other, follower] = [
      cluster.nodes[0],
      await cluster.newcomer('n2', FLAGS),
      await cluster.newcomer('n3', FLAGS),
    ]
    // The follower serves the gets, because reads make LevelDB compact.
    await using client = new Client({ endpoints: [follower.url, leader.url], readFrom: 'first', timeoutMs: 60_000 })
    const logins = await fill(client)
    await settle(leader)
    const { term, dbBytes } = await leader.status()
    stateMiB = dbBytes / 2 ** 20
    printResult(`${KEYS} keys in a state of ${Math.round(stateMiB)} MiB`)
    for (const line of TABLE_HEAD) printResult(line)

    serving.add(leader)
    const lock = await client.lock('operator', { ttlMs: 15_000 })
    const stopLoad = startLoad(client)
    onTestFinished(stopLoad)
    await job('join two nodes', 3 + ONE_PASS, { leader, 'new node': follower }, () =>
      Promise.all([other, follower].map(joinCluster)),
    )
    for (const node of serving) await eventually(async () => (await readiness(node)).status === 200)
    // The follower has just freed its garbage, so it has no reason to rewrite its records.
    await job(`load alone, ${LOAD_PUTS / 1_000} MB of puts`, 0.1, { follower }, async () => {
      await logins.revoke()
      const end = puts + LOAD_PUTS
      await eventually(() => puts >= end)
    })
    await job('restart', 0.2, { follower }, () => start(follower).then(() => settle(follower)))
    await copyData(leader, follower)
    await job(
      'purge',
      10 + ONE_PASS,
      { follower },
      quorate(`purge ${keyOf(0)} --endpoints ${leader.url} --timeout 60s`),
    )
    await job('scrub', ONE_PASS, { follower }, async () => {
      await start(follower, ['--scrub-interval=1s', '--log-level=debug'])
      await eventually(() => /scrub (finished|failed)/.test(follower.output))
      expect(follower.output).not.toContain('scrub failed')
    })
    await stopLoad()
    expect.soft(await leader.status()).toMatchObject({ role: 'leader', term })
    expect.soft(lock.signal.aborted).toBe(false)
    await client.close()

    // A recovery requires that no member is running.
    serving.clear()
    await Promise.all(cluster.nodes.map((node) => node.stop()))
    const { directories } = await job('recover', 5, {}, quorate(`recover ${leader.dataDir}`))
    expect(directories).toMatchObject([{ keys: KEYS }])
  },
  TIMEOUT_MS,
)
