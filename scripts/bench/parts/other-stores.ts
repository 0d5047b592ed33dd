// Compares Quorate's HTTP throughput with NATS, with ZooKeeper, and with a Fastify process that writes to a Map.
import { GO_LOAD_INSTALL, runGoLoad } from '../load/go-load.ts'
import { BENCH_KEYS, BENCH_VALUE_BYTES } from '../load/requests.ts'
import { assertFilled } from '../load/run-load.ts'
import { NATS_INSTALL } from '../systems/nats.ts'
import { ceiling } from '../systems/reference-servers.ts'
import { ZOOKEEPER_INSTALL } from '../systems/zookeeper.ts'
import { reached, Results } from './comparison/results.ts'
import { Comparison, secondsPerTrial } from './comparison/rounds.ts'
import type { RoundOptions, Workload } from './comparison/rounds.ts'
import { Testbed } from './comparison/testbed.ts'
import type { Trial } from './comparison/testbed.ts'
import type { BenchContext, Part, PartResult } from './part.ts'

const DATA = { keys: BENCH_KEYS, valueBytes: BENCH_VALUE_BYTES }
const CALLERS = 256
/** NATS has no transactions, so its keys are written one by one, by this many clients. */
const FILLERS = 64
/** The warm-up lasts this many times as long as a measurement, because the JVM compiles slowly. */
const WARM_UP_FACTOR = 4
const KINDS = ['put', 'get'] as const
const INSTALL = { nats: NATS_INSTALL, zookeeper: ZOOKEEPER_INSTALL }

type TrialOf = (kind: (typeof KINDS)[number]) => Trial | undefined

const optionsOf = ({ seconds }: BenchContext): RoundOptions => ({
  warmUpSeconds: WARM_UP_FACTOR * seconds,
  hasLeadIn: true,
})

export const otherStores: Part = {
  name: 'other-stores',
  runs: 'all',
  summary: 'PUT and GET against NATS, ZooKeeper, and Fastify with a Map',
  estimateSeconds: (context) =>
    (2 + [context.nats, context.zookeeper].filter(Boolean).length) *
    (10 + KINDS.length * secondsPerTrial(context, optionsOf(context))),
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const testbed = new Testbed(context, DATA)
  try {
    const ours = await testbed.start(context.quorate, 'quorate')
    const fastify = await testbed.start(ceiling)
    const others = new Map<string, TrialOf>([
      [ceiling.name, (kind) => testbed.wrk(fastify, { kind, connections: CALLERS })],
    ])
    const notes: string[] = []
    for (const name of ['nats', 'zookeeper'] as const) {
      const store = context[name]
      const subject = await testbed.start(store?.system)
      if (store === undefined || subject === undefined) {
        notes.push(`${name} is not installed (Debian: ${INSTALL[name]}; ${GO_LOAD_INSTALL[name]}).`)
        continue
      }
      assertFilled(
        await runGoLoad(store.load, { ...DATA, endpoints: subject.system.urls, op: 'fill', clients: FILLERS }),
      )
      others.set(subject.name, (op) => testbed.go(subject, { op, clients: CALLERS }, store.load))
    }
    const workloads = KINDS.map((kind): Workload => ({
      name: kind.toUpperCase(),
      trials: [
        testbed.wrk(ours, { kind, connections: CALLERS }),
        ...[...others.values()].map((trialOf) => trialOf(kind)),
      ],
    }))
    const comparison = new Comparison(context, 'other-stores', testbed)
    await comparison.run(workloads, optionsOf(context))
    const results = new Results(comparison.samples)
    const tables = [...others.keys()].map((other, at) => {
      const pairs = workloads.map(({ name, trials }) => ({ name, trials: [trials[0], trials[at + 1]] }))
      return results.rateTable(other, ['Quorate', other], pairs)
    })
    const [ourPut, fastifyPut] = workloads[0]!.trials
    const goals = reached('ceiling', results.ratio(ourPut, fastifyPut))
    return { title: 'Other stores', tables, charts: [], goals, ...comparison.summary(notes) }
  } finally {
    await testbed.stop()
  }
}
