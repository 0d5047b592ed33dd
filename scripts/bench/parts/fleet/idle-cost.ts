// The CPU time, memory and connections of a fleet that does nothing but stay registered and current.
import { anonymousBytes, connectedPorts, cpuMicros } from '../../measure.ts'
import type { RunningFleet } from './running-fleet.ts'

/** The garbage and the extra connections of the start are not part of the idle cost. */
const SETTLE_MS = 8_000

export interface IdleCost {
  /** Totals, in cores. */
  readonly serverCores: number
  readonly clientCores: number
  /** Private memory of each node, the leader first. */
  readonly nodeBytes: readonly number[]
  /** Private memory of all host processes together. */
  readonly clientBytes: number
  /** The clients' connections to each node, the leader first. */
  readonly connections: readonly number[]
}

const sum = (pids: readonly number[], quantity: (pid: number) => number): number =>
  pids.reduce((total, pid) => total + quantity(pid), 0)

export async function idleCost(fleet: RunningFleet, durationMs: number): Promise<IdleCost> {
  await fleet.pause(SETTLE_MS)
  const { pids, urls } = await fleet.system.leaderFirst()
  const cores = async (group: readonly number[]): Promise<number> => {
    const [before, startMs] = [sum(group, cpuMicros), performance.now()]
    await fleet.pause(durationMs)
    return (sum(group, cpuMicros) - before) / (1_000 * (performance.now() - startMs))
  }
  const [serverCores, clientCores] = await Promise.all([cores(pids), cores(fleet.hostPids)])
  const ports = connectedPorts(fleet.hostPids)
  return {
    serverCores,
    clientCores,
    nodeBytes: pids.map(anonymousBytes),
    clientBytes: sum(fleet.hostPids, anonymousBytes),
    connections: urls.map((url) => Number(new URL(url).port)).map((node) => ports.filter((to) => to === node).length),
  }
}
