// Recognizes a retry that would bring a purged value back into the Raft log. The retry has no effect on the state, but
// its entry would contain the values of the original request. The node responds with the stored result instead.
import type { Command } from '../../api/commands.ts'
import type { CommandResult } from '../../api/command-results.ts'
import { decodeResult } from '../../api/codec/result-codec.ts'
import { returnsEntries, visitKeys } from '../../api/operations/table.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { singleKeyOf } from '../../api/ranges.ts'
import type { IdempotencyTable } from './idempotency-table.ts'
import type { SessionTable } from './session-table.ts'
import type { StoredResult } from './stored-results.ts'

interface RetryTables {
  readonly sessions: SessionTable
  readonly idempotency: IdempotencyTable
  readonly purgeRows: ReadonlyMap<KeyString, unknown>
}

/**
 * A result with key-value entries is never returned here. Only apply can tell whether the client may still read them.
 */
export function resultOfPurgedRetry(tables: RetryTables, command: Command, nowMs: number): CommandResult | undefined {
  const stored = storedResultOf(tables, command, nowMs)
  if (stored === undefined || typeof stored === 'string') return undefined
  const result = decodeResult(stored)
  if (result.kind === 'refused' && result.reason === 'result-purged') return result
  const keys: (KeyString | undefined)[] = []
  visitKeys(command, { key: (key) => void keys.push(key), range: (range) => void keys.push(singleKeyOf(range)) })
  const isPurged = keys.some((key) => key !== undefined && tables.purgeRows.has(key))
  return isPurged && !returnsEntries(command) ? result : undefined
}

/** Returns undefined unless the command is the retry of an applied one. */
export function storedResultOf(
  { sessions, idempotency }: RetryTables,
  command: Command,
  nowMs: number,
): StoredResult | undefined {
  const dedup = 'dedup' in command ? command.dedup : undefined
  if (dedup === undefined) return undefined
  if (dedup.kind === 'key') {
    const found = idempotency.find(dedup.key, nowMs)
    return found?.fingerprint === dedup.fingerprint ? found.result : undefined
  }
  const session = sessions.get(dedup.session)
  return session && dedup.sequence >= session.acknowledgedBelow ? sessions.resultOf(session, dedup.sequence) : undefined
}
