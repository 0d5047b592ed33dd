// Measures the write outage after the leader is killed or suspended. Faults occur at random times under 1,000 writes
// per second to all nodes. Further faults show how long the calls of Quorate's client wait.
import { temporaryFolder } from '../cleanup.ts'
import { rangeCell, whole } from '../format.ts'
import { summarize } from '../statistics.ts'
import { Attempts } from './attempt.ts'
import { CALLS_PER_SECOND, CLIENT_FAULTS, runClientTrial, type ClientTrial } from './failover/client-calls.ts'
import { KILL, STOP } from './failover/faults.ts'
import { FREEZE_MS, runSeries, steadyRate, type Series } from './failover/series.ts'
import { storesOf, type BenchContext, type Part, type PartResult, type Table } from './part.ts'
import { withRatioColumn } from './ratio-column.ts'

interface Row extends Series {
  readonly fault: string
  readonly store: string
  /** Writes per second. */
  readonly rate: number
}

interface ClientRow {
  readonly fault: string
  readonly store: string
  readonly trials: readonly ClientTrial[]
}

const NOTES = ['Open loop: writes go to the three nodes in turn and time out after a second.']

export const failover: Part = {
  name: 'failover',
  runs: 'always',
  budgetSeconds: (context) =>
    storesOf(context) * (10 + 9 * context.faults) +
    (context.isShort ? 0 : (context.baseline === undefined ? 1 : 2) * 17 * context.faults),
  summary: 'write outage and slowest call when the leader is killed or frozen',
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const attempts = new Attempts(context, 'failover')
  const rows: Row[] = []
  const clientRows: ClientRow[] = []
  for (const store of [context.quorate, context.etcd, context.baseline]) {
    if (store === undefined) continue
    await attempts.make(store.name, async () => {
      context.progress(`failover: starting ${store.name}`)
      const system = await store.start(temporaryFolder('failover'), { nodes: 3 })
      try {
        const cluster = { system, dialect: store === context.etcd ? 'etcd' : 'quorate' } as const
        const rate = await steadyRate(cluster)
        for (const fault of context.isShort ? [KILL] : [KILL, STOP]) {
          const onGap = (ms: number): void => context.progress(`${fault.name}, ${store.name}: ${whole(ms)} ms`)
          const series = await runSeries({ cluster, fault, count: context.faults, rate, onGap })
          rows.push({ ...series, fault: fault.name, store: store.name, rate })
        }
        if (store.clientModule === undefined || context.isShort) return
        for (const fault of CLIENT_FAULTS) {
          const trials: ClientTrial[] = []
          while (trials.length < context.faults) {
            trials.push(await runClientTrial(system, store.clientModule, fault))
            context.progress(`${fault.name}, ${store.name}: slowest call ${whole(trials.at(-1)!.slowestMs)} ms`)
          }
          clientRows.push({ fault: fault.name, store: store.name, trials })
        }
      } finally {
        await system.stop()
      }
    })
  }
  const notes = [...rows.map((row) => historyNote(row)), ...NOTES]
  if (context.etcd === undefined) notes.push('etcd was not measured.')
  return {
    title: 'Failover',
    tables: [
      withRatioColumn(outageTable(rows, context.faults)),
      ...(clientRows.length > 0 ? [clientTable(clientRows)] : []),
    ],
    notes,
    failures: attempts.failures,
    raw: [...rows, ...clientRows],
  }
}

function outageTable(rows: readonly Row[], faults: number): Table {
  const rates = new Map(rows.map(({ store, rate }) => [store, rate]))
  const stores = [...rates.keys()]
  const cell = (fault: string, store: string): string => {
    const found = rows.find((row) => row.fault === fault && row.store === store)
    return rangeCell(found && summarize(found.gapsMs), whole)
  }
  const loads = [...rates].map(([store, rate]) => `${whole(rate)} writes per second on ${store}`).join(' and ')
  return {
    title: 'Time without a successful write, ms',
    head: ['', ...stores],
    rows: [...new Set(rows.map(({ fault }) => fault))].map((fault) =>
      [fault].concat(stores.map((store) => cell(fault, store))),
    ),
    caption: `Each fault occurs ${faults} times with the store's default election timeout, at ${loads}; a freeze lasts ${FREEZE_MS / 1_000} s, because a shorter one [lengthens Quorate's next timeout](../reference/guarantees.md#slowness).`,
  }
}

const clientTable = (rows: readonly ClientRow[]): Table => ({
  title: 'Calls of the TypeScript client',
  head: ['', 'Store', 'Slowest call, ms', 'Failed calls'],
  rows: rows.map(({ fault, store, trials }) => [
    fault,
    store,
    rangeCell(summarize(trials.map(({ slowestMs }) => slowestMs)), whole),
    whole(trials.reduce((sum, { failed }) => sum + failed, 0)),
  ]),
  caption: `One client with default options makes ${CALLS_PER_SECOND} calls per second, alternating between puts and gets.`,
})

const historyNote = ({ fault, store, history }: Row): string =>
  `${fault}, ${store}: linearizable history of ${history.operations} operations, and ${history.unknown} writes with an unknown outcome.`
