// Keeps a restore to an earlier point from undoing what the same backups show later: a revoked token, a removed
// permission, or the enforcement of accounts. The newest base backup stands for all changes before it, so the log
// needs to be read only from there, and gaps in the earlier log hide nothing.
import { isDeepStrictEqual } from 'node:util'
import type { AuthChange, Role } from '../api/auth.ts'
import { decodeEntry } from '../api/codec/command-codec.ts'
import { ArchiveError, BackupError, isUnreadableObject } from '../backup/format/errors.ts'
import { isComplete, type Archive } from '../backup/schedule/archive.ts'
import type { AuthState } from '../kv/types.ts'
import { prefetchMap } from '../lib/prefetch.ts'
import type { LogEntry } from '../raft/index.ts'
import { dryRunRestore } from './dry-run.ts'
import { restoreBackup } from './from-backup.ts'
import { READ_AHEAD } from './log-segments.ts'

/** Rejects if the backups withdraw any of the access in `auth`, which is the state after the entry `index`. */
export async function checkAccess(archive: Archive, cluster: string, auth: AuthState, index: number): Promise<void> {
  const found = new Set<string | undefined>()
  const note = (changes: readonly AuthChange[]): void => changes.forEach((one) => found.add(withdrawal(auth, one)))
  const onUnreadable = (error: unknown): undefined => {
    if (!(error instanceof BackupError) && !isUnreadableObject(error)) throw error
    if (auth.accounts.size > 0) found.add(`a later backup cannot be checked for revocations (${error.message})`)
  }
  const base = (await archive.listBases(cluster)).findLast((one) => isComplete(one) && one.index > index)
  const later = base && (await authOfBase(archive, base.name).catch(onUnreadable))
  if (later !== undefined) note(changesBetween(auth, later))
  const after = later === undefined ? index : base!.index
  const logs = await archive.logs(cluster, after)
  for await (const segment of prefetchMap(logs, (log) => archive.readLog(log).catch(onUnreadable), READ_AHEAD))
    for (const entry of segment?.entries ?? []) if (entry.index > after) note(changesIn(entry))
  found.delete(undefined)
  if (found.size === 0) return
  const examples = [...found].slice(0, 3).join('; ') + (found.size > 3 ? `; and ${found.size - 3} more` : '')
  throw new ArchiveError(
    'OLD_ACCESS',
    `the restore could give back access that was withdrawn after that point: ${examples}. Nothing was restored. ` +
      'To revoke all tokens and enforce accounts, pass --admin-token-file. To restore the access of that time, pass --accept-old-access',
  )
}

async function authOfBase(archive: Archive, name: string): Promise<AuthState | undefined> {
  const base = await archive.openBase(await archive.manifest(name))
  let auth: AuthState | undefined
  await dryRunRestore((trial) => restoreBackup(trial, base, (replay) => Promise.resolve(void (auth = replay.auth))))
  return auth
}

const changesBetween = ({ tokens, accounts, roles }: AuthState, later: AuthState): AuthChange[] => [
  { kind: 'mode', mode: later.mode },
  ...[...tokens.keys()]
    .filter((id) => !later.tokens.has(id))
    .map((id) => ({ kind: 'token', id, token: null }) as const),
  ...[...accounts.keys()].map(
    (name) => ({ kind: 'account', name, account: later.accounts.get(name) ?? null }) as const,
  ),
  ...[...roles.keys()].map((name) => ({ kind: 'role', name, role: later.roles.get(name) ?? null }) as const),
]

/** Includes commands that apply rejected, because only a replay could tell. */
const changesIn = ({ kind, data }: LogEntry): AuthChange[] =>
  (kind === 'normal' ? decodeEntry(data).groups : []).flatMap(({ commands }) =>
    commands.flatMap((command) => (command.op === 'auth' ? command.changes : [])),
  )

const grantsOf = (role?: Role | null): unknown[] | undefined => (role ? [...role.grants, ...role.cluster] : undefined)

/** Describes what a later change takes away from `auth`, if anything. */
function withdrawal({ mode, tokens, accounts, roles }: AuthState, change: AuthChange): string | undefined {
  if (change.kind === 'mode')
    return change.mode === 'enforce' && mode !== 'enforce' ? 'accounts were enforced' : undefined
  if (change.kind === 'token')
    return change.token === null && tokens.has(change.id) ? `the token ${change.id} was revoked or expired` : undefined
  const { kind, name } = change
  const before = kind === 'account' ? accounts.get(name)?.roles : grantsOf(roles.get(name))
  const after = kind === 'account' ? change.account?.roles : grantsOf(change.role)
  if (!before) return undefined
  if (!after) return `the ${kind} ${name} was removed`
  const isKept = before.every((part) => after.some((other) => isDeepStrictEqual(part, other)))
  return isKept ? undefined : `the ${kind} ${name} was changed`
}
