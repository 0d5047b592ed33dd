// Builds the status of this node from local information.
import type { NodeStatus } from '../api/json/status.ts'
import type { NodeDriver } from './driver/node-driver.ts'
import type { NodeOptions, NodePorts } from './node-options.ts'

export function statusOf(
  { self, clusterId, pid, version }: NodeOptions,
  { log, states }: NodePorts,
  { raft, applier }: NodeDriver,
  others: Pick<NodeStatus, 'leader' | 'uptimeMs' | 'change' | 'stall' | 'slow'>,
): NodeStatus {
  return {
    name: self.name,
    id: self.id,
    clusterId,
    role: raft.role,
    term: raft.term,
    commitIndex: raft.commitIndex,
    appliedIndex: applier.appliedIndex,
    revision: states.current.meta.revision,
    logBytes: log.sizeBytes,
    dbBytes: states.current.stats().dbBytes,
    pid,
    version,
    ...others,
  }
}
