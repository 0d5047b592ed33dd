// Runs the same workload with etcd's Go client alternately against Quorate and etcd.
import { temporaryFolder } from '../cleanup.ts'
import { spread } from '../goals.ts'
import { GO_LOAD_INSTALL, runGoLoad } from '../load/go-load.ts'
import type { LoadResult } from '../load/load-result.ts'
import { BENCH_KEYS, BENCH_VALUE_BYTES } from '../load/requests.ts'
import { CpuMeter } from '../measure.ts'
import { pairwiseRatio, summarize } from '../statistics.ts'
import type { RunningSystem } from '../systems/system.ts'
import { Attempts } from './attempt.ts'
import { assertClean, DEFAULTS, fillKeys, LEAD_IN_SECONDS, milliseconds } from './drivers.ts'
import type { BenchContext, Part, PartResult, Table } from './part.ts'

const KINDS = ['put', 'get'] as const
const CALLERS = [1, 64, 256]
const STORES = ['quorate', 'etcd'] as const
type Kind = (typeof KINDS)[number]
type Store = (typeof STORES)[number]
/** The warm-up is long enough for V8 to compile the hot paths. */
const WARM_UP_SECONDS = 8

interface Measurement {
  readonly store: Store
  readonly kind: Kind
  readonly callers: number
  readonly round: number
  readonly result: LoadResult
  /** Total CPU time of the servers per call, in microseconds. */
  readonly cpu: number
}

export const goClient: Part = {
  name: 'go-client',
  runs: 'full',
  summary: "puts and gets of etcd's Go client, against Quorate and against etcd",
  estimateSeconds: ({ rounds, seconds }) => 50 + rounds * (seconds + 2) * 12,
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const { etcd, etcdLoad } = context
  const part = { title: "etcd's Go client", charts: [], goals: [] }
  if (etcd === undefined || etcdLoad === undefined)
    return { ...part, tables: [], notes: [`left out: it needs etcd (Debian: ${GO_LOAD_INSTALL.etcd})`], raw: [] }
  const attempts = new Attempts(context, 'go-client')
  const systems = new Map<Store, RunningSystem>()
  try {
    for (const [store, system] of [['quorate', context.quorate] as const, ['etcd', etcd] as const]) {
      const running = await system.start(temporaryFolder(store), { nodes: 3 })
      systems.set(store, running)
      await fillKeys(context, running, store, DEFAULTS)
      context.progress(`warming up: ${system.name}`)
      for (const op of KINDS) await drive(etcdLoad, running, { op, clients: 64, seconds: WARM_UP_SECONDS, seed: 0 })
    }
    const measurements: Measurement[] = []
    for (let round = 0; round < context.rounds; round++) {
      for (const kind of KINDS) {
        for (const callers of CALLERS) {
          for (const store of round % 2 === 0 ? STORES : STORES.toReversed()) {
            const what = `${kind.toUpperCase()}, ${callers} callers, ${store}, round ${round + 1}`
            const load = { op: kind, clients: callers, seconds: context.seconds, seed: round + 1 }
            const found = await attempts.make(what, () => measure(etcdLoad, systems.get(store)!, load))
            if (found === undefined) continue
            measurements.push({ store, kind, callers, round, ...found })
            context.progress(`${what}: ${found.result.perSecond.toFixed(0)} a second, ${found.cpu.toFixed(1)} µs`)
          }
        }
      }
    }
    return { ...part, tables: [table(measurements)], notes: [], failures: attempts.failures, raw: measurements }
  } finally {
    await Promise.all([...systems.values()].map((system) => system.stop()))
  }
}

interface Load {
  readonly op: Kind
  readonly clients: number
  readonly seconds: number
  readonly seed: number
}

const drive = (program: string, { urls }: RunningSystem, load: Load): Promise<LoadResult> =>
  runGoLoad(program, { ...load, keys: BENCH_KEYS, valueBytes: BENCH_VALUE_BYTES, endpoints: urls.slice(0, 1) })

async function measure(
  program: string,
  system: RunningSystem,
  load: Load,
): Promise<Pick<Measurement, 'result' | 'cpu'>> {
  await drive(program, system, { ...load, seconds: LEAD_IN_SECONDS })
  const meter = new CpuMeter(system.processes)
  const result = await drive(program, system, load)
  assertClean('the Go client', result)
  const micros = Object.values(meter.spent()).reduce((sum, spent) => sum + spent, 0)
  return { result, cpu: micros / result.operations }
}

function table(measurements: readonly Measurement[]): Table {
  const rate = ['Quorate, a second', 'etcd, a second', 'Quorate / etcd']
  const cpu = ['Quorate, CPU µs a call', 'etcd, CPU µs a call', 'Quorate / etcd']
  const p50 = ['Quorate, p50 ms', 'etcd, p50 ms', 'Quorate / etcd']
  const rows = KINDS.flatMap((kind) =>
    CALLERS.map((callers) => {
      const taken = measurements.filter((found) => found.kind === kind && found.callers === callers)
      const numbers = [
        compared(
          taken,
          ({ result }) => result.perSecond,
          (value) => value.toFixed(0),
        ),
        compared(
          taken,
          (found) => found.cpu,
          (value) => value.toFixed(0),
        ),
        compared(taken, ({ result }) => result.latency.p50, milliseconds),
      ]
      return [kind.toUpperCase(), String(callers)].concat(...numbers)
    }),
  )
  return { title: 'Three nodes', head: ['', 'callers', ...rate, ...cpu, ...p50], rows }
}

/** Returns three table cells: Quorate's median, etcd's median, and a summary of the per-round ratios. */
function compared(
  measurements: readonly Measurement[],
  valueOf: (found: Measurement) => number,
  words: (value: number) => string,
): string[] {
  const of = (store: Store): readonly Measurement[] => measurements.filter((found) => found.store === store)
  const pairs = of('quorate').flatMap((ours) => {
    const theirs = of('etcd').find(({ round }) => round === ours.round)
    return theirs === undefined ? [] : [[valueOf(ours), valueOf(theirs)] as const]
  })
  if (pairs.length === 0) return ['', '', '']
  const [ours, theirs] = [pairs.map(([value]) => value), pairs.map(([, value]) => value)]
  const ratio = spread(pairwiseRatio(ours, theirs), (share) => share.toFixed(2))
  return [words(summarize(ours).median), words(summarize(theirs).median), ratio]
}
