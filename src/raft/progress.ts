// The leader's view of one peer: its match index, the next index to send, and one of three states (as in etcd's
// Progress):
//
//   probe      one append at a time, to find where the logs agree
//   replicate  appends are pipelined; `nextIndex` runs ahead of the acknowledgements, inside a window
//   snapshot   the peer needs a snapshot; no appends until it has one
import { unreachable } from '../lib/assert.ts'
import { Inflights } from './inflights.ts'
import type { EntryId, LogIndex } from './types.ts'

export type ProgressState =
  | {
      readonly kind: 'probe'
      /** True while an append is outstanding. The next append waits for a response to that append or to a heartbeat. */
      isSent: boolean
      /** True once the entries at `nextIndex` have been sent. They may only be slow, so further probes are empty. */
      hasSentEntries: boolean
      /** The remaining ticks for which appends are paused after a failed snapshot. */
      pausedTicks: number
    }
  | {
      readonly kind: 'replicate'
      readonly inflights: Inflights
      /**
       * Set if the peer made no progress for a whole heartbeat interval. The leader then sends an append, even an empty
       * one, so that the peer reports any lost entries.
       */
      isAppendForced: boolean
      /** The match index at the last heartbeat response. */
      matchAtHeartbeat: LogIndex
      /** The last entry in flight. An empty append names it, even after it has left the leader's memory. */
      lastSent: EntryId | undefined
    }
  | { readonly kind: 'snapshot' }

export interface ProgressLimits {
  readonly inflightMessagesMax: number
  readonly inflightBytesMax: number
  readonly electionTimeoutTicks: number
}

export class PeerProgress {
  readonly #limits: ProgressLimits
  #state: ProgressState = { kind: 'probe', isSent: false, hasSentEntries: false, pausedTicks: 0 }
  /**
   * The peer durably holds the leader's log up to this index. It decreases only if the peer reports that it has lost
   * entries.
   */
  #matchIndex: LogIndex = 0
  /**
   * The first index of the next append. Invariant: 0 <= matchIndex < nextIndex. In the state `replicate`, the entries
   * between the two are in flight.
   */
  #nextIndex: LogIndex

  /**
   * True if the peer has responded since the last quorum check (§6.2). Each check clears it, so use `isActive` to
   * choose a transfer target.
   */
  isHeard = false
  /** Ticks since the last response. */
  silentTicks = Infinity
  /**
   * The remaining ticks for which the peer is considered to have no usable state. Each snapshot request restarts this
   * countdown.
   */
  #statelessTicks = 0
  /** The entry that removed this peer from the configuration, and the ticks since it was committed. */
  #leaving: { readonly atIndex: LogIndex; ticks: number } | undefined
  isSpaceLow = false
  /**
   * True if a client on the peer is waiting for an entry to be applied. A new commit index is then sent without waiting
   * for the next append.
   */
  isCommitAwaited = false
  /** The highest read round that the peer has acknowledged. */
  ackedRound = 0
  /** The highest commit index that has been sent to the peer and that it can adopt. */
  sentCommitIndex: LogIndex = 0
  /** The first index of the pending load from disk. */
  loadFrom: LogIndex | undefined

  constructor(limits: ProgressLimits, nextIndex: LogIndex) {
    this.#limits = limits
    this.#nextIndex = nextIndex
  }

  get state(): ProgressState {
    return this.#state
  }

  /** True if the peer has responded within the last election timeout. */
  isActive(timeoutTicks: number): boolean {
    return this.silentTicks <= timeoutTicks
  }

  get matchIndex(): LogIndex {
    return this.#matchIndex
  }

  get nextIndex(): LogIndex {
    return this.#nextIndex
  }

  becomeProbe(nextIndex: LogIndex = this.#matchIndex + 1, pausedTicks = 0): void {
    this.#state = { kind: 'probe', isSent: false, hasSentEntries: false, pausedTicks }
    this.#nextIndex = Math.max(nextIndex, this.#matchIndex + 1)
    this.loadFrom = undefined
  }

