// Measures throughput, latency, restart time and memory as the number of keys grows. Each store is filled in steps, and
// everything is measured after each step. The stores take turns.
import { totalmem } from 'node:os'
import type { Reached } from '../goals.ts'
import { spread } from '../goals.ts'
import { temporaryFolder } from '../cleanup.ts'
import { pairwiseRatio } from '../statistics.ts'
import type { RunningSystem } from '../systems/system.ts'
import { Attempts } from './attempt.ts'
import { DEFAULTS, LEAD_IN_SECONDS, assertClean, driversOf, fillKeys } from './drivers.ts'
import type { Driver } from './drivers.ts'
import { measurePoint, pointsCharts, pointsTable } from './measure-point.ts'
import type { Point } from './measure-point.ts'
import type { BenchContext, Part, PartResult } from './part.ts'
import { measureRestarts, residentOf, restartGoals, restartCharts, restartTable } from './restarts.ts'
import type { Restarts } from './restarts.ts'

const GiB = 1024 ** 3
const FEWEST_KEYS = 10_000
/** Minimum number of keys at which throughput is compared with that at FEWEST_KEYS. */
const GOAL_KEYS = 1_000_000
/** Inputs to the duration estimate: the fill rate, and the time that restarts take. */
const FILLED_PER_SECOND = 40_000
const RESTARTS_SECONDS = 10
const RESTART_SECONDS_PER_MILLION = 15
/** Duration of a new cluster's warm-up, which runs once for puts and once for gets. */
const WARM_UP_SECONDS = 8

export const keys: Part = {
  name: 'keys',
  runs: 'all',
  summary: 'throughput, latency, restart time after kill -9 and memory by number of keys',
  estimateSeconds(context) {
    const { keysMax, rounds, seconds } = context
    const point = 2 * (rounds + 2) * (seconds + 0.7)
    const grown = keysMax / FILLED_PER_SECOND + (keysMax / 1_000_000) * RESTART_SECONDS_PER_MILLION
    const compared =
      keysMax < GOAL_KEYS ? 0 : 5 + 2 * (WARM_UP_SECONDS + 2 * rounds * (LEAD_IN_SECONDS + seconds + 0.7))
    return driversOf(context).length * (5 + grown + stepsOf(context).length * (point + RESTARTS_SECONDS)) + compared
  },
  run,
}

function stepsOf({ keysMax }: BenchContext): number[] {
  const steps: number[] = []
  for (let count = FEWEST_KEYS; count <= keysMax; count *= 10) steps.push(count)
  return steps
}

interface Growing {
  readonly driver: Driver
  /** The initial leader is listed first. */
  readonly system: RunningSystem
  readonly steps: { readonly keys: number; readonly residentBytes: number }[]
}

async function run(context: BenchContext): Promise<PartResult> {
  const stores: Growing[] = []
  const points: Point[] = []
  const restarts: Restarts[] = []
  const left: Reached[] = []
  const tooLarge: string[] = []
  const attempts = new Attempts(context, 'keys')
  const largest = stepsOf(context).at(-1)!
  const comparedAt = largest < GOAL_KEYS ? undefined : largest
  try {
    for (const driver of driversOf(context)) {
      const system = await driver.system.start(temporaryFolder('keys'), { nodes: 3 })
      stores.push({ driver, system, steps: [] })
    }
    let open = stores
    for (const count of stepsOf(context)) {
      for (const store of open) {
        const note = whyTooLarge(store, count)
        if (note !== undefined) {
          tooLarge.push(note)
          context.progress(note)
          continue
        }
        const what = `${store.driver.name}, ${count} keys`
        const step = await attempts.make(what, () => grow(context, store, count))
        points.push(...(step?.points ?? []))
        if (step !== undefined && store === stores[0] && count === comparedAt) {
          const compared = await attempts.make(`${what}, compared with few keys`, () =>
            compareWithFewest(context, store, count),
          )
          left.push(...(compared ?? []))
        }
        const restarted =
          step &&
          (await attempts.make(`${what}, restarts`, () => measureRestarts(context, store.driver, store.system, step)))
        // Skip this store's remaining steps, because they would build on the failed one. The other store continues.
        if (restarted === undefined) open = open.filter((other) => other !== store)
        else restarts.push(restarted)
      }
    }
  } finally {
    await Promise.all(stores.map(({ system }) => system.stop()))
  }
  return {
    title: 'Keys, restarts and memory',
    tables: [pointsTable('keys', points), restartTable(restarts)],
    charts: [...pointsCharts('keys', points), ...restartCharts(restarts)],
    goals: [...restartGoals(restarts), ...left],
    notes: [
      'A node is ready when /readyz (Quorate) or /health (etcd) succeeds, polled every 10 ms. Memory is resident memory including mapped files; etcd maps its whole database.',
      ...tooLarge,
    ],
    failures: attempts.failures,
    raw: { points, restarts },
  }
}

