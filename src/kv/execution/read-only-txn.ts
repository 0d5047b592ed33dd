// Executes a transaction that writes nothing against a snapshot, outside the log. It uses the planner and the executor
// of apply, so the results and the limits are the same.
import { isResultLongerThan } from '../../api/codec/result-codec.ts'
import type { CommandResult } from '../../api/command-results.ts'
import type { LeaseId, TxnCommand } from '../../api/commands.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { KV_LIMITS } from '../limits.ts'
import { CoordinationTables } from '../tables/coordination-tables.ts'
import type { KeyPointer, KvMeta, KvState } from '../types.ts'
import { CommandAuthorizer } from './command-authorizer.ts'
import { EntryTimers } from './entry-timers.ts'
import { KeyCommands } from './key-commands.ts'
import { KeyWriter, type FoundKey } from './key-writer.ts'
import { TxnPlan } from './txn-plan.ts'
import { TxnExecution } from './txn.ts'
import type { Steps } from './slices.ts'

interface StateWithLeases extends KvState {
  leaseOf(key: KeyString): LeaseId
  hasExpired(pointer: KeyPointer): boolean
  /** The key's record must have been read. */
  remainingMsOf(pointer: KeyPointer): number | undefined
}

/** The caller checks the fence and the permissions. `nameBytesMax` has the meaning of `AwaitedBytes`. */
export function* executeReadOnly(
  txn: TxnCommand,
  meta: KvMeta,
  state: StateWithLeases,
  nameBytesMax: number,
): Steps<CommandResult> {
  const commands = new SnapshotCommands(meta, state)
  const plan = new TxnPlan(commands, state)
  const rejection = yield* plan.steps(txn)
  if (rejection !== undefined) return commands.rejected(rejection)
  // The result is not stored, but a batch relies on this limit to bound the size of its response.
  const bytesMax = txn.dedup && KV_LIMITS.resultBytesMax
  const result = yield* new TxnExecution(plan, commands, bytesMax ?? nameBytesMax).execute(txn)
  return bytesMax !== undefined && isResultLongerThan(result, bytesMax) ? commands.rejected('result-too-large') : result
}

const NO_TABLES = new CoordinationTables([])

/** Takes leases and expiries from the snapshot, because the node's tables continue to change. */
class SnapshotCommands extends KeyCommands {
  readonly #state: StateWithLeases

  constructor(meta: KvMeta, state: StateWithLeases) {
    const { index, clusterTimeMs, clusterVersion } = meta
    const context = { index, clusterTimeMs, clusterVersion, currentVersion: clusterVersion }
    const authorizer = new CommandAuthorizer(NO_TABLES.auth, clusterVersion)
    const timers = new EntryTimers(NO_TABLES, state, context)
    super(new KeyWriter(meta, state, timers), NO_TABLES.leaseTable, timers, context, authorizer)
    this.#state = state
  }

  override leaseOf(key: KeyString): LeaseId {
    return this.#state.leaseOf(key)
  }

  override isOverdue({ current }: FoundKey): boolean {
    return this.#state.hasExpired(current)
  }

  override remainingMsOf({ current }: FoundKey): number | undefined {
    return this.#state.remainingMsOf(current)
  }
}
