// Measures the write outage after the leader is killed or suspended. Faults occur at random times under 1,000 writes
// per second to all nodes.
import { temporaryFolder } from '../cleanup.ts'
import { rangeCell, whole } from '../format.ts'
import { summarize } from '../statistics.ts'
import { Attempts } from './attempt.ts'
import { KILL, STOP } from './failover/faults.ts'
import { FREEZE_MS, runSeries, steadyRate, type Series } from './failover/series.ts'
import { storesOf, type BenchContext, type Part, type PartResult, type Table } from './part.ts'

interface Row extends Series {
  readonly fault: string
  readonly store: string
  /** Writes per second. */
  readonly rate: number
}

const NOTES = [
  'Open loop: writes go to the three nodes in turn and time out after a second. Errors are the writes that timed out or failed during an outage.',
]

export const failover: Part = {
  name: 'failover',
  runs: 'always',
  budgetSeconds: (context) => storesOf(context) * (10 + 9 * context.faults),
  summary: 'write outage when the leader is killed or frozen',
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const attempts = new Attempts(context, 'failover')
  const rows: Row[] = []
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
      } finally {
        await system.stop()
      }
    })
  }
  const notes = [...rows.map((row) => historyNote(row)), ...NOTES]
  if (context.etcd === undefined) notes.push('etcd was not measured.')
  return {
    title: 'Failover',
    tables: [outageTable(rows, context.faults), loadTable(rows)],
    notes,
    failures: attempts.failures,
    raw: rows,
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
    caption: `Each fault occurs ${faults} times with the store's default election timeout, under ${loads}; a freeze lasts ${FREEZE_MS / 1_000} s, because a shorter one [lengthens Quorate's next timeout](../reference/guarantees.md#slowness).`,
  }
}

const loadTable = (rows: readonly Row[]): Table => ({
  title: 'Writes during the faults',
  isDetail: true,
  head: ['', 'Store', 'Writes per second', 'Errors'],
  rows: rows.map(({ fault, store, rate, successes, errors }) => [
    fault,
    store,
    whole(rate),
    `${errors} of ${successes + errors}`,
  ]),
})

const historyNote = ({ fault, store, history }: Row): string =>
  `${fault}, ${store}: linearizable history of ${history.operations} operations, and ${history.unknown} writes with an unknown outcome.`
