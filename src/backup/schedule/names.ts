// Object names in an archive:
//
//   CLUSTER/base-INDEX-TIME-RANDOM/0000 …   chunks of a base backup
//   CLUSTER/base-INDEX-TIME-RANDOM/done     the manifest that lists the chunks, written last
//   CLUSTER/log-LAST-from-FIRST-RANDOM      a log segment, in the backup file format
//
// CLUSTER is the cluster id plus its instance id, because clusters with the same settings share a cluster id.
// Indexes are zero-padded so that names sort in log order. Log segments sort by their last entry, so those that follow
// a base backup are contiguous in a listing. The random suffix keeps concurrent writers from colliding.
import { randomBytes } from 'node:crypto'

const INDEX_DIGITS = 16
const BASE = /^[^/]+\/base-(\d+)-(\d{8})T(\d{6})Z-[0-9a-f]+\/(\w+)$/
const LOG = /^[^/]+\/log-(\d+)-from-(\d+)-[0-9a-f]+$/

export interface LogSegmentName {
  readonly name: string
  readonly first: number
  readonly last: number
}

export interface BaseObjectName {
  /** Name of the base backup, without the `part` suffix. */
  readonly base: string
  readonly part: string
  readonly index: number
  readonly takenAtMs: number
}

const padded = (index: number): string => String(index).padStart(INDEX_DIGITS, '0')
const random = (): string => randomBytes(4).toString('hex')

export const clusterName = (clusterId: string, instanceId: string | null): string =>
  instanceId === null ? clusterId : `${clusterId}-${instanceId}`

/** Whether a directory name can belong to a cluster. Other directories belong to other applications. */
export const isClusterName = (directory: string): boolean => /^[0-9a-f]{16}(-[0-9a-f]+)?$/.test(directory)

export function newBaseName(cluster: string, index: number, takenAtMs: number): string {
  const time = new Date(takenAtMs).toISOString().replaceAll(/[-:]|\.\d+/g, '')
  return `${cluster}/base-${padded(index)}-${time}-${random()}`
}

export const newLogName = (cluster: string, first: number, last: number): string =>
  `${cluster}/log-${padded(last)}-from-${padded(first)}-${random()}`

export const chunkName = (base: string, number: number): string => `${base}/${String(number).padStart(4, '0')}`

/** Returns a name that sorts before all log segments with entries after `index`, and after all other segments. */
export const logsAfter = (cluster: string, index: number): string => `${cluster}/log-${padded(index + 1)}`

export function parseBaseName(name: string): BaseObjectName | undefined {
  const [, index, date, time, part] = BASE.exec(name) ?? []
  if (date === undefined || time === undefined || part === undefined) return undefined
  const iso = `${date.replace(/(....)(..)/, '$1-$2-')}T${time.replace(/(..)(..)/, '$1:$2:')}Z`
  return { base: name.slice(0, -part.length - 1), part, index: Number(index), takenAtMs: Date.parse(iso) }
}

export function parseLogName(name: string): LogSegmentName | undefined {
  const [, last, first] = LOG.exec(name) ?? []
  return first === undefined || last === undefined ? undefined : { name, first: Number(first), last: Number(last) }
}
