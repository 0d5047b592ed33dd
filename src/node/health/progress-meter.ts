// Measures how long each part of a node has made no progress, by sampling it on every sweep.
import type { NodeId } from '../../raft/index.ts'
import type { NodeDriver } from '../driver/node-driver.ts'
import type { Clock, StateStorage } from '../ports.ts'
import type { Reads } from '../reads/reads.ts'
import type { ProgressFacts } from './stall.ts'

export interface ProgressSources {
  readonly clock: Clock
  readonly driver: NodeDriver
  readonly states: StateStorage
  readonly reads: Pick<Reads, 'freshAtMs' | 'confirmedAtMs'>
}

/** The most time that one sample adds. A suspended process must first see the results that arrived meanwhile. */
const SAMPLE_MS_MAX = 1_000

/** The wait for the current step of a sequence. */
class StepWait {
  #step: number | undefined
  #currentMs = 0
  #previousMs = 0

  /** `step` identifies the step in progress, and is undefined while there is no work. */
  sample(step: number | undefined, elapsedMs: number): void {
    if (step !== undefined && step === this.#step) this.#currentMs += elapsedMs
    else {
      this.#previousMs = step === undefined ? 0 : this.#currentMs
      this.#currentMs = 0
    }
    this.#step = step
  }

  /** A step is expected to take as long as the one before it. Otherwise a series of long steps would flap. */
  get ms(): number {
    return Math.max(this.#currentMs, this.#previousMs)
  }
}

export class ProgressMeter {
  readonly #sources: ProgressSources
  readonly #log = new StepWait()
  readonly #state = new StepWait()
  readonly #apply = new StepWait()
  readonly #commit = new StepWait()
  #replication = new Map<NodeId, StepWait>()
  #applyBacklogMs = 0
  #unconfirmedMs = 0
  #behindMs = 0
  #sampledAtMs: number

  constructor(sources: ProgressSources) {
    this.#sources = sources
    this.#sampledAtMs = sources.clock.now()
  }

  sample(): ProgressFacts {
    const { clock, driver, states, reads } = this.#sources
    const { raft, applier, measures } = driver
    const nowMs = clock.now()
    const elapsedMs = Math.min(nowMs - this.#sampledAtMs, SAMPLE_MS_MAX)
    /** Progress since the last sample restarts a wait, however long the process was suspended after it. */
    const waited = (beforeMs: number, progressAtMs = nowMs): number =>
      Math.min((progressAtMs >= this.#sampledAtMs ? 0 : beforeMs) + elapsedMs, nowMs - progressAtMs)
    this.#log.sample(measures.logWriteStartedAtMs, elapsedMs)
    this.#state.sample(states.current.oldestDiskCall, elapsedMs)
    this.#apply.sample(applier.backlog > 0 ? applier.appliedIndex : undefined, elapsedMs)
    // A log that a snapshot is about to replace says nothing about the other voters.
    const awaitsCommit = raft.lastIndex > raft.commitIndex && !driver.isReceivingSnapshot
    this.#commit.sample(awaitsCommit ? raft.commitIndex : undefined, elapsedMs)
    this.#applyBacklogMs = applier.backlog > 0 ? this.#applyBacklogMs + elapsedMs : 0
    this.#sampleReplication(elapsedMs)
    // Until the state has been current once, the readiness check for the state fails instead.
    this.#unconfirmedMs = waited(this.#unconfirmedMs, reads.confirmedAtMs)
    this.#behindMs = waited(this.#behindMs, reads.freshAtMs)
    this.#sampledAtMs = nowMs
    return {
      role: raft.isLeader ? 'leader' : raft.leaderId === undefined ? 'leaderless' : 'follower',
      applyBacklogMs: this.#applyBacklogMs,
      waitedMs: {
        log: this.#log.ms,
        state: this.#state.ms,
        apply: this.#apply.ms,
        unconfirmed: this.#unconfirmedMs,
        behind: this.#behindMs,
        commit: this.#commit.ms,
      },
    }
  }

  /** As of the last sample. It is 0 unless this node is the leader. */
  replicationWaitMs(peer: NodeId): number {
    return this.#replication.get(peer)?.ms ?? 0
  }

  #sampleReplication(elapsedMs: number): void {
    const { raft } = this.#sources.driver
    const waits = new Map<NodeId, StepWait>()
    for (const { id, kind, isActive, matchIndex } of raft.isLeader ? raft.status().peers : []) {
      if (!isActive || kind === 'snapshot' || matchIndex >= raft.lastIndex) continue
      const wait = this.#replication.get(id) ?? new StepWait()
      wait.sample(matchIndex, elapsedMs)
      waits.set(id, wait)
    }
    this.#replication = waits
  }
}
