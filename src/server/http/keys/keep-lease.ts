// Handles PUT with `lease=keep`. A put command must name its lease, so the key is read first. This is safe because the
// write is conditional on the key's revision, and the lease cannot change unless the revision does.
import type { KeyCommand } from '../../../api/commands.ts'
import { notApplied } from './any-revision.ts'
import { propose, type ResultHandler } from '../commands.ts'
import { isQuorateError, type Responder } from '../responses/responder.ts'
import { DEFAULT_READ } from '../parsing/read-options.ts'
import type { HttpReply, HttpRequest } from '../exchange.ts'

/** The command must have a revision condition. The read and the write each get half of the timeout. */
export function proposeKeepingLease(
  responder: Responder,
  request: HttpRequest,
  reply: HttpReply,
  command: KeyCommand,
  timeoutMs: number,
  onResult: ResultHandler,
): void {
  const stepMs = Math.ceil(timeoutMs / 2)
  responder.valuesFor(reply).readMetadata(command.key, { ...DEFAULT_READ, timeoutMs: stepMs }, (found) => {
    responder.guarded(request, reply, () => {
      if (isQuorateError(found)) throw notApplied(found)
      // If the revision differs, the lease is irrelevant: the write either fails or is a retry of one that was already
      // applied.
      const { lease } = found
      const complete = lease === '' ? command : { ...command, lease }
      propose(responder, request, reply, complete, stepMs, onResult)
    })
  })
}
