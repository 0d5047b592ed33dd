// Reconciles the log with the state after a restart, and decides whether the node starts as a full, amnesiac or
// stateless member. The last applied entry was committed, so a log that lacks it has lost acknowledged entries.
import type { EntryId, HardState, LogIndex, RaftInit, SnapshotMeta, Standing, Term } from '../../raft/index.ts'
import type { Logger, RaftStorage, StateStorage } from '../ports.ts'

export interface Recovery {
  readonly init: RaftInit
  /** Set if the state is ahead of the log. The log must restart from this marker before the node becomes active. */
  readonly marker: SnapshotMeta | undefined
  /**
   * True if the pointer file records a pending snapshot marker. The caller clears it once the log contains the marker.
   */
  readonly isMarkerPending: boolean
}

export function recover(log: RaftStorage, states: StateStorage, isAmnesiac: boolean, logger: Logger): Recovery {
  const { hardState, tail, marker } = log.recovered
  const state = states.current
  const applied: EntryId = state.meta
  const { confState } = state.configuration
  const isBlank = confState.voters.length === 0
  const lastIndex = tail.prev.index + tail.entries.length
  const pending = states.pendingMarker
  const isMarkerPending = pending !== undefined

  if (states.isWaiting) return withoutState(log, states, isAmnesiac)
  if (isConsistentWith(log, applied)) {
    const isOlder = applied.index < tail.prev.index
    // A joining member has no state until the leader sends it a snapshot.
    const isStateless = isOlder || isBlank
    if (isOlder && isAmnesiac) {
      throw new Error(
        `the log has lost entries that this node acknowledged, and the state (entry ${applied.index}) is older than the log, which ` +
          `begins after entry ${tail.prev.index}: this data directory is unusable. Keep it for analysis; the other members continue as long as they are a majority`,
      )
    }
    const standing: Standing = isStateless ? 'stateless' : isAmnesiac ? 'amnesiac' : 'full'
    if (isOlder) {
      logger.error(
        { appliedIndex: applied.index, logFirstIndex: tail.prev.index + 1 },
        'the state is older than the first entry of the log: this node requests a snapshot from the leader',
      )
    }
    const init: RaftInit = {
      hardState: reconciled(hardState, applied, tail.prev, lastIndex),
      base: tail.prev,
      entries: tail.entries,
      // Use the configuration at the start of the log, because an older state may predate several membership changes.
      confState: isOlder && marker !== undefined ? marker.confState : confState,
      appliedIndex: applied.index,
      standing,
    }
    return { init, marker: undefined, isMarkerPending }
  }

  const isSwapUnfinished = pending !== undefined && pending.index === applied.index && pending.term === applied.term
  if (!isSwapUnfinished) {
    logger.error(
      { appliedIndex: applied.index, appliedTerm: applied.term, logLastIndex: lastIndex, markerIndex: marker?.index },
      'the log has lost entries that this node acknowledged: this node does not vote until it has caught up with the leader',
    )
  }
  const restart: SnapshotMeta = { index: applied.index, term: applied.term, confState }
  const init: RaftInit = {
    hardState: reconciled(hardState, applied, applied, applied.index),
    base: { index: applied.index, term: applied.term },
    entries: [],
    confState,
    appliedIndex: applied.index,
    standing: isSwapUnfinished && !isAmnesiac ? 'full' : 'amnesiac',
  }
  return { init, marker: restart, isMarkerPending }
}

/** Recovers a node that has discarded its state. It keeps its log and its vote, and waits for a snapshot. */
function withoutState(log: RaftStorage, states: StateStorage, isAmnesiac: boolean): Recovery {
  const { hardState, tail, marker } = log.recovered
  if (isAmnesiac)
    throw new Error(
      'the log has lost entries that this node acknowledged, and the state was discarded: this data directory is unusable. ' +
        'To rejoin as a new member, run "quorate member replace NAME" on any machine, and start this node with an empty --data-dir',
    )
  const { configuration, meta } = states.current
  const init: RaftInit = {
    hardState: reconciled(hardState, tail.prev, tail.prev, tail.prev.index + tail.entries.length),
    base: tail.prev,
    entries: tail.entries,
    confState: marker?.confState ?? configuration.confState,
    appliedIndex: meta.index,
    standing: 'stateless',
  }
  return { init, marker: undefined, isMarkerPending: false }
}

/** Whether the log contains this entry, or starts after it and so cannot contradict it. */
function isConsistentWith(log: RaftStorage, id: EntryId): boolean {
  const { tail } = log.recovered
  const term = termAt(tail.prev, tail.entries, id.index)
  if (term !== undefined) return term === id.term
  return id.index < tail.prev.index
}

function termAt(prev: EntryId, entries: readonly { readonly term: Term }[], index: LogIndex): Term | undefined {
  if (index === prev.index) return prev.term
  return entries[index - prev.index - 1]?.term
}

/**
 * Corrects the hard state. An applied entry was committed in its term, even if the stored hard state is older. The
 * commit index is kept between the first and the last entry of the log.
 */
function reconciled(hardState: HardState, applied: EntryId, base: EntryId, lastIndex: LogIndex): HardState {
  const commitIndex = Math.max(Math.min(hardState.commitIndex, lastIndex), applied.index, base.index)
  if (hardState.term >= applied.term) return { ...hardState, commitIndex }
  return { term: applied.term, votedFor: undefined, commitIndex }
}
