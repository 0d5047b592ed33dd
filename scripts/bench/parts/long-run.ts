// Runs Quorate at a constant rate for several minutes. During the run, history is compacted and a follower is killed
// and restarted late enough that it may need a snapshot. The report lists every second with a stall.
import { setTimeout as pause } from 'node:timers/promises'
import { removeFolder, temporaryFolder } from '../cleanup.ts'
import { checkBeside } from '../history.ts'
import type { LoadResult } from '../load/load-result.ts'
import { runProbe } from '../load/probe.ts'
import type { Probed, ProbedSecond } from '../load/probe.ts'
import { mainThreadWaitMs } from '../measure.ts'
import { compactHistory } from '../systems/quorate.ts'
import type { RunningNode, RunningSystem } from '../systems/system.ts'
import { DEFAULTS, assertClean, driversOf, fillKeys, milliseconds } from './drivers.ts'
import type { Driver, DriveRequest } from './drivers.ts'
import type { BenchContext, NamedChart, Table } from './part.ts'

/** A request that takes longer is a stall. */
const STALL_MICROS = 50_000
/**
 * A probe delay above this threshold can explain a stall. It is half the stall threshold, because a put has several
 * steps and the machine may delay each of them.
 */
const HELD_UP_MS = 25
/** The leader's run-queue wait time is summed over this period. */
const WAIT_PERIOD_MS = 100
/** The leader is considered starved of CPU if it waits for more than this fraction of a period. */
const WAIT_SHARE = 0.5
/** How long the idle machine is probed before the load starts, as a baseline. */
const QUIET_SECONDS = 30

interface Incident {
  /** Start time, as a fraction of the run. */
  readonly at: number
  readonly name: string
  act(system: RunningSystem): Promise<void>
}

const compact = (system: RunningSystem): Promise<void> => compactHistory(system, 1_000)

const INCIDENTS: readonly Incident[] = [
  { at: 0.15, name: 'history compacted', act: compact },
  { at: 0.25, name: 'follower killed', act: ({ nodes }) => nodes[1]!.process.stop() },
  {
    at: 0.5,
    name: 'follower restarted',
    act: async ({ nodes }) => {
      nodes[1]!.process.start()
    },
  },
  { at: 0.75, name: 'history compacted', act: compact },
]

interface Mark {
  readonly x: number
  readonly name: string
}

export interface LongRun {
  readonly tables: readonly Table[]
  readonly charts: readonly NamedChart[]
  readonly notes: readonly string[]
  readonly raw: unknown
}

export async function longRun(context: BenchContext): Promise<LongRun> {
  const { share } = context
  const driver = driversOf(context)[0]!
  const seconds = Math.max(10, Math.round(context.minutes * 60))
  const probed = temporaryFolder('probe')
  context.progress(`latency: probing the idle machine for ${QUIET_SECONDS} s`)
  const quiet = await runProbe(probed, QUIET_SECONDS)
  const over = new AbortController()
  const system = await driver.system.start(temporaryFolder('long-run'), { nodes: 3 })
  try {
    await fillKeys(context, system, driver.dialect, DEFAULTS)
    const most = assertClean(
      'saturation before the long run',
      await driver.drive(system, { ...DEFAULTS, kind: 'put', seconds: Math.max(3, context.seconds) }),
    )
    const rate = Math.floor(most.perSecond * share)
    context.progress(`latency: ${rate} puts a second for ${seconds} s`)
    const waits = watchWaits(system.processes[0]!.pid, over.signal)
    const [{ result, marks, beganAtMs }, probe] = await Promise.all([
      drive(context, driver, system, { ...DEFAULTS, kind: 'put', rate, seconds }),
      runProbe(probed, seconds, over.signal),
    ])
    // Check linearizability after the measurement, because the check sends requests of its own.
    const again = driver.drive(system, { ...DEFAULTS, kind: 'put', rate, seconds: context.seconds })
    const checked = await checkBeside(system.urls, 'the long run', again)
    context.progress(`latency: a history of ${checked.operations} operations at that rate is linearizable`)
    return reportOf({ result, marks, beganAtMs, share, rate, seconds, quiet, probe, waits })
  } finally {
    over.abort()
    await system.stop()
    removeFolder(probed)
  }
}

