// The tables of the fleet part.
import { mebibytes, NOT_MEASURED, onePlace, whole } from '../../format.ts'
import { TLS_GROUP } from '../../load/fleet/key-exchange.ts'
import { TTL_SECONDS } from '../../load/workloads/store-client.ts'
import type { Table } from '../part.ts'
import { OBSERVED_MS_MAX, OBSERVED_MS_MIN } from './faults.ts'
import { HOSTS, type FleetSetup } from './running-fleet.ts'
import type { FleetSearch } from './search.ts'
import { hasHeld, type FleetOutcome, type FleetTrialResult } from './trial.ts'

export interface FleetRow extends FleetTrialResult {
  readonly store: string
  readonly clients: number
  readonly fault: string
}

export const nameOfSetup = ({ store, hasTls }: FleetSetup): string => `${store.name}${hasTls ? ', TLS' : ''}`

export const limitTable = (searches: ReadonlyMap<FleetSetup, FleetSearch>): Table => ({
  title: 'Clients that hold through a rolling restart',
  head: ['', 'Largest fleet that held', 'Smallest fleet that failed', 'That fleet with pauses'],
  rows: [...searches].map(([setup, search]) => [nameOfSetup(setup)].concat(limitCells(search))),
  caption: `Each client mirrors a prefix and registers a key with a TTL of ${TTL_SECONDS} s, and a fleet holds if no registration expires and all clients have recovered ${OBSERVED_MS_MAX / 1_000} s after the fault has ended; a mirror's delay can be longer, because it includes time during the fault.`,
})

function limitCells(search: FleetSearch): string[] {
  const { largestHeld, smallestFailed, paused } = search
  const absent = search.next()?.pauseSeconds === 0 ? NOT_MEASURED : 'none'
  const sizes = [largestHeld, smallestFailed].map((size) => (size === undefined ? absent : whole(size)))
  if (paused === undefined) return [...sizes, smallestFailed === undefined ? '' : NOT_MEASURED]
  return [...sizes, `${paused.hasHeld ? 'held' : 'failed'} with ${paused.pauseSeconds} s`]
}

export const trialTable = (rows: readonly FleetRow[]): Table => ({
  title: `All trials, with ${TLS_GROUP} for TLS`,
  head: [
    '',
    'Clients',
    'Fault',
    'Result',
    'Duration, s',
    'Expired',
    'Slowest mirror, s',
    "Servers' CPU, s",
    "Clients' CPU, s",
    'Handshakes per client',
  ],
  rows: rows.map(({ store, clients, fault, outcome }) => [
    store,
    whole(clients),
    fault,
    ...outcomeCells(outcome, clients),
  ]),
  caption: `CPU time and completed TLS handshakes cover the duration of the fault and the next ${OBSERVED_MS_MIN / 1_000} s.`,
})

const clientsText = (count: number): string => (count === 1 ? '1 client' : `${whole(count)} clients`)

function outcomeCells(outcome: FleetOutcome, clients: number): string[] {
  if (outcome.kind !== 'observed') return [outcome.kind, '', '', '', '', '', '']
  const { faultMs, expired, unhealthy, mirrorsMaxMs, cpu, handshakes } = outcome
  return [
    hasHeld(outcome) ? 'held' : 'failed',
    onePlace(faultMs / 1_000),
    whole(expired),
    unhealthy > 0 ? `${clientsText(unhealthy)} did not recover` : onePlace(mirrorsMaxMs / 1_000),
    onePlace(cpu.servers / 1e6),
    onePlace(cpu.clients / 1e6),
    handshakes === undefined ? '' : onePlace(handshakes / clients),
  ]
}

export const idleTable = (rows: readonly FleetRow[]): Table => ({
  title: 'An idle fleet',
  head: [
    '',
    'Clients',
    'Connections per client',
    "Servers' CPU, % of a core",
    "Clients' CPU, % of a core",
    'Largest node, MiB',
    'Clients, MiB',
  ],
  rows: rows.flatMap(({ store, clients, idle }) => {
    if (idle === undefined) return []
    const { connections, serverCores, clientCores, nodeBytes, clientBytes } = idle
    const perClient = onePlace(connections.reduce((a, b) => a + b) / clients)
    const cpu = [onePlace(100 * serverCores), onePlace(100 * clientCores)]
    return [[store, whole(clients), perClient, ...cpu, mebibytes(Math.max(...nodeBytes)), mebibytes(clientBytes)]]
  }),
  caption: `Memory is private memory, and includes the runtime of the ${HOSTS} processes that host the clients.`,
})
