// Determines what commands will read, so that the state store can prefetch it. Commands with known keys share one
// prefetch. An exclusive command is one whose keys depend on the state, or which may run for a long time. It is planned
// only after all earlier commands have run.
import type { Command, KeyRange } from '../../api/commands.ts'
import type { EntryBatch } from '../../api/log-entries.ts'
import { isExclusive, visitKeys } from '../../api/operations/table.ts'
import type { KeyVisitor, KeyAccess } from '../../api/operations/types.ts'
import { singleKeyOf } from '../../api/ranges.ts'
import { AssertionError } from '../../lib/assert.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { KV_LIMITS } from '../limits.ts'
import type { RangeRead, ReadSet } from '../types.ts'

/**
 * The maximum number of records prefetched in one step. Each value can be up to 1.5 MiB, and stays in memory until the
 * end of the entry.
 */
const RECORDS_PER_STEP_MAX = 64

/** Collects the reads of consecutive commands with known keys. */
export class SharedReads implements KeyVisitor {
  readonly #pointers: KeyString[] = []
  readonly #records = new Set<KeyString>()

  get isFull(): boolean {
    return this.#records.size >= RECORDS_PER_STEP_MAX
  }

  add(command: Command): void {
    visitKeys(command, this)
  }

  key(key: KeyString, { needsValues }: KeyAccess): void {
    this.#pointers.push(key)
    if (needsValues) this.#records.add(key)
  }

  range(): never {
    throw new AssertionError('a command that accesses a range must be marked as exclusive in the operation table')
  }

  /** `pointers` lists a key once for every command that accesses it. */
  readSet(): ReadSet {
    return { pointers: this.#pointers, records: [...this.#records], ranges: [] }
  }
}

/** The keys that an entry's commands access regardless of the state. The node can prefetch them ahead of time. */
export function keysWrittenBy({ groups }: EntryBatch): readonly KeyString[] {
  const keys: KeyString[] = []
  const touches: KeyVisitor = { key: (key) => void keys.push(key), range: () => undefined }
  for (const { commands } of groups)
    for (const command of commands) if (!isExclusive(command)) visitKeys(command, touches)
  return keys
}

/**
 * The read for a range deletion, or undefined for a single key. It reads one extra key to detect an oversized range.
 */
export const rangeToDelete = (range: KeyRange): RangeRead | undefined =>
  singleKeyOf(range) === undefined
    ? { range, reverse: false, keysMax: KV_LIMITS.commandKeysMax + 1, wantsRecords: false }
    : undefined
