// Measures how the cost of writes divides among 3, 6 and 9 machines with one shard on every three, what an idle store
// costs, and what the relay costs. The machines share this computer, so their capacity is projected from CPU time.
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { removeFolder, temporaryFolder } from '../cleanup.ts'
import { mebibytes, micros, rangeCell, whole } from '../format.ts'
import { checkBeside } from '../history.ts'
import { runClientLoad, type ClientLoadRequest } from '../load/client-run.ts'
import { assertClean } from '../load/load-result.ts'
import { BENCH_KEYS, BENCH_VALUE_BYTES } from '../load/requests.ts'
import { runWrk, WRK_INSTALL } from '../load/wrk.ts'
import { anonymousBytes, cpuMicros, folderBytes, residentBytes } from '../measure.ts'
import { median, summarize } from '../statistics.ts'
import { MACHINES_PER_SHARD, SHARDED_STORE, ShardedCluster } from '../systems/sharded-cluster.ts'
import { Attempts } from './attempt.ts'
import { LEAD_IN_SECONDS, revisionOf } from './comparison/testbed.ts'
import type { BenchContext, Part, PartResult } from './part.ts'
import { microsPerWrite, scalingTable, type CpuInterval, type ScalingPoint } from './scaling-report.ts'

/** Writes per second, in total. Nine machines must sustain it on two slow cores. */
const RATE = 2_000
/**
 * Writes are sent in groups of this size, each to one shard. Single writes would be batched better the busier a shard
 * is, so the clusters would not do the same work.
 */
const GROUP = 20
/** A measurement is invalid if the cluster's rate differs from RATE by more than this share. */
const RATE_TOLERANCE = 0.15
/** Each shard is warmed up at saturation for this many times the duration of a measurement. */
const WARM_UP_FACTOR = 2
const WARM_UP_CALLERS = 4
/**
 * Five times the default timeouts. With the defaults, the heartbeats of 18 processes take much of two cores, and a
 * process that waits for a core causes an election.
 */
const SLOW_TIMERS = ['--heartbeat-ms', '250', '--election-timeout-ms', '1500']
const HISTORY_PAUSE_MS = 50
/** Time for the nodes to write their state after a load. */
const SETTLE_MS = 1_500
/** The smallest cluster in which a machine does not host the first shard. */
const RELAY_MACHINES = 6
const RELAY_CONNECTIONS = 64

type CostRow = readonly [what: string, result: string]

export const scaling: Part = {
  name: 'scaling',
  runs: 'by name',
  budgetSeconds: (context) =>
    context.machineCounts.reduce(
      (sum, machines) =>
        sum +
        7 +
        2 * machines +
        (context.rounds + 2 + (WARM_UP_FACTOR * machines) / MACHINES_PER_SHARD) * context.seconds,
      10 + (context.rounds + 3) * context.seconds,
    ),
  summary: 'projected write capacity of 3, 6 and 9 machines with shards; cost of an idle store and of the relay',
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const attempts = new Attempts(context, 'scaling')
  const points: ScalingPoint[] = []
  const costs: CostRow[] = []
  const notes = [
    `One TypeScript client writes ${whole(RATE)} values of ${BENCH_VALUE_BYTES} bytes per second through client.shards(), in groups of ${GROUP} for one shard at a time.`,
    `These clusters run with ${SLOW_TIMERS.join(' ')}. The idle store has the default settings.`,
    "A machine is a quorate serve process and its child. Its CPU time is counted less its idle cost. The projected capacity is the inverse of the busiest machine's CPU time per write, relative to 3 machines.",
  ]
  if (!context.hasWrk) notes.push(`wrk is not installed (Debian: ${WRK_INSTALL}): the relay was not measured.`)
  for (const machines of context.machineCounts) {
    await attempts.make(`${machines} machines`, async () => {
      context.progress(`scaling: starting ${machines} machines`)
      const cluster = await ShardedCluster.start(machines, SLOW_TIMERS, context.progress)
      try {
        notes.push(await warmUp(context, cluster))
        context.progress(`scaling: measuring ${machines} machines`)
        const loaded = await underLoad(context, cluster).catch((error: unknown) => {
          notes.push(`Discarded and measured again: ${machines} machines: ${String(error)}`)
          return underLoad(context, cluster)
        })
        await pause(SETTLE_MS)
        const idle = await intervalOf(cluster, () => pause(2_000 * context.seconds))
        points.push({ machines, idle, loaded })
        context.progress(`scaling: ${scalingTable(points).rows.at(-1)!.join(' | ')}`)
        if (machines === RELAY_MACHINES && context.hasWrk) costs.push(await relayCost(context, cluster, idle))
      } finally {
        await cluster.stop()
      }
    })
  }
  await attempts.make('an idle store', async () => {
    context.progress('scaling: an idle store with default settings')
    const cluster = await ShardedCluster.start(MACHINES_PER_SHARD, [], context.progress)
    try {
      costs.unshift(...(await idleStoreCosts(context, cluster)))
    } finally {
      await cluster.stop()
    }
  })
  return {
    title: 'Scaling',
    tables: [
      scalingTable(points),
      {
        title: 'The cost of a store',
        head: ['', 'On one machine'],
        rows: costs,
        caption: 'The relay serves only requests that arrive at a machine that does not host the store.',
      },
    ],
    notes,
    failures: attempts.failures,
    raw: points,
  }
}

const loadOn = ({ urls }: ShardedCluster): ClientLoadRequest => ({
  endpoints: urls,
  kind: 'sharded-puts',
  store: SHARDED_STORE,
  batch: GROUP,
})

