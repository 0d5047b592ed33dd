// The public interface of the consensus core. Callers are the driver in node/, the simulator and the tests.
export { RaftNode } from './raft-node.ts'
export { isAsUpToDate } from './log.ts'
export { beginConfiguration, openConfiguration, readConfState, writeConfState } from './conf-state-codec.ts'
export type {
  ConfigurationOutcome,
  Divergence,
  DropReason,
  PeerStatus,
  ProposeOutcome,
  RaftConfig,
  RaftInit,
  RaftStatus,
  ReadIndexOutcome,
  Ready,
  StepOutcome,
  TransferOutcome,
} from './raft-node.ts'
export type * from './types.ts'
export { ORIGIN } from './types.ts'
export type * from './messages.ts'
