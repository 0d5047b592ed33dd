// The leader's view of one peer: its match index, the next index to send, and one of three states (as in etcd's
// Progress):
//
//   probe      one append at a time, to find where the logs agree
//   replicate  appends are pipelined; `nextIndex` runs ahead of the acknowledgements, inside a window
//   snapshot   the peer needs a snapshot; no appends until it has one
import { unreachable } from '../lib/assert.ts'
import { Inflights } from './inflights.ts'
import type { LogIndex } from './types.ts'

export type ProgressState =
  | {
      readonly kind: 'probe'
      /** An append is outstanding. The next one waits for a response to it or to a heartbeat. */
      isSent: boolean
      /** Ticks without appends after a failed snapshot. */
      pausedTicks: number
    }
  | {
      readonly kind: 'replicate'
      readonly inflights: Inflights
      /**
       * No progress for a whole heartbeat: send an append, even an empty one, so that the peer reports lost entries.
       */
      isAppendForced: boolean
      /** The match index at the last heartbeat response. */
      matchAtHeartbeat: LogIndex
    }
  | { readonly kind: 'snapshot' }

export interface ProgressLimits {
  readonly inflightMessagesMax: number
  readonly inflightBytesMax: number
  readonly electionTimeoutTicks: number
}

export class PeerProgress {
  readonly #limits: ProgressLimits
  #state: ProgressState = { kind: 'probe', isSent: false, pausedTicks: 0 }
  #matchIndex: LogIndex = 0
  #nextIndex: LogIndex

  /**
   * True if the peer has responded since the last quorum check (§6.2). Each check clears it, so use `isActive` to
   * choose a transfer target.
   */
  isHeard = false
  /** Ticks since the last response. */
  silentTicks = Infinity
  /** Ticks until the peer is assumed to have a state again, counted from its last snapshot request. */
  #statelessTicks = 0
  /** The entry that removed this peer from the configuration, and the ticks since it was committed. */
  #leaving: { readonly atIndex: LogIndex; ticks: number } | undefined
  isSpaceLow = false
  /** A client at the peer waits for an entry to be applied: a new commit index does not wait for the next append. */
  isCommitAwaited = false
  /** The highest read round that the peer has acknowledged. */
  ackedRound = 0
  /** The highest commit index sent that the peer can adopt. */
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
  get isActive(): boolean {
    return this.silentTicks <= this.#limits.electionTimeoutTicks
  }

  get matchIndex(): LogIndex {
    return this.#matchIndex
  }

  get nextIndex(): LogIndex {
    return this.#nextIndex
  }

  becomeProbe(nextIndex: LogIndex = this.#matchIndex + 1, pausedTicks = 0): void {
    this.#state = { kind: 'probe', isSent: false, pausedTicks }
    this.#nextIndex = Math.max(nextIndex, this.#matchIndex + 1)
    this.loadFrom = undefined
  }

  becomeReplicate(): void {
    const inflights = new Inflights(this.#limits.inflightMessagesMax, this.#limits.inflightBytesMax)
    this.#state = { kind: 'replicate', inflights, isAppendForced: false, matchAtHeartbeat: this.#matchIndex }
    this.#nextIndex = this.#matchIndex + 1
    this.loadFrom = undefined
  }

  becomeSnapshot(): void {
    this.#state = { kind: 'snapshot' }
    this.#nextIndex = this.#matchIndex + 1
    this.loadFrom = undefined
  }

  /** Records a sent append of `count` entries up to `lastIndex`. */
  sent(lastIndex: LogIndex, count: number, bytes: number): void {
    const state = this.#state
    if (state.kind === 'probe') {
      state.isSent = true
    } else if (state.kind === 'replicate') {
      state.isAppendForced = false
      if (count === 0) return
      this.#nextIndex = lastIndex + 1
      state.inflights.add(lastIndex, bytes)
    }
  }

  /** The peer durably holds all entries up to `matchIndex`. Returns whether the match index grew. */
  accepted(matchIndex: LogIndex): boolean {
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
   * The peer rejected an append after `index`; its log may match at `hintIndex`. Returns whether anything changed.
   *
   * The match index decreases in only one case: the peer rejects an entry that it had acknowledged, so it has lost it.
   * A lost entry must not count as a replica, and the peer needs it again. A late duplicate of an old rejection has the
   * same effect and costs one probe. This is safe, because the commit index never decreases.
   */
  rejected(index: LogIndex, hintIndex: LogIndex): boolean {
    const state = this.#state
    if (state.kind === 'snapshot') return false
    if (state.kind === 'replicate') {
      this.becomeProbe()
      return true
    }
    if (index !== this.#nextIndex - 1) return false // A response to an earlier probe.
    const isLoss = index > 0 && index === this.#matchIndex
    const nextIndex = Math.max(1, Math.min(index, hintIndex + 1))
    if (isLoss) this.#matchIndex = nextIndex - 1
    this.#nextIndex = Math.max(nextIndex, this.#matchIndex + 1)
    state.isSent = false
    return true
  }

  /** The peer responded to a heartbeat, so all appends sent before it have either arrived or been lost. */
  heartbeatAcked(lastIndex: LogIndex): void {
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

  /** The peer requested a snapshot. It resends the request once per election timeout until it has one. */
  lacksState(): void {
    this.#statelessTicks = 2 * this.#limits.electionTimeoutTicks
  }

  /** The entry `atIndex` removes the peer. */
  leave(atIndex: LogIndex): void {
    this.#leaving ??= { atIndex, ticks: 0 }
  }

  /** The latest configuration contains the peer. */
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
