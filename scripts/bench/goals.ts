// Defines the benchmark's performance goals and evaluates results against them. The table also lists goals that were
// not measured.
import type { Summary } from './statistics.ts'

export type GoalId =
  | 'http-put'
  | 'proxied-put'
  | 'conditional-put'
  | 'ttl-put'
  | 'http-get'
  | 'proxied-get'
  | 'stale-get'
  | 'grpc-put'
  | 'grpc-get'
  | 'scaling'
  | 'client-put'
  | 'client-put-txn'
  | 'client-get'
  | 'one-client-put'
  | 'one-client-get'
  | 'failover'
  | 'ceiling'
  | 'etcdctl-check'
  | 'disk-128'
  | 'disk-1024'
  | 'memory'
  | 'restart'
  | 'growth-put'
  | 'growth-get'
  | 'list'
  | 'list-keys'
  | 'count'
  | 'list-command'

export interface Goal {
  readonly workload: string
  readonly goal: number
  readonly stretch?: number
  /** Display text for the goal and the stretch goal. */
  readonly words: readonly [goal: string, stretch: string]
  readonly isLessBetter?: boolean
}

const ETCD = "etcd's Go client over gRPC"

const factor = (workload: string, goal: number, stretch: number, suffix = 'x'): Goal => ({
  workload,
  goal,
  stretch,
  words: [`${goal}${suffix}`, `${stretch}${suffix}`],
})

/** A goal without a stretch goal. */
const atLeast = (workload: string, goal: number, words: string): Goal => ({ workload, goal, words: [words, ''] })

const less = (workload: string, goal: number, stretch: number, words: Goal['words']): Goal => ({
  workload,
  goal,
  stretch,
  words,
  isLessBetter: true,
})

/** A goal for listing a range of 100,000 keys. */
const listed = (what: string, goalMs: number, stretchMs: number): Goal =>
  less(`${what}, 100,000 keys, ms`, goalMs, stretchMs, [`${goalMs} ms`, `${stretchMs} ms`])

const kept = (kind: string): Goal => ({
  workload: `${kind} throughput over HTTP with the most keys, relative to 10,000 keys`,
  goal: 0.75,
  stretch: 0.9,
  words: ['75 %', '90 %'],
})

/** All goals, in the order in which the table lists them. */
export const GOALS: Readonly<Record<GoalId, Goal>> = {
  'http-put': factor(`HTTP PUT, 256 clients, against ${ETCD}`, 2.5, 3),
  'proxied-put': atLeast('HTTP PUT with proxy headers, relative to a bare PUT', 0.9, '90 %'),
  'conditional-put': atLeast('HTTP PUT with If-Match, relative to a bare PUT', 0.9, '90 %'),
  'ttl-put': atLeast('HTTP PUT with a TTL, relative to a bare PUT', 0.75, '75 %'),
  'http-get': factor(`HTTP linearizable GET, 256 clients, against ${ETCD}`, 2, 3),
  'proxied-get': atLeast('HTTP GET with proxy headers, relative to a bare GET', 0.9, '90 %'),
  'stale-get': atLeast('HTTP stale GET, relative to a linearizable GET', 1, '100 %'),
  'grpc-put': atLeast("put through etcd's Go client, against etcd", 1.2, '1.2x'),
  'grpc-get': atLeast("get through etcd's Go client, against etcd", 1, '1x'),
  scaling: atLeast('projected write capacity of 9 machines, relative to 3', 2.5, '2.5x'),
  'client-put': factor(`TypeScript client PUT, against ${ETCD}`, 4, 6),
  'client-put-txn': factor("TypeScript client PUT, against etcd's transactions of 128 puts", 1.2, 2),
  'client-get': factor(`TypeScript client linearizable GET, against ${ETCD}`, 10, 25),
  'one-client-put': factor('one client at a time, PUT, median time', 1.5, 2, 'x faster'),
  'one-client-get': factor('one client at a time, GET, median time', 1.5, 2, 'x faster'),
  failover: factor("leader killed, median gap between successes, against etcd's default", 4, 10, 'x faster'),
  ceiling: factor('HTTP PUT, 256 clients, against the ceiling: Fastify writing to a Map', 0.5, 0.8, ''),
  'etcdctl-check': {
    workload: "etcdctl's published check: 15,000 puts a second, the slowest under 500 ms",
    goal: 1,
    stretch: 2,
    words: ['passes through the client', 'passes over HTTP'],
  },
  'disk-128': less('bytes written to disk for each byte put, values of 128 bytes', 8, 6, ['8', '6']),
  'disk-1024': less('bytes written to disk for each byte put, values of 1,024 bytes', 5, 4, ['5', '4']),
  memory: less("a node's memory with 1,000,000 keys, against etcd's", 0.5, 0.2, ['half', 'a fifth']),
  restart: less('restart of a killed node with 1,000,000 keys, seconds until ready', 2, 0.5, [
    'under 2 s',
    'under 0.5 s',
  ]),
  'growth-put': kept('PUT'),
  'growth-get': kept('GET'),
  list: listed('the whole range as lines of JSON', 450, 125),
  'list-keys': listed('the names of all keys as lines of JSON', 250, 85),
  count: listed('the number of keys', 150, 12),
  'list-command': listed('quorate get --prefix', 1_200, 950),
}

/** A part's result for one goal. */
export interface Reached {
  readonly id: GoalId
  /** The value that is compared with the goal. */
  readonly value: number
  /** Display text: median, minimum, maximum and the underlying measurements. */
  readonly text: string
}

export type Verdict = 'stretch' | 'reached' | 'missed' | 'not measured'

export function verdictOn({ id, value }: Pick<Reached, 'id' | 'value'>): Verdict {
  const { goal, stretch, isLessBetter } = GOALS[id]
  const isWithin = (limit: number): boolean => (isLessBetter === true ? value <= limit : value >= limit)
  return stretch !== undefined && isWithin(stretch) ? 'stretch' : isWithin(goal) ? 'reached' : 'missed'
}

const VERDICTS: Readonly<Record<Verdict, string>> = {
  stretch: 'stretch goal reached',
  reached: 'reached',
  missed: 'missed',
  'not measured': 'not measured',
}

/** Returns a table row for each goal, including goals that were not measured. */
export function goalRows(reached: readonly Reached[]): string[][] {
  return (Object.keys(GOALS) as GoalId[]).map((id) => {
    const { workload, words } = GOALS[id]
    const [goal, stretch] = words
    const row = reached.find((candidate) => candidate.id === id)
    return [workload, goal, stretch, row?.text ?? '', VERDICTS[row === undefined ? 'not measured' : verdictOn(row)]]
  })
}

/** Formats a summary as `median (minimum to maximum)`. */
export const spread = ({ median, min, max }: Summary, format: (value: number) => string): string =>
  min === max ? format(median) : `${format(median)} (${format(min)} to ${format(max)})`
