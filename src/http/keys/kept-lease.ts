// PUT with `lease=keep`. A put command names its lease, so the key is read first. The write depends on the revision that was read: a key changes
// its lease only together with its revision.
import type { KeyCommand } from '../../api/commands.ts'
import { notApplied } from './any-revision.ts'
import { propose } from '../commands.ts'
import type { Answer } from '../commands.ts'
import { isRefusal } from '../answers/edge.ts'
import type { ResponseLike, RequestLike, Edge } from '../answers/edge.ts'
import { DEFAULT_READ } from '../parsing/read-options.ts'

/** The condition of the command must be a revision. Read and write may each take half of the time. */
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
      // If the key has another revision, the write fails whatever its lease, or it is the repeat of an applied one.
      const lease = found.entry?.lease ?? ''
      const complete = lease === '' ? command : { ...command, lease }
      propose(edge, request, reply, complete, stepMs, answer)
    })
  })
}
