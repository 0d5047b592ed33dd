// Handles a write whose If-Match header lists several revisions. A command supports only one condition, so the key is
// read first, and the write is made conditional on whichever listed revision is current. It fails if the key changes in
// between.
import type { Condition, KeyCommand } from '../../../api/commands.ts'
import { QuorateError } from '../../../api/errors.ts'
import { handleOutcome, type ResultHandler } from '../commands.ts'
import { isQuorateError, type Responder } from '../responses/responder.ts'
import { DEFAULT_READ } from '../parsing/read-options.ts'
import { describeKeyRevision } from '../responses/rejections.ts'
import type { HttpReply, HttpRequest } from '../exchange.ts'

/** Reads the key and then proposes the conditional write. Each step gets half of the timeout. */
export function proposeToAnyRevision(
  responder: Responder,
  request: HttpRequest,
  reply: HttpReply,
  command: KeyCommand,
  revisions: readonly number[],
  timeoutMs: number,
  onResult: ResultHandler,
): void {
  const stepMs = Math.ceil(timeoutMs / 2)
  responder.valuesFor(reply).readMetadata(command.key, { ...DEFAULT_READ, timeoutMs: stepMs }, (found) => {
    responder.guarded(request, reply, () => {
      if (isQuorateError(found)) throw notApplied(found)
      const revision = found.modRevision
      const isCurrent = revisions.includes(revision)
      // With an Idempotency-Key, this may be a retry of a write that was applied and thereby changed the revision.
      if (!isCurrent && !('dedup' in command)) throw noneIsCurrent(revision)
      const condition: Condition = isCurrent ? { kind: 'revision', revision } : { kind: 'never' }
      responder.valuesFor(reply).write({ ...command, condition }, stepMs, (outcome) => {
        const isReplayed = !isQuorateError(outcome) && outcome.kind === 'replayed'
        const result = isReplayed ? outcome.result : outcome
        if (isQuorateError(result) || result.kind !== 'precondition-failed')
          handleOutcome(responder, request, reply, outcome, onResult)
        else {
          const rejection = noneIsCurrent(result.currentRevision)
          responder.fail(request, reply, rejection, isReplayed ? ['Quorate-Replayed', 'true'] : [])
        }
      })
    })
  })
}

/** Marks the error of the preliminary read as `not-applied`, because the write was never proposed. */
export const notApplied = ({ code, message, details }: QuorateError): QuorateError =>
  new QuorateError(code, message, { outcome: 'not-applied', details })

/**
 * Returns 400 rather than 412 for compatibility: release 0.1.0 rejects every list with 400, and its clients then retry
 * with a single tag.
 */
function noneIsCurrent(currentRevision: number): QuorateError {
  const detail = `None of the entity tags in If-Match matches the key. ${describeKeyRevision(currentRevision)}`
  return new QuorateError('BAD_REQUEST', detail, { details: { currentRevision } })
}
