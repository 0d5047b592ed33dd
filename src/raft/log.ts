// The log of the core: the latest entries in memory, and the indices. Entries up to `base` are on disk or compacted;
// their terms are unknown here (undefined, never 0).
//
//            base            applied   emitted      commit              last
//   ··········|··················|---------|-----------|-------------------|
//     disk        applied           handed    agreed       may be superseded
//                                   out
//
// `persistedIndex` lies anywhere above `emitted`: on a leader it may trail the commit index, since the others can be
// faster.
import { firstBetween } from '../lib/first-index.ts'
import { assert, present } from '../lib/assert.ts'
import { equalBytes } from '../lib/bytes.ts'
import { openConfiguration } from './conf-state-codec.ts'
import { Configurations } from './configurations.ts'
import type { ConfState, LogEntry, EntryId, LogIndex, SnapshotMeta, Term } from './types.ts'

/** Estimated memory overhead of an entry, excluding its data. */
const ENTRY_OVERHEAD_BYTES = 64

/**
 * Evicted entries leave unused slots at the start of the array. They are removed in batches of this size, because each
 * removal copies the array.
 */
const COMPACT_AFTER = 1024
/** Replaces an evicted entry, so that its data can be garbage collected. */
const DROPPED: LogEntry = { term: 0, index: 0, kind: 'normal', data: new Uint8Array(0) }

export const entryBytes = (entry: LogEntry): number => entry.data.length + ENTRY_OVERHEAD_BYTES

export class RaftLog {
  readonly configurations: Configurations
  #base: EntryId
  /** Entries start at `#head`; the slots before it are unused. */
  #entries: LogEntry[]
  #head = 0
  #commitIndex: LogIndex
  #persistedIndex: LogIndex
  #appliedIndex: LogIndex
  #emittedIndex: LogIndex
  /**
   * The last index of the in-flight write. It is lowered if some of the write's entries are truncated in the meantime.
   */
  #writingIndex: LogIndex = 0
  #bytes = 0
  #unappliedBytes = 0
  #uncommittedBytes = 0

  /**
   * All `entries` are durable. The commit index starts at the applied index, because the stored commit index is only a
   * hint. `confState` is the configuration after the applied entry or after `base`, whichever is later.
   */
  constructor(base: EntryId, entries: readonly LogEntry[], appliedIndex: LogIndex, confState: ConfState) {
    this.#base = base
    this.#entries = [...entries]
    this.#persistedIndex = this.lastIndex
    this.#appliedIndex = appliedIndex
    this.#emittedIndex = appliedIndex
    this.#commitIndex = Math.max(appliedIndex, base.index)
    this.configurations = new Configurations(Math.max(appliedIndex, base.index), confState)
    for (const entry of entries) {
      this.#bytes += entryBytes(entry)
      if (entry.index > appliedIndex) this.#noteConfiguration(entry)
    }
    this.#recount()
  }

  /** The entry before the first one in memory. */
  get base(): EntryId {
    return this.#base
  }

  get lastIndex(): LogIndex {
    return this.#base.index + this.#entries.length - this.#head
  }

  get last(): EntryId {
    const entry = this.#entries.length > this.#head ? this.#entries[this.#entries.length - 1]! : this.#base
    return { term: entry.term, index: entry.index }
  }

  get commitIndex(): LogIndex {
    return this.#commitIndex
  }

  /** The index of the last entry that is durable on this node. */
  get persistedIndex(): LogIndex {
    return this.#persistedIndex
  }

  get appliedIndex(): LogIndex {
    return this.#appliedIndex
  }

  /** The index of the last entry that was passed to the driver to be applied. */
  get emittedIndex(): LogIndex {
    return this.#emittedIndex
  }

  /** The size of all entries in memory. */
  get bytes(): number {
    return this.#bytes
  }

  /** The size of the entries in memory that are committed but not yet applied. */
  get unappliedBytes(): number {
    return this.#unappliedBytes
  }

  /** The size of the entries after the commit index. */
  get uncommittedBytes(): number {
    return this.#uncommittedBytes
  }

  /** Returns the term of an entry, or undefined if the index is beyond the log or no longer in memory. */
  termAt(index: LogIndex): Term | undefined {
    return index === this.#base.index ? this.#base.term : this.#at(index)?.term
  }

