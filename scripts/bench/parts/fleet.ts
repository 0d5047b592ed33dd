// Measures what thousands of idle clients cost, and how many keep their registrations and mirrors through faults.
import { whole } from '../format.ts'
import { median } from '../statistics.ts'
import { Attempts } from './attempt.ts'
import { FLEET_FAULTS, rollingRestart, type FleetFault } from './fleet/faults.ts'
import { idleTable, limitTable, nameOfSetup, trialTable, type FleetRow } from './fleet/report.ts'
import type { FleetSetup } from './fleet/running-fleet.ts'
import { FleetSearch, type SearchStep } from './fleet/search.ts'
import { hasHeld, runTrial, trialBudgetMs } from './fleet/trial.ts'
import type { BenchContext, Part, PartResult } from './part.ts'

/** The time to stop the last fleet before the part's deadline. */
const CLEANUP_MS = 10_000

/** Returns whether the fleet held, or undefined if the trial has no result. */
type Measure = (setup: FleetSetup, clients: number, fault: FleetFault) => Promise<boolean | undefined>

export const fleet: Part = {
  name: 'fleet',
  runs: 'by name',
  summary: 'the largest fleet of clients that holds through a rolling restart, and its idle cost',
  budgetSeconds,
  run,
}

const sizesOf = (context: BenchContext, { hasTls }: FleetSetup): readonly number[] =>
  hasTls ? context.fleetTlsSizes : context.fleetSizes

function setupsOf(context: BenchContext): FleetSetup[] {
  const { quorate, etcd, etcd3, baseline } = context
  const setups = [false, true].flatMap((hasTls) =>
    [quorate, etcd, baseline].flatMap((store): FleetSetup[] => {
      const module = store?.clientModule ?? etcd3
      if (store === undefined || module === undefined) return []
      return [{ store, module, dialect: store === etcd ? 'etcd' : 'quorate', hasTls }]
    }),
  )
  return setups.filter((setup) => sizesOf(context, setup).length > 0)
}

/** Faults other than the rolling restart run once at each size. */
const fixedTrials = (context: BenchContext): Parameters<Measure>[] =>
  context.fleetFaults
    .filter((name) => name !== 'restart')
    .flatMap((name) =>
      setupsOf(context).flatMap((setup) =>
        sizesOf(context, setup).map((size): Parameters<Measure> => [setup, size, FLEET_FAULTS.get(name)!]),
      ),
    )

const searchedSetups = (context: BenchContext): FleetSetup[] =>
  context.fleetFaults.includes('restart') ? setupsOf(context) : []

/** Covers each binary search, and one trial with a pause after it. Further pauses use any time that is left. */
function budgetSeconds(context: BenchContext): number {
  const trials = fixedTrials(context)
  for (const setup of searchedSetups(context)) {
    const sizes = sizesOf(context, setup)
    for (let step = 0; step < Math.log2(sizes.length + 1); step++)
      trials.push([setup, median(sizes), rollingRestart(0)])
    trials.push([setup, Math.max(...sizes), rollingRestart(context.fleetPauses[0] ?? 0)])
  }
  return trials.reduce((sum, [{ hasTls }, clients, fault]) => sum + trialBudgetMs(clients, hasTls, fault), 0) / 1_000
}

async function run(context: BenchContext): Promise<PartResult> {
  const attempts = new Attempts(context, 'fleet')
  const rows: FleetRow[] = []
  const notes = context.etcd3 === undefined ? ['etcd was not measured.'] : []
  const measure: Measure = async (setup, clients, fault) => {
    const store = nameOfSetup(setup)
    const label = `${store}, ${whole(clients)} clients, ${fault.name}`
    // A fleet that cannot start will not start for another fault either.
    if (rows.some((row) => row.store === store && row.clients === clients && row.outcome.kind === 'did not start'))
      return undefined
    context.progress(label)
    const measuresIdleCost = !setup.hasTls && !rows.some((row) => row.store === store && row.idle !== undefined)
    const plan = { setup, clients, fault, measuresIdleCost }
    const result = await attempts.make(label, () => runTrial(plan, context.deadlineMs - CLEANUP_MS))
    if (result === undefined) return undefined
    const { outcome } = result
    rows.push({ store, clients, fault: fault.name, ...result })
    if ('reason' in outcome) notes.push(`${label}: ${outcome.reason}`)
    context.progress(`${label}: ${describe(rows.at(-1)!)}`)
    return outcome.kind === 'out of time' ? undefined : hasHeld(outcome)
  }
  const searches = new Map(
    searchedSetups(context).map((setup) => [setup, new FleetSearch(sizesOf(context, setup), context.fleetPauses)]),
  )
  await runSearches(searches, measure)
  for (const trial of fixedTrials(context)) await measure(...trial)
  const names = setupsOf(context).map(nameOfSetup)
  rows.sort((a, b) => names.indexOf(a.store) - names.indexOf(b.store) || a.clients - b.clients)
  const tables = [limitTable(searches), trialTable(rows), idleTable(rows)].filter((table) => table.rows.length > 0)
  return { title: 'A fleet of clients', tables, notes, failures: attempts.failures, raw: rows }
}

/** Runs the most informative trials first, because the time may not suffice for all of them. */
async function runSearches(searches: ReadonlyMap<FleetSetup, FleetSearch>, measure: Measure): Promise<void> {
  const phases: readonly ((setup: FleetSetup, search: FleetSearch, step: SearchStep) => boolean)[] = [
    ({ hasTls }, _, { pauseSeconds }) => !hasTls && pauseSeconds === 0,
    (_, { largestHeld, smallestFailed }) => largestHeld === undefined && smallestFailed === undefined,
    ({ hasTls, dialect }, { paused }) => !hasTls && dialect === 'quorate' && paused === undefined,
    (_setup, _search, { pauseSeconds }) => pauseSeconds === 0,
    ({ hasTls }) => !hasTls,
    () => true,
  ]
  const active = new Map(searches)
  for (const isDue of phases)
    for (const [setup, search] of active)
      for (let step = search.next(); step !== undefined && isDue(setup, search, step); step = search.next()) {
        const result = await measure(setup, step.clients, rollingRestart(step.pauseSeconds))
        if (result === undefined) {
          active.delete(setup)
          break
        }
        search.record(step, result)
      }
}

/** Formats the results of a trial as a line of progress. */
const describe = (row: FleetRow): string =>
  [trialTable([row]), idleTable([row])]
    .flatMap(({ head, rows: [cells = []] }) => cells.map((cell, at) => `${head[at]!}: ${cell}`).slice(2))
    .join('; ')