/** Saturates the cluster while other clients record a history on each shard. Returns a note about the histories. */
async function warmUp({ seconds, progress }: BenchContext, cluster: ShardedCluster): Promise<string> {
  const { shards, machines } = cluster
  progress(`scaling: warming up ${machines.length} machines`)
  const duration = { seconds: shards.length * WARM_UP_FACTOR * seconds, warmsUp: false }
  const load = runClientLoad({ ...loadOn(cluster), ...duration, callers: WARM_UP_CALLERS * shards.length })
  const histories = await Promise.all(
    shards.map((shard) => {
      const urls = cluster.hostsOf(shard).map((machine) => cluster.urlOf(shard, machine))
      return checkBeside(urls, `writes to ${shard.name}`, load, { pauseMs: HISTORY_PAUSE_MS * shards.length })
    }),
  )
  const operations = histories.reduce((total, history) => total + history.operations, 0)
  return `Linearizable histories under load on each shard of ${machines.length} machines: ${operations} operations.`
}

/** Measures the rounds as consecutive intervals of one run at the fixed rate. */
async function underLoad({ rounds, seconds }: BenchContext, cluster: ShardedCluster): Promise<CpuInterval[]> {
  const load = { ...loadOn(cluster), rate: RATE / GROUP, seconds: rounds * seconds + 2 * LEAD_IN_SECONDS }
  let onStart!: () => void
  const started = new Promise<void>((resolve) => (onStart = resolve))
  // The generator's own warm-up opens its connections and sessions, which would otherwise delay the first writes.
  const running = runClientLoad(load, onStart)
  const measure = async (): Promise<CpuInterval[]> => {
    await Promise.race([started, running])
    await pause(1_500 * LEAD_IN_SECONDS)
    const intervals: CpuInterval[] = []
    while (intervals.length < rounds) intervals.push(await intervalOf(cluster, () => pause(1_000 * seconds)))
    return intervals
  }
  const [intervals, result] = await Promise.all([measure(), running])
  assertClean('the TypeScript client', result)
  const rate = median(intervals.map((interval) => interval.writes / interval.seconds))
  if (Math.abs(rate / RATE - 1) > RATE_TOLERANCE)
    throw new Error(`the cluster applied ${whole(rate)} writes per second, not ${whole(RATE)}`)
  return intervals
}

/** Counts the CPU time of each machine, and the revisions that the shards create, while `work` runs. */
async function intervalOf(cluster: ShardedCluster, work: () => Promise<unknown>): Promise<CpuInterval> {
  const read = async (): Promise<CpuInterval> => {
    const urls = cluster.shards.map((shard) => cluster.urlOf(shard, cluster.hostsOf(shard)[0]!))
    const revisions = await Promise.all(urls.map((url) => revisionOf(url, 'quorate')))
    const writes = revisions.reduce((total, revision) => total + revision, 0)
    return { seconds: performance.now() / 1_000, writes, micros: cluster.cpuMicros() }
  }
  const before = await read()
  await work()
  const after = await read()
  return {
    seconds: after.seconds - before.seconds,
    writes: after.writes - before.writes,
    micros: after.micros.map((used, at) => used - before.micros[at]!),
  }
}

const sizes = (bytes: readonly number[]): string => rangeCell(summarize(bytes), mebibytes)

/** Measures the processes and directories of a new, empty store. */
async function idleStoreCosts({ seconds }: BenchContext, { machines }: ShardedCluster): Promise<CostRow[]> {
  await pause(SETTLE_MS)
  const pids = machines.map(({ childPid }) => childPid)
  const before = pids.map((pid) => cpuMicros(pid))
  const startMs = performance.now()
  await pause(2_000 * seconds)
  const shares = pids.map((pid, at) => (cpuMicros(pid) - before[at]!) / (10 * (performance.now() - startMs)))
  return [
    ['Idle store: resident memory, MiB', sizes(pids.map((pid) => residentBytes(pid)))],
    ['Idle store: private memory, MiB', sizes(pids.map((pid) => anonymousBytes(pid)))],
    ['Idle store: disk, MiB', sizes(machines.map(({ node }) => folderBytes(join(node.dataDir, 'stores'))))],
    ['Idle store: CPU, % of a core', rangeCell(summarize(shares), (share) => share.toFixed(1))],
  ]
}

/** Sends plain HTTP puts for the first shard to a machine that does not host it, and counts that machine's CPU time. */
async function relayCost(context: BenchContext, cluster: ShardedCluster, idle: CpuInterval): Promise<CostRow> {
  const shard = cluster.shards[0]!
  const at = cluster.machines.findIndex((machine) => !cluster.hostsOf(shard).includes(machine))
  const folder = temporaryFolder('requests')
  const data = { folder, keys: BENCH_KEYS, valueBytes: BENCH_VALUE_BYTES, seconds: context.seconds }
  const load = {
    ...data,
    url: cluster.urlOf(shard, cluster.machines[at]!),
    kind: 'put',
    connections: RELAY_CONNECTIONS,
  } as const
  const perPut: number[] = []
  await runWrk({ ...load, seed: 0 })
  for (let seed = 1; seed <= context.rounds; seed++) {
    const interval = await intervalOf(cluster, async () => assertClean('the relay', await runWrk({ ...load, seed })))
    perPut.push(microsPerWrite(interval, idle)[at]!)
  }
  removeFolder(folder)
  return [`Relay: CPU µs per HTTP PUT, ${RELAY_CONNECTIONS} connections`, rangeCell(summarize(perPut), micros)]
}
