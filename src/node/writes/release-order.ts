// Finds the writes that an unlock or a revocation must not overtake, on whichever connection they arrived. A release
// invalidates a fence, and deletes a lease with its keys.
import type { ClientCommand, LeaseId, TxnOperation } from '../../api/commands.ts'
import { AccessedKeys } from '../../api/operations/accessed-keys.ts'
import { ALL_KEYS } from '../../api/ranges.ts'
import type { CoordinationState } from '../../kv/index.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { QueuedWrite, WriteState } from './pending-write.ts'

export type LeasesAndLocks = Pick<CoordinationState, 'lease' | 'lock' | 'timerOf'>

/** The lease that the command may end. */
export function releasedLease(command: ClientCommand, tables: LeasesAndLocks): LeaseId | undefined {
  if (command.op === 'lease-revoke') return command.lease
  if (command.op !== 'unlock') return undefined
  const { holder, queue } = tables.lock(command.kind, command.name)
  return [holder, ...queue].find((entry) => entry?.token === command.token)?.lease
}

/** The writes in the given state that must be sent before this command. */
export function writesBefore(
  release: ClientCommand,
  tables: LeasesAndLocks,
  writes: { outstanding(): Iterable<QueuedWrite> },
  wanted: WriteState = 'waiting',
): readonly QueuedWrite[] {
  if (release.op !== 'unlock' && release.op !== 'lease-revoke') return []
  const lease = releasedLease(release, tables)
  const others = [...writes.outstanding()].filter(({ command }) => command !== release)
  const keys = new AccessedKeys()
  if (lease !== undefined) {
    for (const key of tables.lease(lease)?.keys ?? []) keys.addKey(key)
    // The key of a timer is on disk, so it could be any.
    if (tables.timerOf(lease) !== undefined) keys.addRange(ALL_KEYS)
    for (const { command } of others) visitAttached(command, lease, keys)
  }
  const isReleased = (name: KeyString): boolean =>
    (release.op === 'unlock' && release.name === name) ||
    (lease !== undefined && KINDS.some((kind) => tables.lock(kind, name).holder?.lease === lease))
  const dependsOnRelease = (command: ClientCommand): boolean => {
    if ('fence' in command && command.fence !== undefined && isReleased(command.fence.lock)) return true
    if (command.op === 'proclaim') return isReleased(command.name)
    return lease !== undefined && (('lease' in command && command.lease === lease) || keys.overlaps(command))
  }
  return others.filter(({ state, command }) => state === wanted && dependsOnRelease(command))
}

const KINDS = ['lock', 'election'] as const

/** Adds the keys that the command may attach to the lease. */
function visitAttached(command: ClientCommand | TxnOperation, lease: LeaseId, keys: AccessedKeys): void {
  if (command.op === 'txn')
    for (const branch of [command.success, command.failure])
      for (const inner of branch) visitAttached(inner, lease, keys)
  else if (command.op === 'put' ? command.lease === lease : command.op === 'revise' && command.newLease === lease)
    keys.addKey((command as { key: KeyString }).key)
}
