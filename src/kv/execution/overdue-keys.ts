// A key is overdue from the cluster time at which its timer expires until the leader's `expire-timers` deletes it,
// which a backlog can delay by minutes. From cluster version 11, commands treat such a key as missing:
//
// - A command first expires the overdue keys that it names, in a revision of its own. If `a` is overdue at revision 7,
//   then `add(a, 1)` writes its expiry at revision 8, and a new counter with the value 1 at revision 9.
// - A range skips its overdue keys, and leaves them to the leader, because there may be millions.
import type { Command } from '../../api/commands.ts'
import { isTtlRestart, visitKeys } from '../../api/operations/table.ts'
import { singleKeyOf } from '../../api/ranges.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { timerId } from '../tables/timer-rows.ts'
import type { KeyCommands } from './key-commands.ts'

/** The single keys that a command accesses, in both branches of a transaction. They may repeat. */
export function keysNamedBy(command: Command): readonly KeyString[] {
  if ('key' in command) return [command.key]
  if (command.op === 'purge') return [command.purgedKey]
  const keys: KeyString[] = []
  visitKeys(command, {
    key: (key) => void keys.push(key),
    range: (range) => {
      const key = singleKeyOf(range)
      if (key !== undefined) keys.push(key)
    },
  })
  return keys
}

/** The pointers and expiries of the keys that the command names must have been fetched. */
export function expireOverdueKeys(command: Command, commands: KeyCommands): void {
  const { keys, timers } = commands
  // A restart is accepted even when the disks are too full for a deletion.
  if (!timers.mayBeOverdue || isTtlRestart(command)) return
  const { origin } = keys
  keys.beginSharedRevision()
  for (const key of keysNamedBy(command)) {
    const current = keys.current(key)
    if (current === undefined || !timers.isOverdue(current)) continue
    // As in the leader's deletions, the change has no author and no note.
    keys.origin = origin && { atMs: origin.atMs, account: '', client: '', note: '' }
    commands.writeTombstone(key, current, timerId(current.timer!))
  }
  keys.endSharedRevision()
  keys.origin = origin
}