async function drive(
  context: BenchContext,
  driver: Driver,
  system: RunningSystem,
  asked: DriveRequest,
): Promise<{ readonly result: LoadResult; readonly marks: readonly Mark[]; readonly beganAtMs: number }> {
  const marks: Mark[] = []
  const over = new AbortController()
  let beganMs = performance.now()
  const sinceBegin = (): number => (performance.now() - beganMs) / 1_000
  const note = (name: string): void => {
    marks.push({ x: sinceBegin(), name })
    context.progress(`latency: ${name}`)
  }
  let start: (() => void) | undefined
  const started = new Promise<void>((resolve) => {
    start = resolve
  })
  /**
   * Records when the restarted follower has caught up. It runs concurrently with the load, so it returns errors for the
   * caller to throw later.
   */
  const watchReturn = async (): Promise<unknown> => {
    try {
      if (await isReadyBefore(over.signal, system.nodes[1]!)) note('follower caught up')
      return undefined
    } catch (error) {
      return error
    }
  }
  const disturb = async (): Promise<void> => {
    await started
    let returned: Promise<unknown> = Promise.resolve(undefined)
    beganMs = performance.now()
    for (const incident of INCIDENTS) {
      await pause(Math.max(0, incident.at * asked.seconds - sinceBegin()) * 1_000, undefined, { signal: over.signal })
      note(incident.name)
      await incident.act(system)
      if (incident.name === 'follower restarted') returned = watchReturn()
    }
    const failure = await returned
    if (failure !== undefined) throw failure
  }
  // Incidents that have not started when the load ends are cancelled, which is not an error.
  const disturbed = disturb().catch((error: unknown) => {
    if (!over.signal.aborted) throw error
  })
  const loaded = driver.drive(system, asked, () => start?.())
  try {
    const result = await Promise.race([loaded, disturbed.then(() => loaded)])
    return { result, marks, beganAtMs: performance.timeOrigin + beganMs }
  } finally {
    over.abort()
    start?.()
    await disturbed
  }
}

/** A period in which the main thread waited too long for a processor. */
interface Wait {
  /** Wall-clock time in milliseconds. */
  readonly fromMs: number
  readonly toMs: number
}

/**
 * Returns a list to which long CPU waits are appended until `signal` is aborted. Returns undefined if the kernel does
 * not track waits.
 */
function watchWaits(pid: number, signal: AbortSignal): readonly Wait[] | undefined {
  const waitedMs = mainThreadWaitMs(pid)
  if (waitedMs === undefined) return undefined
  const waits: Wait[] = []
  let before = { atMs: Date.now(), waitedMs }
  const timer = setInterval(() => {
    const now = { atMs: Date.now(), waitedMs: mainThreadWaitMs(pid) ?? 0 }
    const [fromMs, toMs] = [before.atMs, now.atMs]
    if (now.waitedMs - before.waitedMs > WAIT_SHARE * (toMs - fromMs)) waits.push({ fromMs, toMs })
    before = now
  }, WAIT_PERIOD_MS)
  signal.addEventListener('abort', () => clearInterval(timer), { once: true })
  return waits
}

/**
 * Waits without a timeout until the node has caught up and is ready. Returns false if `signal` is aborted first, and
 * throws if the node exits.
 */
async function isReadyBefore(signal: AbortSignal, node: RunningNode): Promise<boolean> {
  const aborted = new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }))
  while (!signal.aborted) {
    try {
      await Promise.race([node.ready(), aborted])
      return !signal.aborted
    } catch (error) {
      // The wait timed out. The node still runs, so wait again.
      if (!node.process.isRunning) throw error
    }
  }
  return false
}

interface Outcome {
  readonly result: LoadResult
  readonly marks: readonly Mark[]
  /** Wall-clock time in milliseconds. */
  readonly beganAtMs: number
  /** The rate, as a fraction of the saturation throughput. */
  readonly share: number
  readonly rate: number
  readonly seconds: number
  /** Probe results from before the load. */
  readonly quiet: Probed
  /** Probe results from during the load. */
  readonly probe: Probed
  /** The leader's CPU waits during the load; undefined if the kernel does not count them. */
  readonly waits: readonly Wait[] | undefined
}

