// A write whose If-Match lists several revisions. A command has one condition, so the key is read first, and the write depends on the
// listed revision that is current. A change between read and write makes the write fail.
import type { Condition, KeyCommand } from '../../api/commands.ts'
import { QuorateError } from '../../api/errors.ts'
import { answerOutcome, writeWithin } from '../commands.ts'
import type { Answer } from '../commands.ts'
import { isRefusal } from '../answers/edge.ts'
import type { ResponseLike, RequestLike, Edge } from '../answers/edge.ts'
import { DEFAULT_READ } from '../parsing/read-options.ts'
import { stateOfKey } from '../answers/refusals.ts'

/** Read and write may each take half of the time. */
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
      // With an Idempotency-Key this may be the repeat of an applied write, which itself changed the revision.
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

/** The request is a write, but only its read has failed. */
export const notApplied = ({ code, message, details }: QuorateError): QuorateError =>
  new QuorateError(code, message, { outcome: 'not-applied', details })

/** 400 instead of 412: release 0.1.0 answers 400 to every list, and its clients then send a single tag. */
function noneIsCurrent(currentRevision: number): QuorateError {
  const detail = `None of the entity tags in If-Match is current. ${stateOfKey(currentRevision)}`
  return new QuorateError('BAD_REQUEST', detail, { details: { currentRevision } })
}
