// Measures how long a killed node and a killed cluster take to serve again, and their memory use.
import { spread } from '../goals.ts'
import type { Reached } from '../goals.ts'
import { cpuMicros, folderBytes, residentBytes } from '../measure.ts'
import { median, pairwiseRatio, summarize } from '../statistics.ts'
import type { Summary } from '../statistics.ts'
import type { RunningSystem } from '../systems/system.ts'
import type { Driver } from './drivers.ts'
import type { BenchContext, NamedChart, Table } from './part.ts'

const MiB = 1024 * 1024
const GOAL_KEYS = 1_000_000

export interface Restarts {
  readonly store: string
  readonly keys: number
  /** Resident memory of each node after filling, the leader first. */
  readonly filledBytes: readonly number[]
  /** Resident memory of each node after a restart of the whole cluster, the leader first. */
  readonly restartedBytes: readonly number[]
  readonly diskBytes: number
  /** Time from restarting a killed follower until it is ready. The rest of the cluster keeps running. */
  readonly nodeReadyMs: Summary
  /** CPU time that the follower used until it was ready. On a shared machine it varies less than the elapsed time. */
  readonly nodeReadyCpuMs: Summary
  /** Time from restarting all nodes until all of them are ready, including an election. */
  readonly clusterReadyMs: Summary
}

export const restartTable = (measured: readonly Restarts[]): Table => ({
  title: 'Restarts after kill -9 (median, minimum and maximum in ms; memory of the leader and disk of one node in MiB)',
  head: [
    'keys',
    'store',
    'one node ready',
    'its CPU time',
    'whole cluster ready',
    'memory after filling',
    'memory after restart',
    'disk',
  ],
  rows: measured.map(rowOf),
})

/** Restarts a follower and then the whole cluster, in each round. */
export async function measureRestarts(
  context: BenchContext,
  driver: Driver,
  system: RunningSystem,
  { keys, filledBytes }: Pick<Restarts, 'keys' | 'filledBytes'>,
): Promise<Restarts> {
  const diskBytes = folderBytes(system.dataDirs[0]!)
  const nodeReadyMs: number[] = []
  const nodeReadyCpuMs: number[] = []
  const clusterReadyMs: number[] = []
  for (let round = 0; round < context.rounds; round++) {
    const leader = await system.leader()
    const follower = system.nodes.find((_, at) => at !== leader)!
    nodeReadyMs.push(await restart([follower]))
    nodeReadyCpuMs.push(cpuMicros(follower.process.pid) / 1_000)
    clusterReadyMs.push(await restart(system.nodes))
  }
  const measured: Restarts = {
    store: driver.system.name,
    keys,
    filledBytes,
    restartedBytes: residentOf(await system.leaderFirst()),
    diskBytes,
    nodeReadyMs: summarize(nodeReadyMs),
    nodeReadyCpuMs: summarize(nodeReadyCpuMs),
    clusterReadyMs: summarize(clusterReadyMs),
  }
  context.progress(`restarts ${rowOf(measured).join(' | ')}`)
  return measured
}

/** Kills the nodes, starts them again, and returns the milliseconds until all are ready. */
export async function restart(nodes: RunningSystem['nodes']): Promise<number> {
  await Promise.all(nodes.map((node) => node.process.stop('SIGKILL')))
  const beganMs = performance.now()
  for (const node of nodes) node.process.start()
  await Promise.all(nodes.map((node) => node.ready()))
  return performance.now() - beganMs
}

/** Resident memory of each node, the leader first. */
export const residentOf = (system: RunningSystem): number[] => system.processes.map(({ pid }) => residentBytes(pid))

function rowOf(point: Restarts): string[] {
  return [
    String(point.keys),
    point.store,
    span(point.nodeReadyMs),
    span(point.nodeReadyCpuMs),
    span(point.clusterReadyMs),
    mebibytes(point.filledBytes[0]!),
    mebibytes(point.restartedBytes[0]!),
    mebibytes(point.diskBytes),
  ]
}

const span = (summary: Summary): string => spread(summary, (value) => value.toFixed(0))

export const mebibytes = (bytes: number): string => (bytes / MiB).toFixed(0)

export function restartCharts(points: readonly Restarts[]): NamedChart[] {
  if (points.length === 0) return []
  const stores = [...new Set(points.map(({ store }) => store))]
  const series = (y: (point: Restarts) => number): NamedChart['chart']['series'] =>
    stores.map((name) => ({
      name,
      points: points.filter(({ store }) => store === name).map((point) => [point.keys, y(point)] as const),
    }))
  const common = { xLabel: 'keys', isLogX: true }
  return [
    {
      name: 'start-ready',
      chart: {
        ...common,
        title: 'Time until a killed node is ready, by keys',
        yLabel: 'ms',
        series: series(({ nodeReadyMs }) => nodeReadyMs.median),
      },
    },
    {
      name: 'start-memory',
      chart: {
        ...common,
        title: "The leader's resident memory after filling, by keys",
        yLabel: 'MiB',
        series: series(({ filledBytes }) => filledBytes[0]! / MiB),
      },
    },
  ]
}

const seconds = (summary: Summary): string => spread(summary, (ms) => (ms / 1_000).toFixed(2))

export function restartGoals(points: readonly Restarts[]): Reached[] {
  const at = (store: string): Restarts | undefined =>
    points.find((point) => point.store === store && point.keys === GOAL_KEYS)
  const [ours, theirs] = [at('Quorate'), at('etcd')]
  if (ours === undefined) return []
  const restartText = `${seconds(ours.nodeReadyMs)} s; the whole cluster ${seconds(ours.clusterReadyMs)} s`
  const restarted: Reached = { id: 'restart', value: ours.nodeReadyMs.median / 1_000, text: restartText }
  if (theirs === undefined) return [restarted]
  const share = pairwiseRatio(ours.filledBytes, theirs.filledBytes)
  const megabytes = `${mebibytes(median(ours.filledBytes))} MiB against ${mebibytes(median(theirs.filledBytes))} MiB`
  const text = `${spread(share, (value) => value.toFixed(2))} over the nodes, ${megabytes}`
  return [{ id: 'memory', value: share.median, text }, restarted]
}