function reportOf(outcome: Outcome): LongRun {
  const { result, marks, beganAtMs, share, rate, seconds, quiet, probe, waits } = outcome
  const { latency, series } = result
  const stalls = series.filter(({ max }) => max > STALL_MICROS)
  const stoodStill = stalls.filter(({ second }) => hadProbe(outcome, second, ({ late }) => late))
  const wroteSlowly = stalls.filter(({ second }) => hadProbe(outcome, second, ({ write }) => write))
  const waited = stalls.filter(({ second }) => hasWaited(outcome, second))
  const calm = series.filter((each) => !stalls.includes(each))
  const waitedCalmly = calm.filter(({ second }) => hasWaited(outcome, second))
  const unexplained = stalls.filter((each) => ![stoodStill, wroteSlowly, waited].some((some) => some.includes(each)))
  const row = [
    String(rate),
    String(seconds),
    ...[latency.p50, latency.p99, latency.p999, latency.max].map(milliseconds),
    `${stalls.length} of ${series.length}`,
    `${stoodStill.length} of ${stalls.length}`,
    `${wroteSlowly.length} of ${stalls.length}`,
    waits === undefined
      ? 'not counted by this kernel'
      : `${waited.length} of ${stalls.length}; without a stall: ${waitedCalmly.length} of ${calm.length}`,
    `${unexplained.length} of ${stalls.length}`,
    milliseconds(result.generatorLag.max),
    String(result.errors),
  ]
  const points = (pick: 'p50' | 'p99' | 'max'): [number, number][] =>
    series.map((second) => [second.second, Math.max(0.01, second[pick] / 1_000)])
  return {
    tables: [
      {
        title: `Long run of puts at ${share} of the saturation, open loop (ms)`,
        head: [
          'a second',
          'seconds',
          'p50',
          'p99',
          'p99.9',
          'max',
          'seconds with a stall over 50 ms',
          probe.goesFirst
            ? `of these, a processor stood still for over ${HELD_UP_MS} ms`
            : `of these, the probe had no processor for over ${HELD_UP_MS} ms`,
          `of these, the probe's write took over ${HELD_UP_MS} ms`,
          `of these, the leader's main thread had no processor for over ${WAIT_PERIOD_MS * WAIT_SHARE} of ${WAIT_PERIOD_MS} ms`,
          'unexplained',
          "generator's lag max",
          'errors',
        ],
        rows: [row],
      },
      {
        title: 'The probe: a process on each processor that sleeps for 10 ms and writes 4 KiB, synced, repeatedly (ms)',
        head: [
          '',
          'seconds',
          'longest delay of a wake-up',
          'slowest write',
          `seconds in which either exceeded ${HELD_UP_MS} ms`,
        ],
        rows: [probeRow('before the run, without load', quiet), probeRow('during the run', probe)],
      },
    ],
    charts: [
      {
        name: 'latency-long-run',
        chart: {
          title: `Quorate: ${rate} puts a second, by the second in which they were due`,
          xLabel: 'seconds',
          yLabel: 'ms',
          isLogY: true,
          series: [
            ...(['p50', 'p99', 'max'] as const).map((name) => ({ name, points: points(name) })),
            {
              name: 'the probe, worst',
              points: probe.seconds.map((each): [number, number] => [
                Math.max(0, (each.atMs - beganAtMs) / 1_000),
                worst(each),
              ]),
            },
          ],
          marks,
        },
      },
    ],
    notes: [
      "Latencies include pauses of the generator. Compare a stall with the generator's lag before you blame the store.",
      probe.goesFirst
        ? 'The probe runs with real-time priority: when it wakes up late, its processor stood still. Its writes wait for the disk like those of the nodes.'
        : 'The probe ran without real-time priority, which needs root. Its delays before the run come from the machine; during the run the nodes may cause them as well.',
    ],
    raw: { result, marks, quiet, probe, waits },
  }
}

const probeRow = (name: string, { seconds }: Probed): string[] => [
  name,
  String(seconds.length),
  milliseconds(1_000 * Math.max(...seconds.map(({ late }) => late))),
  milliseconds(1_000 * Math.max(...seconds.map(({ write }) => write))),
  String(seconds.filter(isSlow).length),
]

const worst = ({ late, write }: ProbedSecond): number => Math.max(0.01, late, write)
const isSlow = (second: ProbedSecond): boolean => worst(second) > HELD_UP_MS

/** Whether the probe was delayed in that second of the load or right after it. */
function hadProbe({ beganAtMs, probe }: Outcome, second: number, pick: (probed: ProbedSecond) => number): boolean {
  return probe.seconds.some(
    (probed) => pick(probed) > HELD_UP_MS && isMeanwhile(beganAtMs + second * 1_000, probed.atMs, probed.atMs + 1_000),
  )
}

const hasWaited = ({ beganAtMs, waits }: Outcome, second: number): boolean =>
  waits?.some(({ fromMs, toMs }) => isMeanwhile(beganAtMs + second * 1_000, fromMs, toMs)) ?? false

/**
 * Whether an interval overlaps the second that starts at `secondMs`. Half of the next second is included, because
 * requests that were due in that second may still be in progress.
 */
const isMeanwhile = (secondMs: number, fromMs: number, toMs: number): boolean =>
  toMs > secondMs && fromMs < secondMs + 1_500