/**
 * Returns an explanation if the store is not expected to fit in memory with `count` keys. The kernel would kill
 * processes, and memory pressure would distort the results even before that.
 */
function whyTooLarge({ driver, steps }: Growing, count: number): string | undefined {
  const [before, last] = steps.slice(-2)
  if (before === undefined || last === undefined) return undefined
  const bytesPerKey = (last.residentBytes - before.residentBytes) / (last.keys - before.keys)
  const expectedBytes = last.residentBytes + bytesPerKey * (count - last.keys)
  if (expectedBytes <= totalmem()) return undefined
  const [expected, here] = [expectedBytes, totalmem()].map((bytes) => `${(bytes / GiB).toFixed(1)} GiB`)
  return `${driver.name} is not measured with ${count.toLocaleString('en-US')} keys: its nodes would need about ${expected} of memory, and the machine has ${here}.`
}

interface Step {
  readonly keys: number
  readonly points: readonly Point[]
  readonly filledBytes: readonly number[]
}

async function grow(context: BenchContext, store: Growing, count: number): Promise<Step> {
  const { driver, system } = store
  const from = store.steps.at(-1)?.keys ?? 0
  context.progress(`keys: filling ${driver.system.name} from ${from} to ${count} keys`)
  // The previous step's restarts may have changed the leader.
  const leaderFirst = await system.leaderFirst()
  await fillKeys(context, leaderFirst, driver.dialect, { keys: count, valueBytes: DEFAULTS.valueBytes, from })
  const filledBytes = residentOf(leaderFirst)
  store.steps.push({ keys: count, residentBytes: filledBytes.reduce((sum, bytes) => sum + bytes, 0) })
  const place = { driver, system: leaderFirst, variable: 'keys', x: count, rounds: context.rounds }
  return { keys: count, points: await measurePoint(context, place, { ...DEFAULTS, keys: count }), filledBytes }
}

/**
 * Measures throughput relative to a new cluster with FEWEST_KEYS keys. It alternates between the two clusters, because
 * the machine's speed drifts.
 */
async function compareWithFewest(context: BenchContext, { driver, system }: Growing, keys: number): Promise<Reached[]> {
  context.progress(`keys: ${driver.system.name} with ${FEWEST_KEYS} keys, in turns with ${keys} keys`)
  const fresh = { keys: FEWEST_KEYS, system: await driver.system.start(temporaryFolder('fewest-keys'), { nodes: 3 }) }
  try {
    await fillKeys(context, fresh.system, driver.dialect, { ...DEFAULTS, keys: FEWEST_KEYS })
    const grown = { keys, system: await system.leaderFirst() }
    const perSecond = async (kind: 'put' | 'get', of: typeof grown, seconds = context.seconds): Promise<number> => {
      const asked = { ...DEFAULTS, kind, keys: of.keys }
      await driver.drive(of.system, { ...asked, seconds: LEAD_IN_SECONDS })
      return assertClean(`${kind}, ${of.keys} keys`, await driver.drive(of.system, { ...asked, seconds })).perSecond
    }
    const reached: Reached[] = []
    for (const kind of ['put', 'get'] as const) {
      await perSecond(kind, fresh, WARM_UP_SECONDS)
      const rates = { grown: [] as number[], fresh: [] as number[] }
      for (let round = 0; round < context.rounds; round++) {
        rates.grown.push(await perSecond(kind, grown))
        rates.fresh.push(await perSecond(kind, fresh))
      }
      const left = pairwiseRatio(rates.grown, rates.fresh)
      const share = spread(left, (value) => `${(100 * value).toFixed(0)} %`)
      const text = `${share} at ${keys.toLocaleString('en-US')} keys`
      context.progress(`keys: ${kind.toUpperCase()}: ${text}`)
      reached.push({ id: `growth-${kind}`, value: left.median, text })
    }
    return reached
  } finally {
    await fresh.system.stop()
  }
}
