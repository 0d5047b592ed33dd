// Injects one fault repeatedly into one system under a constant write rate. Measures the gap between successful writes,
// while additional clients record a history for the linearizability check.
import { setTimeout as pause } from 'node:timers/promises'
import { HistoryGate, type CheckedHistory } from '../../history.ts'
import { randomFrom, type Dialect } from '../../load/requests.ts'
import { SteadyLoad, type SteadyLoadOptions, type SteadyLoadResult } from '../../load/steady-load.ts'
import { until, type RunningSystem } from '../../systems/system.ts'
import type { Fault } from './faults.ts'

/**
 * Rates in order of preference. A machine that cannot sustain one uses the next, so that overload does not look like an
 * outage.
 */
const RATES = [1_000, 500, 250, 125]
const SEED = 1
const TRIAL_SECONDS = 2
const TRIAL_TIMEOUT_MS = 30_000
const CALM_P99_MS = 500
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
/** Quorate takes a shorter freeze for throttling, and lengthens its election timeout for the next one. */
export const FREEZE_MS = 4_000

interface Success {
  readonly atMs: number
  readonly sentMs: number
}

export interface Series {
  /** For each fault, the time from the last successful write before it to the first one after it. */
  readonly gapsMs: readonly number[]
  /** Number of writes that succeeded, and number of writes that failed or timed out. */
  readonly successes: number
  readonly errors: number
  /** Statistics of the recorded history, which passed the linearizability check. */
  readonly history: CheckedHistory
}

export interface Cluster {
  readonly system: RunningSystem
  readonly dialect: Dialect
}

export interface SeriesOptions {
  readonly cluster: Cluster
  readonly fault: Fault
  readonly count: number
  /** Writes per second. */
  readonly rate: number
  readonly onGap: (ms: number) => void
}

export async function runSeries(options: SeriesOptions): Promise<Series> {
  const { cluster, fault, rate } = options
  const { system, dialect } = cluster
  let successes: Success[] = []
  const load = new SteadyLoad({
    ...loadOptions(cluster),
    rate,
    onSuccess: (atMs, sentMs) => void successes.push({ atMs, sentMs }),
  })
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
  let gapsMs: readonly number[]
  try {
    const ended = loaded.then(({ firstError }) => {
      throw new Error(`the load ended before the faults did: ${firstError}`)
    })
    gapsMs = await Promise.race([injectFaults(options, () => successes, takeSuccesses, gate), ended])
  } catch (error) {
    await gate.close()
    throw error
  } finally {
    load.stop()
  }
  const result = await loaded
  return { gapsMs, successes: result.successes, errors: result.errors, history: await gate.finish() }
}

async function injectFaults(
  { cluster: { system }, fault, count, rate, onGap }: SeriesOptions,
  successes: () => readonly Success[],
  takeSuccesses: () => readonly Success[],
  gate: HistoryGate,
): Promise<readonly number[]> {
  const random = randomFrom(SEED)
  const gaps: number[] = []
  for (let at = 0; at < count; at++) {
    await stableLeader(system)
    gate.takeFreshKeys()
    // Wait for a random time, because the gap depends on the phase of the heartbeat and election timers.
    await pause(PHASE_MS.min + random() * PHASE_MS.spread)
    const leader = system.nodes[await system.leader()]!
    takeSuccesses()
    const beganMs = performance.now()
    leader.process.signal(fault.signal)
    const what = `writes to succeed after: ${fault.name}`
    await until(what, async () => recovered(successes(), beganMs, rate) || undefined)
    gaps.push(longestGap(takeSuccesses()))
    onGap(gaps.at(-1)!)
    if (fault.signal === 'SIGSTOP') await pause(Math.max(0, beganMs + FREEZE_MS - performance.now()))
    await fault.undo(leader.process)
    await leader.ready()
  }
  return gaps
}

const loadOptions = ({ system, dialect }: Cluster): Omit<SteadyLoadOptions, 'rate'> => ({
  urls: system.urls,
  dialect,
  connections: CONNECTIONS,
  seed: SEED,
  timeoutMs: WRITE_TIMEOUT_MS,
})

/**
 * Finds the highest rate at which a healthy cluster responds well within the timeout. Trials use a long timeout,
 * because abandoned requests would still load the store during the next trial.
 */
export async function steadyRate(cluster: Cluster): Promise<number> {
  const trial = (rate: number): Promise<SteadyLoadResult> =>
    new SteadyLoad({ ...loadOptions(cluster), rate, seconds: TRIAL_SECONDS, timeoutMs: TRIAL_TIMEOUT_MS }).run()
  // Warm up, so that V8 compiles the hot paths.
  let result = await trial(RATES[1]!)
  for (const rate of RATES) {
    result = await trial(rate)
    if (result.errors === 0 && result.p99Ms < CALM_P99_MS) return rate
  }
  throw new Error(
    `this machine cannot sustain ${RATES.at(-1)} writes a second: p99 ${result.p99Ms} ms, ${result.errors} errors ${result.firstError}`,
  )
}

/** Only writes that were sent after the fault count: responses to earlier ones can be read long after it. */
const recovered = (successes: readonly Success[], beganMs: number, rate: number): boolean =>
  successes.filter(({ sentMs }) => sentMs > beganMs + ONSET_MS).length >= rate * RECOVERED_SECONDS

/**
 * Returns the longest gap between successful writes. The outage may start shortly after the fault, because responses
 * in flight still arrive.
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
export async function stableLeader(system: RunningSystem): Promise<number> {
  await Promise.all(system.nodes.map((node) => node.ready()))
  let seen: number[] = []
  return await until('a stable leader', async () => {
    const leader = await system.leader()
    seen = seen[0] === leader ? [...seen, leader] : [leader]
    return seen.length >= 5 ? leader : undefined
  })
}
