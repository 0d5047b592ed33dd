// Recognizes a retried write by its session and sequence number, or by its idempotency key, and returns the original
// result (Raft dissertation, §6.3). The state for this is replicated, so it survives leader changes, restarts and
// snapshots.
import { SINCE } from '../../api/replay-rules.ts'
import type { Command, DedupId } from '../../api/commands.ts'
import type { CommandResult } from '../../api/command-results.ts'
import { isCoordination } from '../../api/operations/table.ts'
import type { RejectionReason } from '../../api/rejections.ts'
import { encodeResult } from '../../api/codec/result-codec.ts'
import { assert, present } from '../../lib/assert.ts'
import type { ApplyContext } from '../types.ts'
import { KV_LIMITS } from '../limits.ts'
import type { RowWriter } from '../tables/rows.ts'
import type { StoredResult } from '../tables/stored-results.ts'
import type { CoordinationTables } from '../tables/coordination-tables.ts'

/** The outcome for a command that must not be executed. */
export type DedupOutcome =
  | { readonly kind: 'replayed'; readonly result: StoredResult }
  | { readonly kind: 'refused'; readonly reason: RejectionReason }

export class Deduplicator {
  readonly #tables: CoordinationTables
  readonly #context: ApplyContext
  readonly #writer: RowWriter
  #idempotencyKeys = 0

  constructor(tables: CoordinationTables, context: ApplyContext, writer: RowWriter) {
    this.#tables = tables
    this.#context = context
    this.#writer = writer
  }

  /**
   * Returns the original result for a retry, or a rejection if the command cannot be deduplicated. If it returns
   * undefined, the caller must execute the command and pass the result to `remember`. Checking a retry again has no
   * further effect.
   */
  check(dedup: DedupId, command: Command): DedupOutcome | undefined {
    return dedup.kind === 'session' ? this.#ofSession(dedup, command) : this.#ofKey(dedup, command)
  }

  /**
   * Stores the result of an executed command. Rejections are stored too, so that a retry of a rejected command cannot
   * succeed.
   */
  remember(dedup: DedupId, commandResult: CommandResult): void {
    const { sessions, idempotency } = this.#tables
    const { index, clusterTimeMs } = this.#context
    if (dedup.kind === 'session') {
      const session = present(sessions.get(dedup.session), 'the session of a command that was executed')
      return sessions.remember(session, dedup.sequence, commandResult, index)
    }
    const result = encodeResult(commandResult)
    assert(result.length <= KV_LIMITS.resultBytesMax, `a result of ${result.length} bytes is too large to store`)
    const { key, fingerprint } = dedup
    const expiresAtMs = clusterTimeMs + KV_LIMITS.idempotencyMs
    const ordinal = this.#idempotencyKeys++
    idempotency.remember(key, { fingerprint, expiresAtMs, index, ordinal, result }, this.#writer)
  }

  #ofSession(
    { session: id, sequence, acknowledgedBelow }: DedupId & { kind: 'session' },
    command: Command,
  ): DedupOutcome | undefined {
    const { sessions } = this.#tables
    const session = sessions.get(id)
    if (session === undefined) return rejected('session-gone')
    sessions.touch(session, this.#context.clusterTimeMs)
    sessions.acknowledge(session, acknowledgedBelow, this.#writer)
    if (sequence < session.acknowledgedBelow) return rejected('sequence-forgotten')
    const result = sessions.resultOf(session, sequence, this.#writer)
    if (result !== undefined) return { kind: 'replayed', result }
    const isFull = session.resultCount >= KV_LIMITS.sessionResultsMax || this.#isMemoryFull(command)
    return isFull ? rejected('too-many-sequences') : undefined
  }

  #ofKey({ key, fingerprint }: DedupId & { kind: 'key' }, command: Command): DedupOutcome | undefined {
    const { idempotency } = this.#tables
    const { clusterTimeMs } = this.#context
    const found = idempotency.find(key, clusterTimeMs, this.#writer)
    if (found !== undefined) {
      if (found.fingerprint !== fingerprint) return rejected('idempotency-mismatch')
      return { kind: 'replayed', result: found.result }
    }
    idempotency.dropExpired(key, clusterTimeMs, this.#writer)
    const isFull = this.#isOver(
      idempotency.size,
      KV_LIMITS.idempotencyKeysMax,
      KV_LIMITS.reservedIdempotencyKeys,
      command,
    )
    return isFull || this.#isMemoryFull(command) ? rejected('too-many-idempotency-keys') : undefined
  }

  #isMemoryFull(command: Command): boolean {
    return this.#isOver(this.#tables.resultBytes, KV_LIMITS.resultsBytesMax, KV_LIMITS.reservedResultBytes, command)
  }

  /** Whether a limit is reached. From cluster version 6, coordination commands may exceed the limit by `reserve`. */
  #isOver(used: number, limit: number, reserve: number, command: Command): boolean {
    if (used < limit) return false
    return (
      used >= limit + reserve || this.#context.clusterVersion < SINCE.deduplicationReserve || !isCoordination(command)
    )
  }
}

const rejected = (reason: RejectionReason): DedupOutcome => ({ kind: 'refused', reason })
