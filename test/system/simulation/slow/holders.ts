// Lease holders that call the nodes directly, with the default TTL and timeout. A live holder renews after a third of
// the TTL, and retries on another node until it succeeds.
import type { ClientCommand } from '../../../../src/api/commands.ts'
import { WIRE_LIMITS } from '../../../../src/api/limits.ts'
import type { SimulatedCluster } from '../cluster.ts'
import { callerOf } from '../direct-client.ts'
import type { Member } from '../member.ts'

export const TTL_MS = 15_000
const RETRY_MS = 200

export class Holder {
  readonly lease: string
  /** When the first attempt to grant the lease was sent. */
  requestedAtMs = 0
  /** When the response to the grant arrived. */
  grantedAtMs: number | undefined
  /** The timeout of a request starts only at this time. */
  waitsUntilMs = 0
  readonly #cluster: SimulatedCluster
  readonly #members: readonly Member[]
  #at: number

  /** `number` distinguishes the holders, and selects the first node. */
  constructor(cluster: SimulatedCluster, members: readonly Member[], number: number) {
    this.#cluster = cluster
    this.#members = members
    this.#at = number
    this.lease = number.toString(16).padStart(16, '7')
  }

  get isExpired(): boolean {
    return this.grantedAtMs !== undefined && !this.#cluster.observer.oracle.model.state.leases.has(this.lease)
  }

  /** A dead holder never renews its lease. */
  start(kind: 'live' | 'dead'): void {
    this.requestedAtMs = this.#cluster.world.nowMs
    this.#send({ op: 'lease-grant', lease: this.lease, ttlMs: TTL_MS }, (sentAtMs) => {
      this.grantedAtMs = this.#cluster.world.nowMs
      if (kind === 'live') this.#renewAfter(sentAtMs)
    })
  }

  #renewAfter(renewedAtMs: number): void {
    const { world } = this.#cluster
    world.after(renewedAtMs + TTL_MS / 3 - world.nowMs, () =>
      this.#send({ op: 'lease-keep-alive', lease: this.lease }, (sentAtMs) => this.#renewAfter(sentAtMs)),
    )
  }

  #send(command: ClientCommand, then: (sentAtMs: number) => void): void {
    const { world } = this.#cluster
    const sentAtMs = world.nowMs
    const member = this.#members[this.#at % this.#members.length]!
    const timeoutMs = WIRE_LIMITS.timeoutMsDefault + Math.max(0, Math.ceil(this.waitsUntilMs - sentAtMs))
    const request = { kind: 'command', command, isUnique: false, isAcquired: false, timeoutMs } as const
    callerOf(this.#cluster, member).ask(request, (reply) => {
      world.note('holder', this.lease, command.op, member.name, reply.kind)
      if (reply.kind === 'result') return then(sentAtMs)
      this.#at++
      world.after(RETRY_MS, () => this.#send(command, then))
    })
  }
}
