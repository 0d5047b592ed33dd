// Handles a write whose If-Match header lists several revisions. A command supports only one condition, so the key is
// read first, and the write is made conditional on whichever listed revision is current. It fails if the key changes in
// between.
import type { Condition, KeyCommand } from '../../api/commands.ts'
import { QuorateError } from '../../api/errors.ts'
import { answerOutcome, writeWithin } from '../commands.ts'
import type { Answer } from '../commands.ts'
import { isRefusal } from '../answers/edge.ts'
import type { ResponseLike, RequestLike, Edge } from '../answers/edge.ts'
import { DEFAULT_READ } from '../parsing/read-options.ts'
import { stateOfKey } from '../answers/refusals.ts'

/** The read and the write each get half of the timeout. */
export function proposeToAnyRevision(
  edge: Edge,
  request: RequestLike,
  reply: ResponseLike,
  command: KeyCommand,
  revisions: readonly number[],
  timeoutMs: number,
  answer: Answer,
): void {
  const stepMs = Math.ceil(timeoutMs / 2)
  edge.nodeFor(request).read(command.key, { ...DEFAULT_READ, timeoutMs: stepMs }, (found) => {
    edge.guarded(request, reply, () => {
      if (isRefusal(found)) throw notApplied(found)
      const revision = found.entry?.modRevision ?? 0
      const isCurrent = revisions.includes(revision)
      // With an Idempotency-Key, this may be a retry of a write that was applied and thereby changed the revision.
      if (!isCurrent && !('once' in command)) throw noneIsCurrent(revision)
      const condition: Condition = isCurrent ? { kind: 'revision', revision } : { kind: 'never' }
      writeWithin(edge, reply, { ...command, condition }, stepMs, (outcome) => {
        const isReplayed = !isRefusal(outcome) && outcome.kind === 'replayed'
        const result = isReplayed ? outcome.result : outcome
        if (isRefusal(result) || result.kind !== 'precondition-failed')
          answerOutcome(edge, request, reply, outcome, answer)
        else {
          const refusal = noneIsCurrent(result.currentRevision)
          edge.fail(request, reply, refusal, isReplayed ? ['Quorate-Replayed', 'true'] : [])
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
  const detail = `None of the entity tags in If-Match matches the key. ${stateOfKey(currentRevision)}`
  return new QuorateError('BAD_REQUEST', detail, { details: { currentRevision } })
}
