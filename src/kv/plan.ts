// Determines the reads of commands, which the state store fetches before their execution. The reads of commands that name their keys are fetched
// together. Lone commands, whose keys depend on the state or which may take long, are planned after all commands before them.
import type { Command, KeyRange } from '../api/commands.ts'
import type { EntryBatch } from '../api/log-entries.ts'
import { isLone, touchesOf } from '../api/operations.ts'
import type { Touches, Use } from '../api/operation.ts'
import { singleKeyOf } from '../api/ranges.ts'
import { AssertionError } from '../lib/assert.ts'
import type { KeyString } from '../lib/bytes.ts'
import { KV_LIMITS } from './limits.ts'
import type { RangeRead, ReadSet } from './types.ts'

/** Records fetched in one step. Values have up to 1.5 MiB, and stay in memory until the end of the entry. */
const RECORDS_TOGETHER_MAX = 64

/** Collects the reads of commands that name their keys. */
export class SharedReads implements Touches {
  readonly #pointers: KeyString[] = []
  readonly #records = new Set<KeyString>()

  get isFull(): boolean {
    return this.#records.size >= RECORDS_TOGETHER_MAX
  }

  add(command: Command): void {
    touchesOf(command, this)
  }

  key(key: KeyString, { needsValues }: Use): void {
    this.#pointers.push(key)
    if (needsValues) this.#records.add(key)
  }

  range(): never {
    throw new AssertionError('a command that names a range must be a lone one in the table of operations')
  }

  /** `pointers` repeats a key for each of its commands. */
  readSet(): ReadSet {
    return { pointers: this.#pointers, records: [...this.#records], ranges: [] }
  }
}

/** The keys that the commands of an entry name. The node fetches them early: they are read whatever the state is. */
export function keysWrittenBy({ groups }: EntryBatch): readonly KeyString[] {
  const keys: KeyString[] = []
  const touches: Touches = { key: (key) => void keys.push(key), range: () => undefined }
  for (const { commands } of groups) for (const command of commands) if (!isLone(command)) touchesOf(command, touches)
  return keys
}

/** The read for a range deletion; undefined for a single key. Reads one key more than allowed, to detect too large ranges. */
export const rangeToDelete = (range: KeyRange): RangeRead | undefined =>
  singleKeyOf(range) === undefined
    ? { range, reverse: false, keysMax: KV_LIMITS.commandKeysMax + 1, wantsRecords: false }
    : undefined
