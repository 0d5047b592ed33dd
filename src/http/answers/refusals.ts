// Error responses for commands that the state machine rejected and for failed preconditions.
import { REFUSALS } from '../../api/refusals.ts'
import type { RefusalReason } from '../../api/refusals.ts'
import type { ResponseLike, Edge, FlatHeaders } from './edge.ts'
import { problem } from './problems.ts'
import type { Problem } from './problems.ts'

export function refusal(reason: RefusalReason, details?: Readonly<Record<string, number>>): Problem {
  const { code, detail } = REFUSALS[reason]
  return problem(code, detail, details === undefined ? {} : { details })
}

/** For a rejected compaction, `revision` is the current compact revision rather than the store revision. */
export function answerRefusal(
  edge: Edge,
  reply: ResponseLike,
  { reason, revision }: { readonly reason: RefusalReason; readonly revision: number },
  extra: FlatHeaders,
): void {
  if (reason === 'compacted') edge.problem(reply, refusal(reason, { compactRevision: revision }), undefined, extra)
  else edge.problem(reply, refusal(reason), Math.max(revision, edge.node.vitals().revision), extra)
}

/** Sends PRECONDITION_FAILED. `currentRevision` is the key's modRevision, or 0 if the key does not exist. */
export function refusePrecondition(
  edge: Edge,
  reply: ResponseLike,
  currentRevision: number,
  revision: number,
  extra: FlatHeaders = [],
): void {
  const refused = problem('PRECONDITION_FAILED', stateOfKey(currentRevision), { details: { currentRevision } })
  edge.problem(reply, refused, revision, extra)
}

export const stateOfKey = (currentRevision: number): string =>
  currentRevision === 0 ? 'The key does not exist.' : `The current revision of the key is ${currentRevision}.`