  becomeReplicate(): void {
    const inflights = new Inflights(this.#limits.inflightMessagesMax, this.#limits.inflightBytesMax)
    const matchAtHeartbeat = this.#matchIndex
    this.#state = { kind: 'replicate', inflights, isAppendForced: false, matchAtHeartbeat, lastSent: undefined }
    this.#nextIndex = this.#matchIndex + 1
    this.loadFrom = undefined
  }

  becomeSnapshot(): void {
    this.#state = { kind: 'snapshot' }
    this.#nextIndex = this.#matchIndex + 1
    this.loadFrom = undefined
  }

  /** Records a sent append of `count` entries up to `last`. */
  recordAppend(last: EntryId, count: number, bytes: number): void {
    const state = this.#state
    if (state.kind === 'probe') {
      state.isSent = true
      if (count > 0) state.hasSentEntries = true
    } else if (state.kind === 'replicate') {
      state.isAppendForced = false
      if (count === 0) return
      this.#nextIndex = last.index + 1
      state.lastSent = { term: last.term, index: last.index }
      state.inflights.add(last.index, bytes)
    }
  }

  /** Records that the peer durably holds all entries up to `matchIndex`. Returns whether the match index advanced. */
  recordAccept(matchIndex: LogIndex): boolean {
    const state = this.#state
    const hasAdvanced = matchIndex > this.#matchIndex
    const isProbeResponse = matchIndex >= this.#nextIndex - 1
    if (hasAdvanced) this.#matchIndex = matchIndex
    this.#nextIndex = Math.max(this.#nextIndex, this.#matchIndex + 1)
    if (state.kind === 'replicate') state.inflights.freeTo(matchIndex)
    else if (state.kind === 'probe' && (hasAdvanced || (isProbeResponse && state.pausedTicks === 0)))
      this.becomeReplicate()
    return hasAdvanced
  }

  /**
   * Records that the peer rejected an append after `index`, and that its log may match at `hintIndex`.
   *
   * The match index decreases only if the peer rejects an entry that it had acknowledged, which means that the entry
   * was lost. A lost entry must not count as a replica and must be sent again. A late duplicate of an old rejection has
   * the same effect and costs one probe. This is safe, because the commit index never decreases.
   */
  recordRejection(index: LogIndex, hintIndex: LogIndex): void {
    const state = this.#state
    if (state.kind === 'snapshot') return
    if (state.kind === 'replicate') return this.becomeProbe()
    if (index !== this.#nextIndex - 1) return // A response to an earlier probe.
    const isLoss = index > 0 && index === this.#matchIndex
    const nextIndex = Math.max(1, Math.min(index, hintIndex + 1))
    if (isLoss) this.#matchIndex = nextIndex - 1
    this.#nextIndex = Math.max(nextIndex, this.#matchIndex + 1)
    state.isSent = false
    state.hasSentEntries = false
  }

  /**
   * The peer responded to a heartbeat. Earlier appends may be lost, but may also still be on the link or on their way
   * to the peer's disk. An empty append reveals which, without sending their entries again.
   */
  recordHeartbeatResponse(lastIndex: LogIndex): void {
    const state = this.#state
    if (state.kind === 'probe') {
      state.isSent = false
    } else if (state.kind === 'replicate') {
      if (this.#matchIndex < lastIndex && this.#matchIndex === state.matchAtHeartbeat) state.isAppendForced = true
      state.matchAtHeartbeat = this.#matchIndex
    }
  }

  /** True if the peer has no usable state. It can neither lead nor send a snapshot. */
  get isStateless(): boolean {
    return this.#statelessTicks > 0
  }

  /**
   * Records that the peer requested a snapshot. The peer resends the request once per election timeout until it
   * receives one.
   */
  markStateless(): void {
    this.#statelessTicks = 2 * this.#limits.electionTimeoutTicks
  }

  /** Records that the entry at `atIndex` removes the peer from the cluster. */
  leave(atIndex: LogIndex): void {
    this.#leaving ??= { atIndex, ticks: 0 }
  }

  /** Cancels a pending removal, because the latest configuration contains the peer. */
  stay(): void {
    this.#leaving = undefined
  }

  /** Advances the removal timer once the removal is committed. Returns the ticks since the commit. */
  tickLeaving(commitIndex: LogIndex): number {
    if (this.#leaving === undefined || this.#leaving.atIndex > commitIndex) return 0
    return ++this.#leaving.ticks
  }

  tick(): void {
    this.silentTicks++
    if (this.#statelessTicks > 0) this.#statelessTicks--
    if (this.#state.kind === 'probe' && this.#state.pausedTicks > 0) this.#state.pausedTicks--
  }

  /** Whether the next append may contain entries. */
  get acceptsEntries(): boolean {
    const state = this.#state
    return state.kind === 'probe' ? !state.hasSentEntries : state.kind === 'replicate' && !state.inflights.isFull
  }

  /** Whether to send an append, given the leader's last index. */
  wantsAppend(lastIndex: LogIndex): boolean {
    const state = this.#state
    if (this.loadFrom !== undefined) return false
    switch (state.kind) {
      case 'probe':
        return !state.isSent && state.pausedTicks === 0
      case 'replicate':
        return state.isAppendForced || (this.#nextIndex <= lastIndex && !state.inflights.isFull)
      case 'snapshot':
        return false
      default:
        return unreachable(state)
    }
  }
}
