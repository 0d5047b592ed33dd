// The state of one store's process on this machine, and when it may be started again:
//
//   stopped ──start──▶ running ──exit──▶ crashed (retried with a backoff) or failed (retried once a minute)
//
// A failed replica becomes `stopped` as soon as an operator changes its directory.
import type { Child } from './child.ts'
import type { StoreFacts } from './decide.ts'
import type { ChildReport } from '../server/catalog/reports.ts'

const RESTART_DELAY_MS = { min: 250, max: 8_000 }
/** The cause of a permanent failure can also be repaired elsewhere, for example by stopping a node of the same name. */
const FAILED_DELAY_MS = 60_000
/** A child is restarted with new addresses only after this long without a leader, so that an election can finish. */
const LEADERLESS_MS = 5_000
/** A child counts as starting for at most this long, because it may be waiting for its cluster. */
const STARTING_MS_MAX = 10_000
/** A child that has run for this long resets the restart delay. */
const STABLE_MS = 10_000

interface Running {
  readonly kind: 'running'
  readonly child: Child
  /** The addresses at which the child looks for its peers. */
  readonly join: readonly string[]
  readonly startedAtMs: number
  hasReported: boolean
  /** When the child last had a leader, or was started. */
  hadLeaderAtMs: number
}

type ReplicaState =
  | { readonly kind: 'stopped' }
  | Running
  | { readonly kind: 'crashed'; readonly retryAtMs: number }
  /** `stamp` identifies the contents of the directory on which the child has failed. */
  | { readonly kind: 'failed'; readonly retryAtMs: number; readonly stamp: string }

export class Replica {
  /** Why the child last exited, until a later one is a member again. */
  exitProblem: string | undefined
  #state: ReplicaState = { kind: 'stopped' }
  #restartDelayMs = RESTART_DELAY_MS.min

  get child(): Child | undefined {
    return this.#state.kind === 'running' ? this.#state.child : undefined
  }

  get isStarting(): boolean {
    const state = this.#state
    return state.kind === 'running' && !state.hasReported && performance.now() < state.startedAtMs + STARTING_MS_MAX
  }

  get failedOn(): string | undefined {
    return this.#state.kind === 'failed' ? this.#state.stamp : undefined
  }

  markRunning(child: Child, join: readonly string[]): void {
    const nowMs = performance.now()
    this.#state = { kind: 'running', child, join, startedAtMs: nowMs, hasReported: false, hadLeaderAtMs: nowMs }
  }

  /** Records an unexpected exit. `failedOn` is the stamp of the directory if the failure is permanent. */
  markExited(failedOn: string | undefined, problem: string): void {
    const [state, nowMs] = [this.#state, performance.now()]
    const wasStable = state.kind === 'running' && nowMs - state.startedAtMs >= STABLE_MS
    const delayMs = wasStable ? RESTART_DELAY_MS.min : this.#restartDelayMs
    this.#restartDelayMs = Math.min(RESTART_DELAY_MS.max, 2 * delayMs)
    this.exitProblem = problem
    this.#state =
      failedOn === undefined
        ? { kind: 'crashed', retryAtMs: nowMs + delayMs }
        : { kind: 'failed', retryAtMs: nowMs + FAILED_DELAY_MS, stamp: failedOn }
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const state = this.#state
    if (state.kind !== 'running') return
    await state.child.stop(signal)
    if (this.#state === state) this.#state = { kind: 'stopped' }
  }

  /** Allows an immediate start. */
  forgetFailure(): void {
    this.exitProblem = undefined
    if (this.#state.kind !== 'running') this.#state = { kind: 'stopped' }
  }

  async requestReport(): Promise<ChildReport | null | undefined> {
    const state = this.#state
    if (state.kind !== 'running') return undefined
    const report = await state.child.report()
    if (report === undefined || report === null) return report
    state.hasReported = true
    if (report.hasLeader) state.hadLeaderAtMs = performance.now()
    if (report.isMember && this.#state === state) this.exitProblem = undefined
    return report
  }

  /** `join` has the current addresses of the peers. `isBlocked` is true if something else prevents a start. */
  describe(report: ChildReport | null | undefined, join: readonly string[], isBlocked: boolean): StoreFacts['child'] {
    const [state, nowMs] = [this.#state, performance.now()]
    if (state.kind === 'running') {
      const isLeaderless = nowMs - state.hadLeaderAtMs >= LEADERLESS_MS
      const lacksAddresses = isLeaderless && join.some((address) => !state.join.includes(address))
      return { report, hasRequestedLeadership: state.child.hasRequestedLeadership, lacksAddresses }
    }
    if (!isBlocked && (state.kind === 'stopped' || nowMs >= state.retryAtMs)) return 'stopped'
    return state.kind === 'failed' ? 'failed' : 'delayed'
  }
}
