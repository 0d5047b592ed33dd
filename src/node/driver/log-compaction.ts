// Decides how far the log can be compacted, by size and by entry count. Entries are kept if the durable state does not
// include them yet, or if a peer needs them after a snapshot. The log size is tracked with marks (entry id and
// cumulative size), about one per MiB.
import type { EntryId, LogIndex } from '../../raft/index.ts'

interface Mark {
  readonly id: EntryId
  /** Bytes appended up to and including this entry. */
  readonly bytes: number
}

const MARK_BYTES = 1_048_576
/** Overhead of an entry on disk. */
const ENTRY_OVERHEAD_BYTES = 64

export interface RetentionOptions {
  /** The minimum number of bytes to keep on disk. */
  readonly retainBytes: number
  readonly retainEntries: number
}

export class LogCompaction {
  readonly #options: RetentionOptions
  #marks: Mark[] = []
  #bytes = 0
  #lastIndex: LogIndex = 0

  constructor(options: RetentionOptions) {
    this.#options = options
  }

  /** Records an appended entry. If it overwrites an older entry, the marks from that index on are dropped. */
  onAppended(id: EntryId, dataBytes: number): void {
    while (this.#marks.length > 0 && this.#marks.at(-1)!.id.index >= id.index) this.#marks.pop()
    this.#bytes += dataBytes + ENTRY_OVERHEAD_BYTES
    this.#lastIndex = id.index
    const last = this.#marks.at(-1)
    const entriesSince = id.index - (last?.id.index ?? 0)
    const markEntries = Math.max(1, Math.floor(this.#options.retainEntries / 8))
    const markBytes = Math.min(MARK_BYTES, Math.max(1, Math.floor(this.#options.retainBytes / 8)))
    if (last === undefined || this.#bytes - last.bytes >= markBytes || entriesSince >= markEntries) {
      // Copy the id, because `id` is the entry itself, and its data may keep a whole message in memory.
      this.#marks.push({ id: { term: id.term, index: id.index }, bytes: this.#bytes })
    }
  }

  /** Called when the log restarts from a snapshot. */
  reset(): void {
    this.#marks = []
  }

  /** The last entry to compact, which is at most `floor`. Undefined if no compaction is due. */
  target(floor: LogIndex): EntryId | undefined {
    const { retainBytes, retainEntries } = this.#options
    let target: number | undefined
    for (let at = 0; at < this.#marks.length; at++) {
      const mark = this.#marks[at]!
      const isOld = this.#bytes - mark.bytes >= retainBytes || this.#lastIndex - mark.id.index >= retainEntries
      if (!isOld || mark.id.index > floor) break
      target = at
    }
    if (target === undefined) return undefined
    const { id } = this.#marks[target]!
    this.#marks.splice(0, target + 1)
    return id
  }
}
