// An in-memory disk with a node's log, hard state and durable state. It follows the real contract: writes are atomic,
// entries with a lower first index replace the suffix, and a snapshot restarts the log.
import {
  openConfiguration,
  ORIGIN,
  type RaftInit,
  type ConfState,
  type LogEntry,
  type EntryId,
  type HardState,
  type LogSlice,
  type SnapshotMeta,
  type Write,
} from '../../../src/raft/index.ts'

const known = new WeakMap<LogEntry, ConfState>()

/** Decodes a configuration entry. Returns the same object for the same entry. */
export function confStateIn(entry: LogEntry): ConfState {
  const confState = known.get(entry) ?? openConfiguration(entry.data).confState
  known.set(entry, confState)
  return confState
}

export class Disk {
  hardState: HardState = { term: 0, votedFor: undefined, commitIndex: 0 }
  /** The entry before the first one, and the configuration after it. */
  base: SnapshotMeta
  entries: LogEntry[] = []
  /** The durable state of the state machine. */
  state: SnapshotMeta

  constructor(confState: ConfState) {
    this.state = { ...ORIGIN, confState }
    this.base = this.state
  }

  get last(): EntryId {
    return this.entries.at(-1) ?? this.base
  }

  termAt(index: number): number | undefined {
    return index === this.base.index ? this.base.term : this.entries[index - this.base.index - 1]?.term
  }

  /** The latest configuration up to this entry. */
  confStateAt(index: number): ConfState {
    const entry = this.entries.findLast((known) => known.index <= index && known.kind === 'configuration')
    return entry === undefined ? this.base.confState : confStateIn(entry)
  }

  append(write: Write): void {
    if (write.hardState !== undefined) this.hardState = write.hardState
    if (write.snapshot !== undefined) this.#restart(write.snapshot)
    const first = write.entries[0]
    if (first === undefined) return
    if (first.index > this.last.index + 1)
      throw new Error(`a hole before ${first.index}, the log ends at ${this.last.index}`)
    this.entries.splice(first.index - this.base.index - 1)
    this.entries.push(...write.entries)
  }

  /** Drops entries up to `index`, which the state covers. */
  compactTo(index: number): void {
    const term = this.termAt(index)
    if (term === undefined || index > this.state.index) throw new Error(`cannot compact to ${index}`)
    const confState = this.confStateAt(index)
    this.entries.splice(0, index - this.base.index)
    this.base = { term, index, confState }
  }

  read(first: number, last: number, bytesMax: number): LogSlice | undefined {
    const prevTerm = this.termAt(first - 1)
    if (first <= this.base.index || prevTerm === undefined) return undefined
    let bytes = 0
    const entries = this.entries.filter((entry) => {
      if (entry.index < first || entry.index > last) return false
      bytes += entry.data.length + 64
      return entry.index === first || bytes <= bytesMax
    })
    return { prev: { term: prevTerm, index: first - 1 }, entries }
  }

  /** Returns what recovery would pass to the core. */
  recover(): RaftInit {
    const { hardState, base, entries, state } = this
    const common = { hardState, confState: state.confState, appliedIndex: state.index }
    if (state.index < base.index)
      return { ...common, confState: base.confState, base, entries: [...entries], standing: 'stateless' }
    // A joining member has no configuration until it has a state.
    const standing = state.confState.voters.length === 0 ? 'stateless' : 'full'
    if (this.termAt(state.index) === state.term) return { ...common, base, entries: [...entries], standing }
    // The log has lost applied entries, so it restarts from the state as if from a snapshot marker.
    this.base = state
    this.entries = []
    const term = Math.max(hardState.term, state.term)
    return { ...common, hardState: { ...hardState, term }, base: this.base, entries: [], standing: 'amnesiac' }
  }

  #restart(snapshot: SnapshotMeta): void {
    const isHeld = this.termAt(snapshot.index) === snapshot.term
    this.entries = isHeld ? this.entries.filter((entry) => entry.index > snapshot.index) : []
    this.base = snapshot
    this.state = snapshot
  }
}
