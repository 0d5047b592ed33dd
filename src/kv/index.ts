// The exports that the node and the state store use.
export { DIGEST_VERSION, recordHash, rowHash } from './digest.ts'
export { KV_LIMITS } from './limits.ts'
export { keysWrittenBy } from './plan.ts'
export { DEFAULT_RETENTION, historyBytesOf, Retention } from './retention.ts'
export type { HistorySample, RetentionLimits } from './retention.ts'
export { initialMeta, KvStateMachine } from './state-machine.ts'
export type * from './types.ts'
