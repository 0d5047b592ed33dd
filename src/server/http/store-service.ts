// The interface through which routes manage the cluster's stores. Every method rejects with a QuorateError. `node` is
// the caller's view of the node, which authorizes and audits the change.
import type { MemberRequest, MembersAnswer } from '../../api/json/members.ts'
import type * as json from '../../api/json/stores.ts'
import type { NodeFacade } from '../../node/facade.ts'

export interface StoreService {
  /** The store that this node serves. */
  readonly self: json.StoreList['self']
  list(): Promise<json.StoreList>
  /** The running stores that this machine should host, according to the local catalog. */
  hosted(): readonly json.StoreList['self'][]
  /** `ok`, or why the stores on this machine do not count as caught up since its start. */
  startupCheck(): string
  /** The metrics of the hosted stores, in the Prometheus text format. */
  metrics(): Promise<string>
  targets(): Promise<readonly json.PrometheusTarget[]>
  locate(name: string): Promise<json.StoreLocation | json.ShardsLocation>
  create(
    node: NodeFacade,
    name: string,
    options: json.CreateStoreOptions,
    timeoutMs: number,
  ): Promise<json.CreatedStore>
  /** Resolves with the names of the dropped store or shards. */
  drop(node: NodeFacade, name: string, timeoutMs: number): Promise<readonly string[]>
  move(node: NodeFacade, name: string, from: string, to: string, timeoutMs: number): Promise<json.StoreLocation>
  adopt(node: NodeFacade, name: string, timeoutMs: number): Promise<json.StoreLocation | json.ShardsLocation>
  /** Executes a membership request, taking the stores on the affected machines into account. */
  changeMembers(node: NodeFacade, request: MemberRequest, timeoutMs: number): Promise<MembersAnswer>
  /** Rejects, naming the stores, unless all of them enforce accounts. */
  checkAllEnforce(node: NodeFacade, timeoutMs: number): Promise<void>
}
