// What the function of a transaction reads and writes through the client in one attempt. Those calls are not part of
// the transaction, and the log changes nothing about them. The commit uses it for two guards:
//
//   tx.put(k, await client.get(k))               the commit also compares k, so that no update is lost
//   tx.get(k); client.add(k); tx.put(other)      the conflict is not retried, because that would repeat the add
//
// A write through the client supersedes the earlier reads of its keys, so `client.get(k); client.add(k); tx.put(k)`
// compares nothing.
import type { AsyncLocalStorage } from 'node:async_hooks'
import type { Compare, KeyRange } from '../../api/commands.ts'
import { isInRange, rangeOfKey } from '../../api/ranges.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { ATTEMPT_SCOPES } from '../connection/attempt-scopes.ts'
import type { CallHost } from '../connection/call-host.ts'
import type { Entry } from '../entries/entry.ts'
import { keyString } from '../entries/keys.ts'
import { ClientError } from '../errors/client-error.ts'
import type { WrittenKeys } from './written-keys.ts'

interface LoggedRead {
  /** The read reflects every write up to this store revision. */
  readonly asOf: number
  /** For a key, its revision, or 0 if it is missing. For a range, the store revision of the read. */
  readonly revision: number
}

interface LoggedWrite {
  keys: WrittenKeys
  /** It supersedes the reads that reflect only lower revisions. Infinity while the write is pending. */
  revision: number
}

const SCOPES = ATTEMPT_SCOPES as AsyncLocalStorage<readonly { readonly log: AttemptLog | undefined }[]>

export class AttemptLog {
  readonly host: CallHost
  /** The reads of each key, in the order of their responses. */
  readonly keys = new Map<KeyString, (LoggedRead & Pick<Entry, 'lease'>)[]>()
  readonly ranges: (LoggedRead & { readonly range: KeyRange })[] = []
  readonly writes: LoggedWrite[] = []
  /** Timers and sockets that the function creates keep this object alive, so `end` removes the log from it. */
  readonly #scope: { log: AttemptLog | undefined } = { log: this }

  constructor(host: CallHost) {
    this.host = host
  }

  /** Calls the function. Its calls of the client, and those of the work that it starts, are logged until `end`. */
  run<T>(body: () => T): T {
    const outer = SCOPES.getStore()?.filter(({ log }) => log !== undefined) ?? []
    return SCOPES.run([...outer, this.#scope], body)
  }

  end(): void {
    this.#scope.log = undefined
  }

  /** Whether a write through the client may have changed the key, or still may. */
  hasWritten(key: KeyString): boolean {
    return this.#writesOf(key).length > 0
  }

  /** Returns the comparison that succeeds while the key is as it was first read. Undefined if no read counts. */
  unchanged(key: KeyString): Compare | undefined {
    const writtenAt = this.#writesOf(key, { ofValue: true }).reduce(
      (latest, { revision }) => Math.max(latest, revision),
      0,
    )
    const read = this.keys.get(key)?.find(({ asOf }) => asOf >= writtenAt)
    const listed = this.ranges.find(({ asOf, range }) => asOf >= writtenAt && isInRange(range, key))
    const target = { range: rangeOfKey(key), target: 'modRevision' } as const
    // The function may rely on a listing or a count that lacked the key, or this version of it.
    if (listed !== undefined && (read === undefined || read.revision > listed.revision))
      return { ...target, operator: '<', operand: listed.revision + 1 }
    return read && { ...target, operator: '=', operand: read.revision }
  }

  #writesOf(key: KeyString, { ofValue = false } = {}): LoggedWrite[] {
    const reads = this.keys.get(key) ?? []
    return this.writes.filter(({ keys }) =>
      'lease' in keys
        ? reads.some(({ lease }) => lease === keys.lease)
        : keys.some((range) => isInRange(range, key) && !(ofValue && range.keepsValues)),
    )
  }
}

/** Returns the logs of the client's transactions whose functions are making the current call, if there are any. */
export function callingLogs(host: CallHost): AttemptLog[] | undefined {
  const logs = SCOPES.getStore()?.flatMap(({ log }) => (log?.host === host ? [log] : []))
  return logs?.length === 0 ? undefined : logs
}

export interface ReadLogger {
  addKey(key: KeyString, entry: Entry | undefined): void
  addRange(range: KeyRange, revision: number, entries?: readonly Entry[]): void
}

/** Call it before a read is sent, and pass the result to the logger. Returns undefined outside of transactions. */
export function logRead(host: CallHost): ReadLogger | undefined {
  const logs = callingLogs(host)
  if (logs === undefined) return undefined
  const { lastRevision } = host.context.store
  const addKey = (key: KeyString, entry: Entry | undefined, asOf = lastRevision): void => {
    const read = { asOf, revision: entry?.revision ?? 0, lease: entry?.lease }
    for (const { keys } of logs) keys.getOrInsert(key, []).push(read)
  }
  return {
    addKey,
    addRange(range, revision, entries = []) {
      // The later pages of a listing have the revision of the first.
      const asOf = Math.min(revision, lastRevision)
      for (const { ranges } of logs) ranges.push({ range, revision, asOf })
      for (const entry of entries) addKey(keyString(entry.key), entry, asOf)
    },
  }
}

/** Logs a write that has just started, and returns it. `keysOf` is called again with the result of the write. */
export function logWrite<T>(host: CallHost, writing: Promise<T>, keysOf: (result?: T) => WrittenKeys): Promise<T> {
  const logs = callingLogs(host)
  if (logs === undefined) return writing
  const write: LoggedWrite = { keys: keysOf(), revision: Infinity }
  for (const { writes } of logs) writes.push(write)
  const onResult = (result: T): void => {
    write.keys = keysOf(result)
    write.revision = host.context.store.lastRevision
  }
  const onError = (error: unknown): void => {
    if (error instanceof ClientError && error.outcome === 'not-applied') write.keys = []
    // If the outcome is unknown, the earlier reads may still be current, so they continue to count.
    write.revision = 0
  }
  writing.then(onResult, onError)
  return writing
}
