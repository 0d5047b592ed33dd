// Handles a write whose If-Match header lists several revisions. A command supports only one condition, so the key is
// read first, and the write is made conditional on whichever listed revision is current. It fails if the key changes in
// between.
import type { Condition, KeyCommand } from '../../../api/commands.ts'
import { QuorateError } from '../../../api/errors.ts'
import { handleOutcome, type ResultHandler } from '../commands.ts'
import { isQuorateError, type Responder } from '../responses/responder.ts'
import { DEFAULT_READ } from '../parsing/read-options.ts'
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
      const condition: Condition = revisions.includes(revision) ? { kind: 'revision', revision } : { kind: 'never' }
      responder
        .valuesFor(reply)
        .write({ ...command, condition }, stepMs, (outcome) =>
          handleOutcome(responder, request, reply, outcome, onResult),
        )
    })
  })
}

/** Marks the error of the preliminary read as `not-applied`, because the write was never proposed. */
export const notApplied = ({ code, message, details }: QuorateError): QuorateError =>
  new QuorateError(code, message, { outcome: 'not-applied', details })
