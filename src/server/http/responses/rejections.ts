// Error responses for commands that the state machine rejected and for failed preconditions.
import type { CounterState, RejectedResult } from '../../../api/command-results.ts'
import { REJECTIONS, type RejectionReason } from '../../../api/rejections.ts'
import { keyField } from './entry-json.ts'
import type { Responder } from './responder.ts'
import { problem, type Problem } from './problems.ts'
import type { FlatHeaders, HttpReply } from '../exchange.ts'

function rejectionProblem(reason: RejectionReason, details?: Readonly<Record<string, string | number>>): Problem {
  const { code, detail, limit } = REJECTIONS[reason]
  if (limit !== undefined) return problem(code, detail, { details: { limit } })
  // A lost fence shares its code with a failed condition, and a foreign lease with a missing permission for the key.
  if (reason === 'fenced' || reason === 'foreign-lease') return problem(code, detail, { details: { reason } })
  return problem(code, detail, details === undefined ? {} : { details })
}

const counterDetails = ({ key, value, ttlMs }: CounterState): Readonly<Record<string, string | number>> => ({
  ...keyField(key),
  value: String(value),
  ...(ttlMs === undefined ? {} : { ttlMs }),
})

/** For a rejected compaction, `revision` is the current compact revision rather than the store revision. */
export function sendRejection(
  responder: Responder,
  reply: HttpReply,
  { reason, revision, counter }: Omit<RejectedResult, 'kind'>,
  extra: FlatHeaders,
): void {
  if (reason === 'compacted')
    responder.problem(reply, rejectionProblem(reason, { compactRevision: revision }), undefined, extra)
  else
    responder.problem(
      reply,
      rejectionProblem(reason, counter && counterDetails(counter)),
      Math.max(revision, responder.node.nodeInfo().revision),
      extra,
    )
}

/** Sends PRECONDITION_FAILED. `currentRevision` is the key's modRevision, or 0 if the key does not exist. */
export function sendPreconditionFailed(
  responder: Responder,
  reply: HttpReply,
  currentRevision: number,
  revision: number,
  extra: FlatHeaders = [],
): void {
  const failure = problem('PRECONDITION_FAILED', describeKeyRevision(currentRevision), { details: { currentRevision } })
  responder.problem(reply, failure, revision, extra)
}

const describeKeyRevision = (currentRevision: number): string =>
  currentRevision === 0 ? 'The key does not exist.' : `The current revision of the key is ${currentRevision}.`
