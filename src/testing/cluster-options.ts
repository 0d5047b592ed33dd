// The options and argument types of a test cluster, and their validation.
import { parseDurationMs, type DurationText } from '../lib/duration.ts'
import type { Logger } from '../node/ports.ts'

export interface TestClusterOptions {
  /** Number of nodes, 1 to 7. Default: 3. */
  readonly nodes?: number
  /** Determines the random choices of all nodes and clients, such as who is elected. Random by default. */
  readonly seed?: string | number
  /**
   * If false, time starts at 2026-12-01 00:00 UTC. It passes only during `advance`, and while a method such as `kill`
   * or `heal` waits for a leader. Lock owners default to `client 1`, `client 2` and so on. A test with a `seed` then
   * replays exactly. Default: true.
   */
  readonly realTime?: boolean
  /**
   * Advances fake timers that `advance` cannot detect. For node:test, use `(ms) => t.mock.timers.tick(ms)`. Time then
   * passes one second at a time. To skip days, omit this option and give your application the cluster's `now`.
   */
  readonly tick?: (ms: number) => unknown
  /** Receives the log records of all nodes. By default, they are discarded. */
  readonly logger?: Logger
}

/** Milliseconds, or a text with units, such as '30s', '1h30m' or '2 days'. */
export type Duration = number | DurationText

/** Selects a node by name or by its current role. */
export type Who = 'leader' | 'follower' | `n${number}`

/** The calls whose response `loseNextAnswer` can drop. */
export type LostCall = 'write' | 'lock' | 'lease'

const NODES_MAX = 7
const OPTIONS: ReadonlySet<string> = new Set(['nodes', 'seed', 'realTime', 'tick', 'logger'])

export function checkOptions(options: TestClusterOptions): void {
  if (typeof options !== 'object' || options === null)
    throw new TypeError('the argument of testCluster must be an options object')
  const unknown = Object.keys(options).find((name) => !OPTIONS.has(name))
  if (unknown !== undefined)
    throw new TypeError(`testCluster has no option ${unknown}; its options are ${[...OPTIONS].join(', ')}`)
  const { nodes = 1, realTime = true, tick } = options
  if (!Number.isInteger(nodes) || nodes < 1 || nodes > NODES_MAX)
    throw new TypeError(`the option nodes must be a whole number from 1 to ${NODES_MAX}, not ${String(nodes)}`)
  if (typeof realTime !== 'boolean') throw new TypeError('the option realTime must be true or false')
  if (tick !== undefined && typeof tick !== 'function')
    throw new TypeError('the option tick must be a function that takes milliseconds')
}

export function millisecondsOf(duration: Duration): number {
  const ms = typeof duration === 'string' ? parseDurationMs(duration) : duration
  if (ms === undefined)
    throw new TypeError(
      `${JSON.stringify(duration)} is not a valid duration; pass a number of milliseconds, or a string with a unit, such as '30s' or '1h30m'`,
    )
  if (!Number.isFinite(ms) || ms < 0) throw new TypeError(`time cannot advance by ${String(duration)}`)
  return ms
}
