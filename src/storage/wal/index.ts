// The entry point of the on-disk Raft log.
export { openRaftLog } from './open-raft-log.ts'
export type { RaftLogOptions } from './open-raft-log.ts'
