// State shared by all calls: the node without permission checks, the lock queues, and the cluster and member ids.
import type { RequestActivity } from '../callers/request-activity.ts'
import type { RequestHeaders } from '../http/exchange.ts'
import { CredentialReader } from '../http/parsing/credentials.ts'
import type { Caller, NodeFacade, NodeWithValues, TokenCredentials } from '../../node/facade.ts'
import type { Clock } from '../../node/ports.ts'
import type { ProtocolHost } from '../http/protocol-handler.ts'
import { LockQueues } from './lock-queues.ts'
import type { ResponseHeader } from './messages.ts'

/** Maximum number of watches on one connection, across all of its streams. This is half of the node's limit. */
export const WATCHES_MAX = 5_000

/** Counts the watches of a connection. */
export class WatchQuota {
  readonly #max: number
  #count = 0

  constructor(max: number) {
    this.#max = max
  }

  /** Returns false, and counts nothing, if the maximum is reached. */
  tryAdd(): boolean {
    if (this.#count >= this.#max) return false
    this.#count++
    return true
  }

  remove(): void {
    this.#count--
  }
}

export class EtcdServer {
  /** The node without permission checks. Use it only for information that every caller may see. */
  readonly node: NodeFacade
  /** The source of time and timers for all services, so that they run in the simulation. */
  readonly clock: Clock
  readonly stores: ProtocolHost['stores']
  readonly lockQueues: LockQueues
  readonly #host: ProtocolHost
  readonly #credentials = new CredentialReader()
  #ids: Pick<ResponseHeader, 'cluster_id' | 'member_id'> | undefined

  constructor(host: ProtocolHost, clock: Clock) {
    this.node = host.node
    this.clock = clock
    this.stores = host.stores
    this.lockQueues = new LockQueues(host)
    this.#host = host
  }

  /** Returns the node, restricted to the permissions of this token. */
  nodeFor(token: string | undefined, caller?: Caller, forwardedFor?: string | string[]): NodeWithValues {
    return this.#host.nodeFor(this.#credentialsOf(token), caller, forwardedFor)
  }

  activityOf(token: string | undefined, caller: Caller, headers: RequestHeaders): RequestActivity | undefined {
    return this.#host.activityOf?.(this.#credentialsOf(token), caller, headers)
  }

  #credentialsOf(token: string | undefined): TokenCredentials | undefined {
    return this.#credentials.of({ authorization: token === undefined ? undefined : `Bearer ${token}` })
  }

  get isServing(): boolean {
    return this.node.readiness().ok && this.#host.isLeaving?.() !== true
  }

  /** Whether this node currently knows a leader. */
  get hasLeader(): boolean {
    return this.node.nodeInfo().leaderName !== undefined
  }

  /** Logs an unexpected error. */
  report(error: unknown): void {
    this.#host.report(error)
  }

  /** Builds a response header. `revision` is the revision of the returned data, and defaults to the latest. */
  header(revision?: number): ResponseHeader {
    const { revision: latest, term } = this.node.nodeInfo()
    this.#ids ??= this.#identify()
    const { cluster_id, member_id } = this.#ids
    return { cluster_id, member_id, revision: revision ?? latest, raft_term: term }
  }

  #identify(): Pick<ResponseHeader, 'cluster_id' | 'member_id'> {
    const { clusterId, id } = this.node.status()
    return { cluster_id: clusterId, member_id: id }
  }
}
