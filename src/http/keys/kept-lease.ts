// Handles PUT with `lease=keep`. A put command must name its lease, so the key is read first. This is safe because the
// write is conditional on the key's revision, and the lease cannot change unless the revision does.
import type { KeyCommand } from '../../api/commands.ts'
import { notApplied } from './any-revision.ts'
import { propose } from '../commands.ts'
import type { Answer } from '../commands.ts'
import { isRefusal } from '../answers/edge.ts'
import type { ResponseLike, RequestLike, Edge } from '../answers/edge.ts'
import { DEFAULT_READ } from '../parsing/read-options.ts'

/** The command must have a revision condition. The read and the write each get half of the timeout. */
export function proposeWithKeptLease(
  edge: Edge,
  request: RequestLike,
  reply: ResponseLike,
  command: KeyCommand,
  timeoutMs: number,
  answer: Answer,
): void {
  const stepMs = Math.ceil(timeoutMs / 2)
  edge.nodeFor(request).read(command.key, { ...DEFAULT_READ, timeoutMs: stepMs }, (found) => {
    edge.guarded(request, reply, () => {
      if (isRefusal(found)) throw notApplied(found)
      // If the revision differs, the lease is irrelevant: the write either fails or is a retry of one that was already
      // applied.
      const lease = found.entry?.lease ?? ''
      const complete = lease === '' ? command : { ...command, lease }
      propose(edge, request, reply, complete, stepMs, answer)
    })
  })
}
