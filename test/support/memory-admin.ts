// What the node in memory tells operators, and what they order: status, health, members, versions, leadership.
import { QuorateError } from '../../src/api/errors.ts'
import type { MemberRequest, MembersAnswer } from '../../src/api/json/members.ts'
import type { PurgeStatus } from '../../src/api/json/purge.ts'
import type { ClusterStatus, HealthReport, NodeStatus } from '../../src/api/json/status.ts'
import type { ServingIdentity } from '../../src/node/facade.ts'

export class MemoryAdmin {
  /** The requests, in order. */
  readonly transfers: (string | undefined)[] = []
  readonly raises: { readonly to: number | undefined; readonly without: readonly string[] }[] = []
  readonly orders: { readonly order: MemberRequest; readonly timeoutMs: number }[] = []
  revision = 1
  term = 3
  leaderName: string | undefined = 'n1'
  isReady = true
  /** The error that all requests are answered with, if set. */
  failure: QuorateError | undefined

  identity(): ServingIdentity {
    return { name: 'n1', clusterId: '00000000000000aa', life: null }
  }

  status(): NodeStatus {
    return {
      name: 'n1',
      id: '0000000000000001',
      clusterId: '00000000000000aa',
      role: 'leader',
      term: this.term,
      leader: this.leaderName === undefined ? null : { name: this.leaderName, url: 'http://127.0.0.1:7700' },
      commitIndex: this.revision,
      appliedIndex: this.revision,
      revision: this.revision,
      logBytes: 0,
      dbBytes: 0,
      pid: 1,
      version: '0.0.0',
      uptimeMs: 5,
    }
  }

  cluster(): Promise<ClusterStatus> {
    if (this.failure !== undefined) return Promise.reject(this.failure)
    const silent = { matchIndex: null, lagEntries: null, reachable: null, version: null, url: null }
    const unknown = { ...silent, supports: 2, waitsFor: null, standby: null }
    return Promise.resolve({
      clusterId: '00000000000000aa',
      clusterVersion: 1,
      term: this.term,
      tolerance: 0,
      comparedIndex: 1,
      difference: null,
      members: [
        { ...unknown, name: 'n1', id: '0000000000000001', peer: '127.0.0.1:7701', kind: 'voter', role: 'leader' },
        { ...unknown, name: 'n2', id: '0000000000000002', peer: '127.0.0.1:7711', kind: 'voter', role: null },
      ],
    })
  }

  purgeStatus(): Promise<PurgeStatus> {
    if (this.failure !== undefined) return Promise.reject(this.failure)
    return Promise.resolve({ complete: true, members: [{ name: 'n1', state: 'erased' }] })
  }

  raiseClusterVersion(to: number | undefined, without: readonly string[]): Promise<number> {
    this.raises.push({ to, without })
    return this.failure === undefined ? Promise.resolve(to ?? 2) : Promise.reject(this.failure)
  }

  changeMembers(order: MemberRequest, timeoutMs: number): Promise<MembersAnswer> {
    this.orders.push({ order, timeoutMs })
    return this.failure === undefined ? Promise.resolve({ voters: 3, tolerance: 1 }) : Promise.reject(this.failure)
  }

  transferLeadership(to: string | undefined): Promise<void> {
    this.transfers.push(to)
    if (this.failure !== undefined) return Promise.reject(this.failure)
    if (to !== undefined && to !== 'n1' && to !== 'n2')
      return Promise.reject(new QuorateError('MEMBER_NOT_FOUND', `There is no member named ${to}.`))
    this.leaderName = to ?? 'n2'
    return Promise.resolve()
  }

  admit(): Promise<void> {
    return Promise.resolve()
  }

  permissions() {
    return { mode: 'off', roles: [], accounts: [], tokens: [], missing: [] } as const
  }

  self() {
    return Promise.resolve({ mode: 'off', account: '', tokenId: null, roles: [] } as const)
  }

  liveness(): HealthReport {
    return { ok: true, checks: { loop: 'ok' } }
  }

  readiness(): HealthReport {
    return { ok: this.isReady, checks: { leader: this.isReady ? 'ok' : 'there is no leader', disk: 'ok' } }
  }
}
