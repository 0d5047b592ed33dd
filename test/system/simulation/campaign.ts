// Runs a campaign: each worker process runs one seed at a time, and the reports are aggregated.
import { fork, type ChildProcess } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { SeedResult } from './run-seed.ts'
import { addCounts, type SituationCounts } from './situations.ts'
import type { Measure } from './slow/worst-times.ts'
import type { SwarmChoice } from './swarm.ts'

const WORKER = fileURLToPath(new URL('seed-worker.ts', import.meta.url))

/** The message to a worker. */
export interface SeedTask {
  readonly seed: number
  readonly choice: SwarmChoice
  /** Runs it twice and compares. */
  readonly isChecked: boolean
}

export interface SeedReport extends SeedResult {
  readonly cpuSeconds: number
}

export interface CampaignOptions {
  readonly from: number
  /** Seeds to run; undefined: until the time is over. */
  readonly seeds: number | undefined
  readonly minutes: number | undefined
  readonly choice: SwarmChoice
  readonly workers: number
  /** Every seed divisible by this number is run twice; 1 = all, 0 = none. */
  readonly checkEvery: number
  /** Aborting ends the campaign after the seeds under way. */
  readonly signal?: AbortSignal
  readonly onReport?: (report: SeedReport, totals: Totals) => void
}

export interface Totals {
  seeds: number
  failed: SeedReport[]
  undecided: number[]
  /** Histories that the log's order did not explain. */
  searched: number
  simulatedMs: number
  events: number
  operations: number
  answered: number
  entries: number
  cpuSeconds: number
  cpuSecondsMax: number
  readonly situations: SituationCounts
  readonly worst: Partial<Record<Measure, { readonly ms: number; readonly seed: number }>>
  /** The next seed to begin with. */
  next: number
}

export async function runCampaign(options: CampaignOptions): Promise<Totals> {
  const totals: Totals = {
    seeds: 0,
    failed: [],
    undecided: [],
    searched: 0,
    simulatedMs: 0,
    events: 0,
    operations: 0,
    answered: 0,
    entries: 0,
    cpuSeconds: 0,
    cpuSecondsMax: 0,
    situations: {},
    worst: {},
    next: options.from,
  }
  const endMs = options.minutes === undefined ? Infinity : performance.now() + options.minutes * 60_000
  const take = (): number | undefined => {
    const isOver = performance.now() >= endMs || totals.failed.length > 0 || options.signal?.aborted === true
    if (isOver || totals.next - options.from >= (options.seeds ?? Infinity)) return undefined
    return totals.next++
  }
  await Promise.all(Array.from({ length: options.workers }, () => work(options, totals, take)))
  return totals
}

async function work(options: CampaignOptions, totals: Totals, take: () => number | undefined): Promise<void> {
  const child = fork(WORKER, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
  try {
    for (let seed = take(); seed !== undefined; seed = take()) {
      const isChecked = options.checkEvery > 0 && seed % options.checkEvery === 0
      const report = await order(child, { seed, choice: options.choice, isChecked })
      add(totals, report)
      options.onReport?.(report, totals)
    }
  } finally {
    child.disconnect()
  }
}

function order(child: ChildProcess, what: SeedTask): Promise<SeedReport> {
  return new Promise((resolve, reject) => {
    const lost = (code: number | null): void =>
      reject(new Error(`the process that ran seed ${what.seed} ended with ${code}`))
    child.once('exit', lost)
    child.once('message', (report: SeedReport) => {
      child.off('exit', lost)
      resolve(report)
    })
    child.send(what)
  })
}

function add(totals: Totals, report: SeedReport): void {
  totals.seeds++
  if (report.failure !== undefined) totals.failed.push(report)
  if (report.isSearched) totals.searched++
  if (report.isUndecided) totals.undecided.push(report.seed)
  totals.simulatedMs += report.simulatedMs
  totals.events += report.events
  totals.operations += report.operations
  totals.answered += report.answered
  totals.entries += report.entries
  totals.cpuSeconds += report.cpuSeconds
  totals.cpuSecondsMax = Math.max(totals.cpuSecondsMax, report.cpuSeconds)
  addCounts(totals.situations, report.situations)
  for (const [measure, ms] of Object.entries(report.worstMs) as [Measure, number][])
    if (ms >= (totals.worst[measure]?.ms ?? 0)) totals.worst[measure] = { ms, seed: report.seed }
}
