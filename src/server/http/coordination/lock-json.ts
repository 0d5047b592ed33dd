// Converts the names, holders and waiters of locks and elections to JSON.
import type { LockKind } from '../../../api/commands.ts'
import { keyToBytes, type KeyString } from '../../../lib/bytes.ts'
import type { CoordinationView, LockQueueEntry } from '../../../node/facade.ts'
import { bytesField } from '../responses/entry-json.ts'

/** Converts the elected leader to JSON, or returns null if there is none. */
export const leaderDocument = (holder: LockQueueEntry | undefined): object | null =>
  holder === undefined
    ? null
    : { token: holder.token, lease: holder.lease, owner: holder.owner, ...bytesField('value', holder.value) }

export const contenderDocument = ({ token, lease, owner }: LockQueueEntry): object => ({ token, lease, owner })

export const nameField = (name: KeyString): object => bytesField('name', keyToBytes(name))

/** The response to reading a lock or an election. */
export function queueDocument(view: CoordinationView, kind: LockKind, name: KeyString): object {
  const { holder, queue } = view.lock(kind, name)
  if (kind === 'election')
    return { ...nameField(name), leader: leaderDocument(holder), candidates: queue.length + (holder ? 1 : 0) }
  const head = holder === undefined ? null : contenderDocument(holder)
  return { ...nameField(name), holder: head, queue: queue.map(contenderDocument) }
}