  /**
   * Returns true if the given entry conflicts with this log's committed entries, so that no valid log can contain both.
   * Below `base`, only the order of terms can be checked.
   */
  excludes({ index, term }: EntryId): boolean {
    if (index > this.#commitIndex) return term < this.termAt(this.#commitIndex)!
    return index < this.#base.index ? term > this.#base.term : term !== this.termAt(index)
  }

  /**
   * Returns the first of these entries whose content differs from the local entry with the same index and term. Such an
   * entry violates Log Matching (§3.5).
   */
  findDifferentContent(entries: readonly LogEntry[]): LogEntry | undefined {
    return entries.find((entry) => {
      const held = this.#at(entry.index)
      return held?.term === entry.term && !equalBytes(held.data, entry.data)
    })
  }

  /**
   * The index of the last committed entry in memory that has data. No-op entries are empty, so their content cannot be
   * compared.
   */
  get lastIndexWithData(): LogIndex | undefined {
    for (let index = this.#commitIndex; index > this.#base.index; index--) {
      if (this.#at(index)!.data.length > 0) return index
    }
    return undefined
  }

  /** True when a log that ends with `last` is at least as up to date as this one (§3.6.1). */
  isUpToDate(last: EntryId): boolean {
    return isAsUpToDate(last, this.last)
  }

  /**
   * Returns the entries from `first` onwards, up to `bytesMax`. The first entry is returned even if it exceeds the
   * limit.
   */
  slice(first: LogIndex, bytesMax: number): readonly LogEntry[] {
    if (first <= this.#base.index) assert(false, `entry ${first} is wanted, memory begins after ${this.#base.index}`)
    const start = this.#position(first)
    let bytes = 0
    let end = start
    while (end < this.#entries.length) {
      bytes += entryBytes(this.#entries[end]!)
      if (bytes > bytesMax && end > start) break
      end++
    }
    return this.#entries.slice(start, end)
  }

  /**
   * Returns the largest index up to `index` whose term is at most `term`. Entries above it cannot match a log that has
   * `term` at `index` (fast backtracking, §3.5). Entries up to `base` are committed, so the result is never below
   * min(`index`, `base`).
   */
  lastWithTermAtMost(index: LogIndex, term: Term): LogIndex {
    const last = Math.min(index, this.lastIndex)
    if (last <= this.#base.index) return last
    return firstBetween(this.#base.index + 1, last + 1, (at) => this.#at(at)!.term > term) - 1
  }

  /** Appends one entry. A leader changes its log in no other way (Leader Append-Only, §3.6.3). */
  append(entry: LogEntry): void {
    if (entry.index !== this.lastIndex + 1) assert(false, `entry ${entry.index} is appended after ${this.lastIndex}`)
    this.#push(entry)
  }

  /**
   * Merges the leader's `entries` into the log. The entry before them must already match. Matching entries are skipped
   * rather than rewritten, so that a delayed or short message cannot truncate a longer matching log (§3.5).
   */
  reconcile(entries: readonly LogEntry[]): void {
    for (const entry of entries) {
      const held = this.termAt(entry.index)
      if (held === entry.term) continue
      if (held !== undefined) this.#truncateFrom(entry.index)
      this.append(entry)
    }
  }

  commitTo(index: LogIndex): void {
    if (index > this.lastIndex)
      assert(false, `commit index ${index} is beyond the last entry ${this.lastIndex}: was the log truncated or lost?`)
    while (this.#commitIndex < index) {
      this.#commitIndex++
      const bytes = entryBytes(this.#entries[this.#position(this.#commitIndex)]!)
      this.#uncommittedBytes -= bytes
      this.#unappliedBytes += bytes
    }
  }

  /**
   * Returns the entries for the next write, or none if all are durable. The previous write must have been completed
   * with `endWrite`.
   */
  beginWrite(bytesMax: number): readonly LogEntry[] {
    const entries = this.#persistedIndex < this.lastIndex ? this.slice(this.#persistedIndex + 1, bytesMax) : []
    this.#writingIndex = this.#persistedIndex + entries.length
    return entries
  }

  /**
   * Called when the in-flight write is durable. Entries that were truncated in the meantime are not marked as
   * persisted.
   */
  endWrite(): void {
    this.#persistedIndex = Math.max(this.#persistedIndex, this.#writingIndex)
  }

  /** The highest index that the write in flight covers. */
  get writingIndex(): LogIndex {
    return this.#writingIndex
  }

  /**
   * Returns the entries that are committed and durable but have not been returned yet. Each entry is returned exactly
   * once.
   */
  takeCommitted(): readonly LogEntry[] | undefined {
    const through = Math.min(this.#commitIndex, this.#persistedIndex)
    if (through <= this.#emittedIndex) return undefined
    const entries = this.#entries.slice(this.#position(this.#emittedIndex + 1), this.#position(through) + 1)
    this.#emittedIndex = through
    return entries
  }

  /** The state machine has applied entries up to `index`. An index below an installed snapshot has no effect. */
  appliedTo(index: LogIndex, memoryBytesMax: number): void {
    if (index > this.#emittedIndex)
      assert(false, `applied ${index}, but entries were handed out only up to ${this.#emittedIndex}`)
    while (this.#appliedIndex < index) {
      this.#appliedIndex++
      this.#unappliedBytes -= entryBytes(this.#entries[this.#position(this.#appliedIndex)]!)
    }
    this.#evict(memoryBytesMax)
  }

  /**
   * The state machine was replaced by a snapshot taken after entry `state`. If the log holds that entry, the entries
   * after it stay; otherwise the whole log is dropped, because it conflicts with a committed entry (§5.3).
   */
  restore(state: SnapshotMeta): void {
    const isHeld = this.termAt(state.index) === state.term
    this.configurations.restore(state.index, state.confState, isHeld)
    if (isHeld) {
      this.#persistedIndex = Math.max(this.#persistedIndex, state.index)
    } else {
      assert(
        state.index > this.#commitIndex,
        `state ${state.index}@${state.term} contradicts the committed log up to ${this.#commitIndex}`,
      )
      this.#base = { term: state.term, index: state.index }
      this.#entries = []
      this.#head = 0
      this.#bytes = 0
      this.#persistedIndex = state.index
    }
    this.#writingIndex = Math.min(this.#writingIndex, this.#persistedIndex)
    this.#commitIndex = Math.max(this.#commitIndex, state.index)
    this.#appliedIndex = state.index
    this.#emittedIndex = state.index
    this.#recount()
  }

  #at(index: LogIndex): LogEntry | undefined {
    return index > this.#base.index ? this.#entries[this.#position(index)] : undefined
  }

  #position(index: LogIndex): number {
    return this.#head + index - this.#base.index - 1
  }

  #push(entry: LogEntry): void {
    const bytes = entryBytes(entry)
    this.#entries.push(entry)
    this.#bytes += bytes
    this.#uncommittedBytes += bytes
    this.#noteConfiguration(entry)
  }

  #noteConfiguration({ kind, index, data }: LogEntry): void {
    if (kind === 'configuration') this.configurations.add(index, openConfiguration(data).confState)
  }

  #truncateFrom(index: LogIndex): void {
    assert(
      index > this.#commitIndex,
      `entry ${index} would be truncated, but entries up to ${this.#commitIndex} are committed`,
    )
    for (const entry of this.#entries.splice(this.#position(index))) {
      this.#bytes -= entryBytes(entry)
      this.#uncommittedBytes -= entryBytes(entry)
    }
    this.configurations.truncateFrom(index)
    this.#persistedIndex = Math.min(this.#persistedIndex, index - 1)
    this.#writingIndex = Math.min(this.#writingIndex, index - 1)
  }

  /**
   * Evicts the oldest applied entries until the log fits the memory limit. Slow peers receive evicted entries from
   * disk.
   */
  #evict(memoryBytesMax: number): void {
    while (this.#bytes > memoryBytesMax && this.#base.index < this.#appliedIndex) {
      const entry = present(this.#entries[this.#head], 'the entry to evict')
      this.#bytes -= entryBytes(entry)
      this.#base = { term: entry.term, index: entry.index }
      this.#entries[this.#head] = DROPPED
      this.#head++
    }
    if (this.#head < COMPACT_AFTER || this.#head * 2 < this.#entries.length) return
    this.#entries = this.#entries.slice(this.#head)
    this.#head = 0
  }

  #recount(): void {
    this.#unappliedBytes = 0
    this.#uncommittedBytes = 0
    for (let at = this.#head; at < this.#entries.length; at++) {
      const entry = this.#entries[at]!
      if (entry.index > this.#commitIndex) this.#uncommittedBytes += entryBytes(entry)
      else if (entry.index > this.#appliedIndex) this.#unappliedBytes += entryBytes(entry)
    }
  }
}

/** Compares the last entries of two logs: the later term wins, and within a term the longer log (§3.6.1). */
export function isAsUpToDate(last: EntryId, own: EntryId): boolean {
  return last.term > own.term || (last.term === own.term && last.index >= own.index)
}
