// Reports problems that have no caller to throw to.

/** Emits a process warning, followed by the message of `cause` if there is one. */
export function warn(problem: unknown, cause?: unknown): void {
  const reason = cause === undefined ? '' : `: ${messageOf(cause)}`
  process.emitWarning(messageOf(problem) + reason, 'QuorateWarning')
}

export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))
