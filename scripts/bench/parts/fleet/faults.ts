// The faults that a fleet must survive, and the observation of their effect.
import { setTimeout as pause } from 'node:timers/promises'
import { monotonicMs } from '../../load/commands.ts'
import { percentile } from '../../statistics.ts'
import type { RunningNode } from '../../systems/system.ts'
import { KILL, STOP, type Fault } from '../failover/faults.ts'
import type { MirroredChange, RunningFleet } from './running-fleet.ts'

/**
 * The observation continues for at least this long after writes have resumed, so that a lease that is no longer renewed
 * expires within it. It is the default TTL plus one renewal interval.
 */
export const OBSERVED_MS_MIN = 20_000
/** The observation continues while any client has not recovered, up to this limit. */
export const OBSERVED_MS_MAX = 60_000
/** The pause between the writes that probe a cluster while a node shuts down. */
const PROBE_PAUSE_MS = 50

interface Injection {
  /** The changes that were sent immediately after a node was lost. */
  readonly changes: readonly MirroredChange[]
  /** The durations of any other writes during the fault. */
  readonly writesMs: readonly number[]
  /** Restores three running nodes. */
  undo(): Promise<void>
}

export interface FleetFault {
  readonly name: string
  /** The leader is the first of `nodes`. */
  inject(fleet: RunningFleet, nodes: readonly RunningNode[]): Promise<Injection>
}

const ofLeader = (fault: Fault): FleetFault => ({
  name: fault.name,
  async inject(fleet, nodes) {
    const leader = nodes[0]!
    leader.process.signal(fault.signal)
    const undo = (): Promise<void> => fault.undo(leader.process).then(() => leader.ready())
    return { changes: [await fleet.change()], writesMs: [], undo }
  },
})

/** Each node gets SIGTERM as soon as the previous one is ready again. */
const ROLLING_RESTART: FleetFault = {
  name: 'Rolling restart',
  async inject(fleet, nodes) {
    const changes: MirroredChange[] = []
    const writesMs: number[] = []
    for (const node of nodes) {
      node.process.signal('SIGTERM')
      const endMs = monotonicMs() + OBSERVED_MS_MAX
      while (node.process.isRunning) {
        const startMs = monotonicMs()
        if (startMs > endMs) throw new Error(`${node.name} did not exit within ${OBSERVED_MS_MAX} ms of SIGTERM`)
        await fleet.writeMarker()
        writesMs.push(monotonicMs() - startMs)
        await pause(PROBE_PAUSE_MS)
      }
      node.process.start()
      changes.push(await fleet.change())
      await node.ready()
    }
    return { changes, writesMs, undo: async () => {} }
  },
}

const OUTAGE_MS = 30_000

const MAJORITY_LOST: FleetFault = {
  name: `Two nodes down for ${OUTAGE_MS / 1_000} s`,
  async inject(fleet, nodes) {
    const lost = nodes.slice(0, 2)
    for (const node of lost) node.process.signal(KILL.signal)
    await pause(OUTAGE_MS)
    await Promise.all(lost.map((node) => KILL.undo(node.process)))
    return { changes: [await fleet.change()], writesMs: [], undo: async () => {} }
  },
}

/** The keys are the values of `--fleet-faults`. */
export const FLEET_FAULTS: ReadonlyMap<string, FleetFault> = new Map([
  ['kill', ofLeader(KILL)],
  ['freeze', ofLeader(STOP)],
  ['restart', ROLLING_RESTART],
  ['outage', MAJORITY_LOST],
])

export interface FaultEffect {
  readonly expired: number
  /** The duration of the slowest write. */
  readonly writesResumeMs: number
  /** Delays until a mirror had a change, for the slowest change. Infinite if it did not arrive. */
  readonly mirrorsP99Ms: number
  readonly mirrorsMaxMs: number
  /** Number of mirrors that lacked a change at the end. */
  readonly stale: number
  /** Whether the fleet is intact again, with three nodes, so that it can take another fault. */
  readonly hasRecovered: boolean
}

export async function observe(fleet: RunningFleet, fault: FleetFault): Promise<FaultEffect> {
  const { nodes } = await fleet.system.leaderFirst()
  const revision = await fleet.writeMarker()
  const injection = await fault.inject(fleet, nodes)
  const endMs = monotonicMs() + OBSERVED_MS_MAX
  await pause(OBSERVED_MS_MIN)
  const isHealthy = await fleet.becomesHealthy(endMs)
  const delays: number[][] = []
  for (const change of injection.changes) delays.push(await fleet.delaysMs(change))
  const expired = await fleet.expiredSince(revision)
  if (isHealthy) await injection.undo()
  const changesMs = injection.changes.map(({ sentAtMs, acknowledgedAtMs }) => acknowledgedAtMs - sentAtMs)
  const worst = (quantity: (delaysMs: number[]) => number): number => Math.max(...delays.map((ms) => quantity(ms)))
  return {
    expired,
    writesResumeMs: Math.max(...changesMs, ...injection.writesMs),
    mirrorsP99Ms: worst((ms) => percentile(ms, 99)),
    mirrorsMaxMs: worst((ms) => percentile(ms, 100)),
    stale: worst((ms) => ms.filter((delay) => delay === Infinity).length),
    hasRecovered: isHealthy && expired === 0 && (await fleet.becomesHealthy(monotonicMs() + OBSERVED_MS_MIN)),
  }
}
