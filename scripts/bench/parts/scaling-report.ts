// Projects the write capacity of a cluster from the CPU time of its busiest machine, and builds the tables.
import { micros, rangeCell, ratio, twoPlaces, whole } from '../format.ts'
import { median, summarize, type Summary } from '../statistics.ts'
import { MACHINES_PER_SHARD } from '../systems/sharded-cluster.ts'
import type { Table } from './part.ts'

/** What a cluster did during one interval. */
export interface CpuInterval {
  readonly seconds: number
  readonly writes: number
  /** CPU time of each machine, in microseconds. */
  readonly micros: readonly number[]
}

export interface ScalingPoint {
  readonly machines: number
  readonly idle: CpuInterval
  /** One interval for each round. */
  readonly loaded: readonly CpuInterval[]
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)
const coresOf = ({ micros: used, seconds }: CpuInterval): number => sum(used) / seconds / 1e6

/** Returns the CPU time of each machine for each write to the cluster, less what the machine uses when it is idle. */
export const microsPerWrite = (loaded: CpuInterval, idle: CpuInterval): number[] =>
  loaded.micros.map((used, at) => (used - (idle.micros[at]! * loaded.seconds) / idle.seconds) / loaded.writes)

const busiestOf = ({ idle, loaded }: ScalingPoint): Summary =>
  summarize(loaded.map((interval) => Math.max(...microsPerWrite(interval, idle))))

/**
 * A cluster is saturated when its busiest machine is, so capacity is inversely proportional to that machine's CPU time
 * per write. Returns undefined if the smallest cluster was not measured.
 */
function capacityOf(point: ScalingPoint, points: readonly ScalingPoint[]): Summary | undefined {
  const smallest = points.find(({ machines }) => machines === MACHINES_PER_SHARD)
  if (smallest === undefined) return undefined
  const reference = busiestOf(smallest).median
  // The clusters run one after another, so their rounds cannot be paired.
  return summarize([reference / busiestOf(point).median])
}

export const scalingTable = (points: readonly ScalingPoint[]): Table => ({
  title: 'Projected write capacity',
  caption:
    "This is a projection, not a measured throughput: the inverse of the busiest machine's CPU time per write, relative to the smallest cluster.",
  head: [
    'Machines',
    'Shards',
    'Writes per second',
    'Cores in use',
    'All machines, CPU µs per write',
    'Busiest machine, CPU µs per write',
    'Projected capacity',
  ],
  rows: points.map((point) => {
    const { machines, idle, loaded } = point
    return [
      String(machines),
      String(machines / MACHINES_PER_SHARD),
      whole(median(loaded.map(({ writes, seconds }) => writes / seconds))),
      twoPlaces(median(loaded.map((interval) => coresOf(interval)))),
      micros(median(loaded.map((interval) => sum(microsPerWrite(interval, idle))))),
      rangeCell(busiestOf(point), micros),
      rangeCell(capacityOf(point, points), ratio),
    ]
  }),
})
