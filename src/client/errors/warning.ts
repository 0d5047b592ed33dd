// Reports problems that have no caller to throw to.
import { messageOf } from '../../lib/errors.ts'

/** Emits a process warning, followed by the message of `cause` if there is one. */
export function warn(problem: unknown, cause?: unknown): void {
  const reason = cause === undefined ? '' : `: ${messageOf(cause)}`
  process.emitWarning(messageOf(problem) + reason, 'QuorateWarning')
}
