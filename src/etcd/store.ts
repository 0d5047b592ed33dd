// What all calls share: the node without the limits of a caller, the ids of cluster and member, and the memory that calls may take.
import { CredentialReader } from '../http/parsing/credentials.ts'
import type { Caller, NodeFacade } from '../node/facade.ts'
import type { Clock } from '../node/ports.ts'
import type { Host } from '../http/guest.ts'
import { LockQueues } from './lock-queues.ts'
import type { Header } from './messages.ts'
import { RenewalScheduler } from './renewal-scheduler.ts'
import { Status, CODE } from './status.ts'

/** Of all calls together. Bytes. */
const HELD_BYTES_MAX = 256 * 1_048_576
/** Of one connection, so that none takes the place of all others. Bytes. */
const CONNECTION_BYTES_MAX = 128 * 1_048_576

/** Of one connection, which can have many streams with many watches each. A node has twice as many. */
export const WATCHES_MAX = 5_000

/** Counts the memory of requests that are still arriving, and of answers that are being gathered or read. */
export class Allowance {
  readonly #max: number
  readonly #whole: Allowance | undefined
  #heldBytes = 0

  constructor(max: number, whole?: Allowance) {
    this.#max = max
    this.#whole = whole
  }

  /** Until `release`. Throws if there is too much already. */
  hold(bytes: number): void {
    if (this.#heldBytes + bytes > this.#max) throw new Status(CODE.resourceExhausted, TOO_MUCH)
    this.#whole?.hold(bytes)
    this.#heldBytes += bytes
  }

  release(bytes: number): void {
    this.#heldBytes -= bytes
    this.#whole?.release(bytes)
  }
}

const TOO_MUCH = 'This node holds too many requests and answers; retry later or on another node.'

export class Store {
  /** For facts that everybody may know. */
  readonly node: NodeFacade
  /** The source of time and timers for all services, so that they run in the simulation. */
  readonly clock: Clock
  readonly lockQueues: LockQueues
  readonly renewals: RenewalScheduler
  readonly #host: Host
  readonly #credentials = new CredentialReader()
  readonly #memory = new Allowance(HELD_BYTES_MAX)
  #ids: Pick<Header, 'cluster_id' | 'member_id'> | undefined

  constructor(host: Host, clock: Clock) {
    this.node = host.node
    this.clock = clock
    this.lockQueues = new LockQueues(host.node)
    this.renewals = new RenewalScheduler(clock)
    this.#host = host
  }

  /** The node as the owner of this token may use it. */
  nodeFor(token: string | undefined, caller?: Caller): NodeFacade {
    const authorization = token === undefined ? undefined : `Bearer ${token}`
    return this.#host.nodeFor(this.#credentials.of({ authorization }), caller)
  }

  /** Whether this node currently knows a leader. */
  get hasLeader(): boolean {
    return this.node.vitals().leaderName !== undefined
  }

  /** For the calls of one connection. */
  allowance(): Allowance {
    return new Allowance(CONNECTION_BYTES_MAX, this.#memory)
  }

  /** `revision`: that of the state from which the answer comes. */
  header(revision?: number): Header {
    const { revision: latest, term } = this.node.vitals()
    this.#ids ??= this.#identify()
    const { cluster_id, member_id } = this.#ids
    return { cluster_id, member_id, revision: revision ?? latest, raft_term: term }
  }

  #identify(): Pick<Header, 'cluster_id' | 'member_id'> {
    const { clusterId, id } = this.node.status()
    return { cluster_id: clusterId, member_id: id }
  }
}
