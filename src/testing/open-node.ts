// Opens a node on simulated ports. `testCluster`, the node tests, the crash sweep and the simulator all use it, and
// pass only what differs between them. src/server/start-node.ts opens a node on real ports.
import type { NodeOptions, NodePorts } from '../node/node-options.ts'
import { QuorateNode } from '../node/quorate-node.ts'

const DEFAULTS = {
  clusterId: '00000000000000aa',
  url: '',
  version: '0.0.0',
  heartbeatMs: 50,
  electionTimeoutMs: 300,
  logRetention: { retainBytes: 1e9, retainEntries: 1e9 },
  historyRetention: { ageMs: 3_600_000, revisions: 1e6, bytes: 1e9 },
  spaceReserveBytes: 0,
} as const satisfies Partial<NodeOptions>

type Defaulted = keyof typeof DEFAULTS | 'pid'

export type SimulatedNodeOptions = Omit<NodeOptions, Defaulted> & Partial<Pick<NodeOptions, Defaulted>>

export interface SimulatedNodePorts extends Omit<NodePorts, 'diskSpace'> {
  /** Read at each check of the free space, so that a test can fill the disk. Default: plenty of space. */
  readonly disk?: { readonly freeBytes: number }
}

/** The node is not started. `pid` defaults to the boot number. */
export function openSimulatedNode(
  options: SimulatedNodeOptions,
  { disk = { freeBytes: 1e12 }, ...ports }: SimulatedNodePorts,
): Promise<QuorateNode> {
  const diskSpace = { freeBytes: () => Promise.resolve(disk.freeBytes) }
  return QuorateNode.open({ ...DEFAULTS, pid: options.boot, ...options }, { ...ports, diskSpace })
}
