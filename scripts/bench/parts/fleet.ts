// Measures what thousands of idle clients cost, and whether they keep their registrations and mirrors through faults.
import { whole } from '../format.ts'
import type { System } from '../systems/system.ts'
import { Attempts } from './attempt.ts'
import { FLEET_FAULTS, observe, OBSERVED_MS_MAX, OBSERVED_MS_MIN } from './fleet/faults.ts'
import { idleCost } from './fleet/idle-cost.ts'
import { faultTable, idleTable, type FaultRow, type IdleRow } from './fleet/report.ts'
import { HOSTS, RunningFleet } from './fleet/running-fleet.ts'
import type { BenchContext, Part, PartResult, Table } from './part.ts'

/** A client renews its registration at this interval. The idle cost is measured over a multiple of it. */
const RENEWAL_MS = 5_000

const NOTES = [
  `The clients run in ${HOSTS} processes, with default settings. Each has one registration and one mirror. Memory is private memory, without mapped files.`,
  `A fault is observed for ${OBSERVED_MS_MIN / 1_000} s after writes resume, and for up to ${OBSERVED_MS_MAX / 1_000} s if a client has not recovered. A killed or frozen leader stays down meanwhile.`,
  'Times count from the loss of a node, when a mirrored key is written. A rolling restart reports the worst of its three steps. After an outage, times count from the start of the nodes.',
]

interface Rows {
  readonly idle: IdleRow[]
  readonly faults: FaultRow[]
}

export const fleet: Part = {
  name: 'fleet',
  runs: 'default',
  summary: 'thousands of clients with a registration and a mirror: idle cost, and failover',
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const attempts = new Attempts(context, 'fleet')
  const rows: Rows = { idle: [], faults: [] }
  for (const clients of context.fleetSizes)
    for (const build of [context.quorate, context.baseline])
      if (build !== undefined)
        await attempts.make(`${whole(clients)} clients, ${build.name}`, () => measure(context, build, clients, rows))
  const tables = [faultTable(rows.faults), idleTable(rows.idle)].filter((table) => table.rows.length > 0)
  return { title: 'A fleet of clients', tables, notes: NOTES, failures: attempts.failures, raw: rows }
}

/** The faults hit the same fleet one after another. A fleet that a fault has damaged is replaced. */
async function measure(context: BenchContext, build: System, clients: number, rows: Rows): Promise<void> {
  const label = { build: build.name, clients }
  const progress = (line: string): void => context.progress(`${whole(clients)} clients, ${build.name}: ${line}`)
  const start = (): Promise<RunningFleet> => {
    progress('starting')
    return RunningFleet.start(build, clients)
  }
  let running = await start()
  try {
    progress('measuring the idle cost')
    rows.idle.push({ ...label, ...(await idleCost(running, RENEWAL_MS * Math.ceil(context.seconds))) })
    progress(describe(idleTable(rows.idle.slice(-1))))
    let isIntact = true
    for (const fault of context.fleetFaults.map((name) => FLEET_FAULTS.get(name)!)) {
      if (!isIntact) running = await running.stop().then(start)
      const effect = await observe(running, fault)
      isIntact = effect.hasRecovered
      rows.faults.push({ ...label, fault: fault.name, ...effect })
      progress(describe(faultTable(rows.faults.slice(-1))))
    }
  } finally {
    await running.stop()
  }
}

/** Formats the only row of a table as a line of progress, without the number of clients. */
const describe = ({ head, rows }: Table): string =>
  head
    .map((name, at) => `${name}: ${rows[0]![at]!}`)
    .slice(1)
    .join('; ')
