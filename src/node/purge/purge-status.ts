// Collects the progress of erasing purged values from all members.
import { isErasing } from '../../api/json/purge.ts'
import type { MemberPurgeStatus, PurgeStatus } from '../../api/json/purge.ts'
import { QuorateError } from '../../api/errors.ts'
import type { LogIndex } from '../../raft/index.ts'
import type { PurgeStatusRequest } from '../facade.ts'
import type { Roster } from '../members/roster.ts'
import type { Clock, MemberInfo, PeerTransport, StateStorage } from '../ports.ts'
import type { Reads } from '../reads/reads.ts'
import type { Eraser, ErasureProgress } from './eraser.ts'

const POLL_MS = 100
/** A member that takes longer to respond counts as unreachable. */
const RESPONSE_MS_MAX = 3_000

export interface PurgeStatusParts {
  readonly clock: Clock
  readonly states: StateStorage
  readonly transport: Pick<PeerTransport, 'control'>
  readonly roster: Pick<Roster, 'self' | 'members'>
  readonly reads: Pick<Reads, 'confirm'>
  readonly eraser: Pick<Eraser, 'progress'>
  readonly isActive: () => boolean
}

/** Reports each member's progress in erasing the values of all purges that were acknowledged before the call. */
export async function purgeStatus(parts: PurgeStatusParts, request: PurgeStatusRequest): Promise<PurgeStatus> {
  const { clock, states, roster, reads, isActive } = parts
  const { timeoutMs, waits } = request
  const untilMs = clock.now() + (waits ? timeoutMs : 0)
  const options = { consistency: 'linearizable', maxStaleMs: undefined, minRevision: undefined, timeoutMs } as const
  await new Promise((resolve, reject) => {
    reads.confirm(options, (outcome) => (outcome instanceof QuorateError ? reject(outcome) : resolve(outcome)))
  })
  const index = states.current.purges.lastIndex
  const responseMs = Math.min(RESPONSE_MS_MAX, timeoutMs / 2)
  for (;;) {
    const members = await Promise.all(roster.members.map((member) => statusOf(parts, member, index, responseMs)))
    const status = { complete: members.every(({ state }) => state === 'erased'), members }
    if (!isErasing(status) || clock.now() + POLL_MS >= untilMs || !isActive()) return status
    await new Promise<void>((resolve) => void clock.after(POLL_MS, resolve))
  }
}

async function statusOf(
  { roster, eraser, transport }: PurgeStatusParts,
  { id, name }: MemberInfo,
  index: LogIndex,
  timeoutMs: number,
): Promise<MemberPurgeStatus> {
  // If there has been no purge, skip the request. Members may run a release that does not support it.
  if (index === 0) return { name, state: 'erased' }
  const progress =
    id === roster.self.id
      ? eraser.progress
      : await transport.control(id, 'purge-progress', {}, timeoutMs).then(progressIn, () => undefined)
  if (progress === undefined) return { name, state: 'unreachable' }
  if (progress.erasedIndex >= index) return { name, state: 'erased' }
  return progress.error === undefined ? { name, state: 'erasing' } : { name, state: 'failing', error: progress.error }
}

/** Validates the response of a peer. */
function progressIn(response: unknown): ErasureProgress | undefined {
  const { erasedIndex, error } = (response ?? {}) as { readonly erasedIndex?: unknown; readonly error?: unknown }
  if (typeof erasedIndex !== 'number') return undefined
  return { erasedIndex, error: typeof error === 'string' ? error : undefined }
}
