// The faults that a fleet must survive, and the observation of their effect.
import { monotonicMs } from '../../load/commands.ts'
import { TTL_SECONDS } from '../../load/workloads/store-client.ts'
import type { RunningNode } from '../../systems/system.ts'
import { KILL, STOP, type Fault } from '../failover/faults.ts'
import type { FleetCpu, MirroredChange, RunningFleet } from './running-fleet.ts'

/** A client renews its registration at this interval. */
export const RENEWAL_MS = (TTL_SECONDS * 1_000) / 3
/** A lease that is no longer renewed after a fault expires within this time. */
export const OBSERVED_MS_MIN = TTL_SECONDS * 1_000 + RENEWAL_MS
/** The observation continues while any client has not recovered, up to this limit. */
export const OBSERVED_MS_MAX = 30_000
const EXIT_POLL_MS = 20
const OUTAGE_MS = 30_000

export interface FleetFault {
  readonly name: string
  /** The total of its deliberate waits. */
  readonly waitsMs: number
  /** The leader is the first of `nodes`. Returns the changes that were sent immediately after a node was lost. */
  inject(fleet: RunningFleet, nodes: readonly RunningNode[]): Promise<MirroredChange[]>
}

const ofLeader = ({ name, signal }: Fault): FleetFault => ({
  name,
  waitsMs: 0,
  async inject(fleet, nodes) {
    nodes[0]!.process.signal(signal)
    return [await fleet.change()]
  },
})

/** Each node gets SIGTERM when the previous one has been ready for `pauseSeconds`. */
export const rollingRestart = (pauseSeconds: number): FleetFault => ({
  name: pauseSeconds === 0 ? 'Restart' : `Restart, ${pauseSeconds} s pauses`,
  waitsMs: 2 * pauseSeconds * 1_000,
  async inject(fleet, nodes) {
    const changes: MirroredChange[] = []
    for (const node of nodes) {
      if (node !== nodes[0]) await fleet.pause(pauseSeconds * 1_000)
      node.process.signal('SIGTERM')
      do await fleet.pause(EXIT_POLL_MS)
      while (node.process.isRunning)
      node.process.start()
      changes.push(await fleet.change())
      await node.ready()
    }
    return changes
  },
})

const MAJORITY_LOST: FleetFault = {
  name: `Two nodes down for ${OUTAGE_MS / 1_000} s`,
  waitsMs: OUTAGE_MS,
  async inject(fleet, nodes) {
    const lost = nodes.slice(0, 2)
    for (const node of lost) node.process.signal(KILL.signal)
    await fleet.pause(OUTAGE_MS)
    for (const node of lost) node.process.start()
    return [await fleet.change()]
  },
}

/** The keys are the values of `--fleet-faults`. */
export const FLEET_FAULTS: ReadonlyMap<string, FleetFault> = new Map([
  ['restart', rollingRestart(0)],
  ['kill', ofLeader(KILL)],
  ['freeze', ofLeader(STOP)],
  ['outage', MAJORITY_LOST],
])

export interface FaultEffect {
  readonly expired: number
  /** The time that the fault itself took. A store that shuts down slowly gives its clients more time. */
  readonly faultMs: number
  /** The longest delay with which a change arrived at a mirror. */
  readonly mirrorsMaxMs: number
  /** Number of clients that lacked a change or reported a problem at the end. */
  readonly unhealthy: number
  /** From the start of the fault until `OBSERVED_MS_MIN` after its end. */
  readonly cpu: FleetCpu
  /** The TLS handshakes of all clients in the same period. Undefined without TLS. */
  readonly handshakes: number | undefined
}

/** The fleet cannot be used afterwards. */
export async function observe(fleet: RunningFleet, fault: FleetFault): Promise<FaultEffect> {
  const { nodes } = await fleet.system.leaderFirst()
  const revision = await fleet.writeMarker()
  const [before, startMs] = [fleet.cpuMicros(), monotonicMs()]
  const changes = await fault.inject(fleet, nodes)
  const endMs = monotonicMs()
  await fleet.pause(OBSERVED_MS_MIN)
  const [after, observedMs] = [fleet.cpuMicros(), monotonicMs()]
  const unhealthy = await fleet.unhealthyAt(endMs + OBSERVED_MS_MAX)
  let mirrorsMaxMs = 0
  for (const change of changes) mirrorsMaxMs = Math.max(mirrorsMaxMs, ...(await fleet.delaysMs(change)))
  const handshakes = await fleet.handshakes(startMs, observedMs)
  // Nodes that are still overloaded might not serve the listing.
  if (unhealthy > 0) await fleet.stopClients()
  return {
    expired: await fleet.expiredSince(revision),
    faultMs: endMs - startMs,
    mirrorsMaxMs,
    unhealthy,
    cpu: { servers: after.servers - before.servers, clients: after.clients - before.clients },
    handshakes,
  }
}
