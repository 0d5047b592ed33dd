// Injects one fault repeatedly into one system under a constant write rate. Measures the gap between successful writes,
// while additional clients record a history for the linearizability check.
import { setTimeout as pause } from 'node:timers/promises'
import { HistoryGate } from '../../history.ts'
import type { CheckedHistory } from '../../history.ts'
import { Load } from '../../load/load.ts'
import type { LoadOptions } from '../../load/load.ts'
import type { LoadResult } from '../../load/load-result.ts'
import { randomFrom } from '../../load/requests.ts'
import type { Dialect } from '../../load/requests.ts'
import { targetOf } from '../../load/run-load.ts'
import { until } from '../../systems/system.ts'
import type { RunningSystem } from '../../systems/system.ts'
import type { Fault } from './faults.ts'
import type { PeerNetwork } from './peer-network.ts'

/**
 * Rates in order of preference. A machine that cannot sustain one uses the next, so that overload does not look like an
 * outage.
 */
const RATES = [1_000, 500, 250, 125]
const TRIAL_SECONDS = 2
const TRIAL_TIMEOUT_MS = 30_000
const CALM_P99_MICROS = 500_000
/**
 * Total number of connections to all nodes. It is large enough that stalled writes leave connections free for later
 * writes.
 */
const CONNECTIONS = 1_200
const WRITE_TIMEOUT_MS = 1_000
/** Allowance for a fault to take effect. */
const ONSET_MS = 100
/** The cluster is considered recovered once this many seconds' worth of writes have succeeded. */
const RECOVERED_SECONDS = 0.1
/** The range of the random delay before a fault. It covers several heartbeats. */
const PHASE_MS = { min: 150, spread: 500 }
/** The history clients add a small load: nine clients at ten requests per second each. */
const HISTORY_PAUSE_MS = 100

export interface Gap {
  /** The time from the last successful write before the fault to the first one after it. */
  readonly ms: number
  /** The leader at the time of the fault. */
  readonly leader: string
}

interface Success {
  readonly atMs: number
  readonly sentMs: number
}

export interface Series {
  readonly gaps: readonly Gap[]
  /** Number of writes that succeeded, and number of writes that failed or timed out. */
  readonly successes: number
  readonly errors: number
  /** Statistics of the recorded history, which passed the linearizability check. */
  readonly history: CheckedHistory
}

export interface Cluster {
  readonly system: RunningSystem
  readonly dialect: Dialect
  readonly network: PeerNetwork
}

export interface SeriesOptions {
  readonly cluster: Cluster
  readonly fault: Fault
  readonly count: number
  readonly seed: number
  /** Writes per second. */
  readonly rate: number
}

export async function runSeries(options: SeriesOptions): Promise<Series> {
  const { cluster, fault, rate, seed } = options
  const { system, dialect } = cluster
  let successes: Success[] = []
  const load = new Load(
    // The load runs until it is stopped.
    { ...loadOptions(cluster), rate, seed, seconds: 86_400 },
    { onSuccess: (atMs, sentMs) => void successes.push({ atMs, sentMs }) },
  )
  const gate = new HistoryGate(system.urls, fault.name, {
    dialect,
    pauseMs: HISTORY_PAUSE_MS,
    timeoutMs: WRITE_TIMEOUT_MS,
  })
  const takeSuccesses = (): Success[] => {
    const taken = successes
    successes = taken.slice(-1)
    return taken
  }
  const loaded = load.run()
  let gaps: readonly Gap[]
  try {
    const ended = loaded.then(({ firstError }) => {
      throw new Error(`the load ended before the faults did: ${firstError}`)
    })
    gaps = await Promise.race([tearGaps(options, () => successes, takeSuccesses, gate), ended])
  } catch (error) {
    await gate.close()
    throw error
  } finally {
    load.stop()
  }
  const { operations, errors } = await loaded
  return { gaps, successes: operations, errors, history: await gate.finish() }
}

async function tearGaps(
  { cluster, fault, count, seed, rate }: SeriesOptions,
  successes: () => readonly Success[],
  takeSuccesses: () => readonly Success[],
  gate: HistoryGate,
): Promise<readonly Gap[]> {
  const { system, dialect, network } = cluster
  const random = randomFrom(seed)
  const gaps: Gap[] = []
  for (let at = 0; at < count; at++) {
    await stableLeader(system)
    gate.takeFreshKeys()
    // Wait for a random time, because the gap depends on the phase of the heartbeat and election timers.
    await pause(PHASE_MS.min + random() * PHASE_MS.spread)
    const leader = system.nodes[await system.leader()]!
    takeSuccesses()
    const beganMs = performance.now()
    const undo = await fault.inject({ system, dialect, network, leader })
    const what = `writes to succeed after: ${fault.name}`
    await until(what, async () => recovered(successes(), beganMs, rate) || undefined)
    gaps.push({ ms: longestGap(takeSuccesses()), leader: leader.name })
    await undo()
  }
  return gaps
}

const loadOptions = ({ system, dialect }: Cluster): Omit<LoadOptions, 'rate' | 'seconds'> => ({
  targets: system.urls.map(targetOf),
  dialect,
  kind: 'put',
  connections: CONNECTIONS,
  keys: 1_000,
  valueBytes: 128,
  seed: 1,
  timeoutMs: WRITE_TIMEOUT_MS,
  isPrecise: false,
})

/**
 * Finds the highest rate at which a healthy cluster responds well within the timeout. Trials use a long timeout,
 * because abandoned requests would still load the store during the next trial.
 */
export async function steadyRate(cluster: Cluster): Promise<number> {
  const trial = (rate: number): Promise<LoadResult> =>
    new Load({ ...loadOptions(cluster), rate, seconds: TRIAL_SECONDS, timeoutMs: TRIAL_TIMEOUT_MS }).run()
  // Warm up, so that V8 compiles the hot paths.
  let result = await trial(RATES[1]!)
  for (const rate of RATES) {
    result = await trial(rate)
    if (result.errors === 0 && result.latency.p99 < CALM_P99_MICROS) return rate
  }
  throw new Error(
    `this machine cannot sustain ${RATES.at(-1)} writes a second: p99 ${result.latency.p99} us, ${result.errors} errors ${result.firstError}`,
  )
}

/** Only writes that were sent after the fault count: responses to earlier ones can be read long after it. */
const recovered = (successes: readonly Success[], beganMs: number, rate: number): boolean =>
  successes.filter(({ sentMs }) => sentMs > beganMs + ONSET_MS).length >= rate * RECOVERED_SECONDS

/**
 * Returns the longest gap between successful writes. The outage may start shortly after the fault: responses in flight
 * still arrive, and a leadership transfer first waits for the new leader to catch up.
 */
function longestGap(successes: readonly Success[]): number {
  let longest = 0
  for (let at = 1; at < successes.length; at++)
    longest = Math.max(longest, successes[at]!.atMs - successes[at - 1]!.atMs)
  return longest
}

/**
 * Polls until the same node is the leader several times in a row. Right after a fault the old leader may still report
 * that it leads.
 */
async function stableLeader(system: RunningSystem): Promise<number> {
  await Promise.all(system.nodes.map((node) => node.ready()))
  let seen: number[] = []
  return await until('a stable leader', async () => {
    const leader = await system.leader()
    seen = seen[0] === leader ? [...seen, leader] : [leader]
    return seen.length >= 5 ? leader : undefined
  })
}
