// Converts rejected commands and unexpected results into ClientErrors.
import type { CommandResult, RangeResult } from '../../api/command-results.ts'
import type { ClientCommand, TxnOperation } from '../../api/commands.ts'
import { ERRORS, type Outcome } from '../../api/errors.ts'
import { REJECTIONS, type RejectionReason } from '../../api/rejections.ts'
import { ClientError } from './client-error.ts'

export function rejectionError(name: string, reason: RejectionReason, attempts: number): ClientError {
  const { code, detail, limit } = REJECTIONS[reason]
  const outcome: Outcome = ERRORS[code].outcome
  return new ClientError(code, `${name} was rejected: ${asClause(detail)}`, {
    outcome,
    retryable: ERRORS[code].isRetryable,
    status: ERRORS[code].status,
    details: limit === undefined ? { reason } : { reason, limit },
    attempts,
  })
}

/** Names a rejected call. Names the keys of its additions too, if they are or may be the cause. */
export function subjectOf(name: string, command: ClientCommand | undefined, reason?: RejectionReason): string {
  if (command === undefined || (command.op !== 'add' && reason !== 'not-a-number')) return name
  const keys = [...new Set(addedKeys(command))].map((key) => JSON.stringify(Buffer.from(key, 'latin1').toString()))
  return `${command.op === 'add' ? name : `${name} with an add`} to ${keys.join(' or ')}`
}

function addedKeys(command: ClientCommand | TxnOperation): string[] {
  if (command.op === 'txn') return [...command.success, ...command.failure].flatMap(addedKeys)
  return command.op === 'add' ? [command.key] : []
}

export const isRejection = (result: CommandResult | undefined, reason: RejectionReason): boolean =>
  result?.kind === 'refused' && result.reason === reason

/** Lowercases a sentence and drops its period, so that it can follow a colon. */
export const asClause = (sentence: string): string =>
  sentence.charAt(0).toLowerCase() + sentence.slice(1).replace(/\.$/, '')

export function preconditionError(name: string, currentRevision: number, attempts: number): ClientError {
  const found = currentRevision === 0 ? 'the key does not exist' : `the key is at revision ${currentRevision}`
  return new ClientError('PRECONDITION_FAILED', `${name} failed: the precondition is not met: ${found}`, {
    outcome: 'not-applied',
    retryable: false,
    status: ERRORS.PRECONDITION_FAILED.status,
    details: { currentRevision },
    attempts,
  })
}

/** Creates the error for a result whose type does not match the command. The outcome is unknown. */
export const unexpectedResultError = (name: string, result: CommandResult | RangeResult): ClientError =>
  new ClientError(
    'UNEXPECTED_ANSWER',
    `${name} failed: the node returned the result of a different command (${result.kind})`,
    {
      outcome: 'unknown',
      retryable: false,
    },
  )
