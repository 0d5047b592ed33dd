// Limits concurrent LevelDB calls to three across all states of a node. They share the process's pool of eight threads:
// DNS lookups may occupy four, and one must always be free for the Raft log.
import { ConcurrencyLimiter } from '../../../lib/concurrency-limiter.ts'

export const ENGINE_CALLS_MAX = 3

/** Runs engine calls. Implemented by the limiter and by wrappers that also throttle. */
export type EngineCallRunner = Pick<EngineLimiter, 'run'>

export class EngineLimiter extends ConcurrencyLimiter {
  constructor() {
    super(ENGINE_CALLS_MAX)
  }
}
