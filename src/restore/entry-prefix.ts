// Shortens a log entry so that it ends at a given revision. An entry holds the commands of many clients, and a read can
// see the revision of each.
import { encodeAuthStamp } from '../api/auth-stamp.ts'
import { encodeCommand, encodeEntry, type EncodedGroup } from '../api/codec/command-codec.ts'
import type { Command, ExpireCommand } from '../api/commands.ts'
import type { CommandGroup } from '../api/log-entries.ts'
import { timerNumberOf } from '../kv/tables/timer-rows.ts'
import { assert, present } from '../lib/assert.ts'
import { ByteWriter } from '../lib/bytes.ts'
import type { AppliedEntry } from '../node/driver/applier.ts'
import type { StateStore } from '../node/ports.ts'
import type { LogEntry } from '../raft/index.ts'

/**
 * Returns the part of an entry that precedes its first change above `revision`. The whole entry must just have been
 * applied to `store`.
 */
export async function entryPrefix(applied: AppliedEntry, store: StateStore, revision: number): Promise<LogEntry> {
  const batch = present(applied.batch, 'the commands of an entry that made changes')
  const groups: EncodedGroup[] = []
  for (const [number, group] of batch.groups.entries()) {
    const results = applied.results[number]!
    const end = results.findIndex((result) => result.revision > revision)
    const commands = group.commands.slice(0, end === -1 ? undefined : end)
    const next = group.commands[end]
    if (next?.op === 'expire') commands.push(await expiryPrefix(next, store, revision))
    else if (next !== undefined) commands.push(...overdueKeysAt(revision, applied))
    if (commands.length > 0) groups.push(encodeGroup(group, commands))
    if (end !== -1) break
  }
  const { term, index } = applied.id
  return { term, index, kind: 'normal', data: encodeEntry({ ...batch, groups }) }
}

/**
 * A command first expires the overdue keys that it names, in a revision of its own. If `revision` is such an expiry,
 * the returned command repeats it. It has no effect if an earlier command has deleted those keys.
 */
function overdueKeysAt(revision: number, { changes }: AppliedEntry): Command[] {
  const deletions = changes.filter(({ record }) => record.at.revision === revision && record.value === undefined)
  const leases = deletions.map(({ record }) => record.lease).filter((lease) => timerNumberOf(lease) !== undefined)
  return leases.length === 0 ? [] : [{ op: 'expire-timers', leases }]
}

/** `expire` writes one revision for the keys of each lease. */
async function expiryPrefix(command: ExpireCommand, store: StateStore, revision: number): Promise<ExpireCommand> {
  const deletion = present(await store.recordFrom(revision + 1), 'the deletion of an expired key')
  const expired = await store.recordAt(present(deletion.predecessor, 'the predecessor of a deletion'))
  const end = command.leases.indexOf(present(expired, 'the last value of an expired key').lease)
  assert(end !== -1, `revision ${revision + 1} is not the expiry of a lease`)
  return { op: 'expire', leases: command.leases.slice(0, end), sessions: [] }
}

function encodeGroup({ tag, authStamp }: CommandGroup, commands: readonly Command[]): EncodedGroup {
  const body = new ByteWriter()
  if (authStamp !== undefined) encodeAuthStamp(body, { ...authStamp, of: authStamp.of.slice(0, commands.length) })
  for (const command of commands) encodeCommand(body, command)
  return { tag, body: body.finish() }
}
