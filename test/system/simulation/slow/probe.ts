// A client that alternately writes and reads through one node, without retries.
import type { SimulatedCluster } from '../cluster.ts'
import type { Member } from '../member.ts'
import type { Reply, Workload } from '../workload.ts'

const PAUSE_MS = 400

/** What the current phase expects of a request. */
export interface Expectation {
  readonly timeoutMs: number
  /** Undefined if the request may fail. */
  readonly measure: 'request' | 'request-behind-large-values' | undefined
}

export class Probe {
  readonly member: Member
  /** When a request last succeeded. */
  servedAtMs: number
  /** The expectation of the request in progress. */
  pending: Expectation | undefined
  readonly #cluster: SimulatedCluster
  readonly #workload: Workload
  readonly #expectation: () => Expectation
  #isStopped = false

  constructor(cluster: SimulatedCluster, workload: Workload, member: Member, expectation: () => Expectation) {
    this.#cluster = cluster
    this.#workload = workload
    this.member = member
    this.#expectation = expectation
    this.servedAtMs = cluster.world.nowMs
  }

  stop(): void {
    this.#isStopped = true
  }

  start(kind: 'write' | 'read' = 'write'): void {
    if (this.#isStopped) return
    const { world, worst } = this.#cluster
    const { member } = this
    const sentAtMs = world.nowMs
    const expectation = this.#expectation()
    const { timeoutMs, measure } = expectation
    this.pending = expectation
    const done = (reply: Reply): void => {
      this.pending = undefined
      const tookMs = world.nowMs - sentAtMs
      if (reply.kind === 'answered') this.servedAtMs = world.nowMs
      if (measure !== undefined) {
        worst.note(measure, tookMs)
        if (reply.kind !== 'answered')
          world.violate(
            `a ${kind} through ${member.name} failed after ${Math.round(tookMs)} ms in a cluster that is only slow: ` +
              JSON.stringify(reply),
          )
      }
      world.after(PAUSE_MS, () => this.start(kind === 'write' ? 'read' : 'write'))
    }
    const key = `probe-${member.name}`
    if (kind === 'write') this.#workload.putThrough(member, { key, timeoutMs }, done)
    else this.#workload.readThrough(member, { key, timeoutMs }, done)
  }
}
