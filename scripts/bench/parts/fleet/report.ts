// The tables of the fleet part.
import { mebibytes, whole } from '../../format.ts'
import type { Table } from '../part.ts'
import type { FaultEffect } from './faults.ts'
import type { IdleCost } from './idle-cost.ts'

interface FleetRow {
  readonly build: string
  readonly clients: number
}

export type IdleRow = FleetRow & IdleCost
export type FaultRow = FleetRow & FaultEffect & { readonly fault: string }

const seconds = (ms: number): string => (ms === Infinity ? 'not reached' : (ms / 1_000).toFixed(2))
const percent = (cores: number): string => (100 * cores).toFixed(1)

/** Returns a table whose first column names the build, if there is more than one. */
function tableOf<Row extends FleetRow>(
  title: string,
  rows: readonly Row[],
  columns: Readonly<Record<string, (row: Row) => string>>,
): Table {
  const hasBaseline = rows.some(({ build }) => build !== rows[0]!.build)
  const all = { ...(hasBaseline ? { Build: ({ build }: Row) => build } : {}), ...columns }
  return { title, head: Object.keys(all), rows: rows.map((row) => Object.values(all).map((cell) => cell(row))) }
}

export const faultTable = (rows: readonly FaultRow[]): Table =>
  tableOf('Faults', rows, {
    Clients: ({ clients }) => whole(clients),
    Fault: ({ fault }) => fault,
    'Expired registrations': ({ expired }) => whole(expired),
    'Writes resume, s': ({ writesResumeMs }) => seconds(writesResumeMs),
    '99 % of mirrors current, s': ({ mirrorsP99Ms }) => seconds(mirrorsP99Ms),
    'All mirrors current, s': ({ mirrorsMaxMs, stale }) =>
      stale > 0 ? `${whole(stale)} still stale` : seconds(mirrorsMaxMs),
  })

export const idleTable = (rows: readonly IdleRow[]): Table =>
  tableOf('Idle cost', rows, {
    Clients: ({ clients }) => whole(clients),
    'Connections per client': ({ connections, clients }) => (connections.reduce((a, b) => a + b) / clients).toFixed(1),
    'Connections by node, leader first': ({ connections }) => connections.map((count) => whole(count)).join(' / '),
    "Servers' CPU, % of a core": ({ serverCores }) => percent(serverCores),
    "Clients' CPU, % of a core": ({ clientCores }) => percent(clientCores),
    'Memory by node, MiB': ({ nodeBytes }) => nodeBytes.map((bytes) => mebibytes(bytes)).join(' / '),
    "Clients' memory, MiB": ({ clientBytes }) => mebibytes(clientBytes),
  })
