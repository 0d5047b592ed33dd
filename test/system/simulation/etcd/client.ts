// A client of etcd's KV and Lease services. Every response must be what etcd returns at the revision in its header, and
// that revision must lie between the start and the end of the call. Together these make the calls linearizable in the
// order of their revisions. Calls on single keys also enter the history that the register checker verifies.
import { NO_CONDITION } from '../../../../src/api/commands.ts'
import type { ResponseHeader, RequestOp } from '../../../../src/server/etcd/messages.ts'
import { ZERO_ID } from '../../../../src/server/etcd/schema.ts'
import { CODE, ETCD, GrpcError } from '../../../../src/server/etcd/status.ts'
import type { Prng } from '../../../../src/lib/prng.ts'
import {
  inputOfCommand,
  outputOfRead,
  outputOfResult,
  type QuorateInput,
  type QuorateOutput,
} from '../../linearizability/models/quorate-types.ts'
import type { SimulatedCluster } from '../cluster.ts'
import { drawMs } from '../links.ts'
import type { Workload } from '../workload.ts'
import { anyEndpoint } from './endpoint.ts'
import { Execution, showEntry, showResponse, text, type State } from './reference.ts'
import { Requests } from './requests.ts'

const KINDS = [
  ['KV/Range', 'range'],
  ['KV/Put', 'put'],
  ['KV/DeleteRange', 'delete_range'],
  ['KV/Txn', 'txn'],
] as const

interface Response {
  readonly header: ResponseHeader
}

/** Undefined: the node is down, or did not respond in time. */
type Outcome = Response | GrpcError | undefined

/** What the etcd clients of a seed share. */
export interface Shared {
  readonly cluster: SimulatedCluster
  readonly history: Workload['history']
  /** Revisions that a response has claimed as its own write. */
  readonly claimed: Set<number>
}

export class EtcdClient {
  readonly #shared: Shared
  readonly #cluster: SimulatedCluster
  readonly #prng: Prng
  readonly #name: string
  readonly #requests: Requests
  #lease: string | undefined
  #calls = 0
  #isStopped = false

  constructor(shared: Shared, prng: Prng, name: string) {
    this.#shared = shared
    this.#cluster = shared.cluster
    this.#prng = prng
    this.#name = name
    this.#requests = new Requests(shared.cluster, prng.fork('requests'), name)
  }

  start(): void {
    const { world, swarm } = this.#cluster
    world.after(drawMs(this.#prng, 0.1, swarm.load.thinkMsMean), () => {
      if (this.#isStopped) return
      const next = (): void => this.start()
      const at = this.#prng.below(100)
      if (at < 3) this.#compact(next)
      else if (at < 8) this.#useLease(next)
      else this.execute(this.#requests.next(), next)
    })
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Sends a request of the KV service and checks its outcome. `done` gets the response, if there is one. */
  execute(operation: RequestOp, done: (response: Response | undefined) => void): void {
    const { observer } = this.#cluster
    const { history } = this.#shared
    const [method, kind] = KINDS.find(([, name]) => operation[`request_${name}`] !== undefined)!
    const floor = observer.revisionMax
    const input = registerInput(operation)
    const id = input && history.invoke(`${this.#name}.${++this.#calls}`, input)
    this.#call(method, operation[`request_${kind}`]!, (outcome, wasSent) => {
      if (outcome === undefined || outcome instanceof GrpcError) {
        if (outcome !== undefined) this.#checkError(operation, outcome, floor)
        if (id !== undefined && wasSent) history.giveUp(id)
        else if (id !== undefined) history.refuse(id)
        return done(undefined)
      }
      const { revision } = outcome.header
      const base = this.#check(operation, showResponse({ [`response_${kind}`]: outcome }), revision, floor)
      if (id !== undefined && base !== undefined) history.complete(id, this.#registerOutput(operation, base, revision))
      done(outcome)
    })
  }

  #call(method: string, request: object, done: (outcome: Outcome, wasSent: boolean) => void): void {
    const { world, swarm } = this.#cluster
    const endpoint = anyEndpoint(this.#cluster, this.#prng)
    if (endpoint === undefined) return void world.after(1, () => done(undefined, false))
    const timeoutMs = this.#prng.between(swarm.load.timeoutMsMin, swarm.load.timeoutMsMax)
    const late = world.after(timeoutMs + 100, () => done(undefined, true))
    endpoint.call(method, request, { timeoutMs, requiresLeader: this.#prng.chance(1, 3) }, (outcome) => {
      if (late.callback === undefined) return
      late.callback = undefined
      const result = outcome instanceof GrpcError ? outcome.message : (outcome as Response).header.revision
      world.note('etcd', this.#name, endpoint.name, method, result)
      done(outcome as Outcome, true)
    })
  }

  #stateAt(revision: number): State {
    return this.#cluster.observer.oracle.model.at(revision)
  }

  /** Returns the revision that the request was executed on; undefined after a violation. */
  #check(operation: RequestOp, lines: readonly string[], revision: number, floor: number): number | undefined {
    const { observer, situations } = this.#cluster
    const isWrite = lines.some((line) => /^(?:put|delete \d+ [1-9])/.test(line))
    const base = isWrite ? revision - 1 : revision
    const reads = readsOf(operation)
    const isSerializable = reads.length > 0 && reads.every(({ serializable }) => serializable)
    const got = `gets [${lines.join('; ')}] with revision ${revision} in the header`
    if (revision > observer.revisionMax) return this.#violate(`${got}, which no node has reached`)
    if (base < floor && !isSerializable)
      return this.#violate(`${got}: stale, since ${floor} was reached before the call`)
    if (reads.some((read) => read.revision > revision)) return this.#violate(`${got}, but has read a later one`)
    const expected = new Execution(base, (at) => this.#stateAt(at), operation)
    if (expected.lines.join('; ') !== lines.join('; '))
      return this.#violate(`${got}; at that revision etcd returns [${expected.lines.join('; ')}]`)
    situations.met(isWrite ? 'etcd-write' : 'etcd-read')
    if (base < floor) situations.met('etcd-stale-read')
    if (!isWrite) return base
    const logged = observer.oracle.changesOf(revision).map(({ key, entry }) => `${key} ${showEntry(entry)}`)
    if (this.#shared.claimed.has(revision) || logged.join('; ') !== expected.changes.join('; '))
      return this.#violate(`${got}, but that revision is another write: ${logged.join('; ')}`)
    this.#shared.claimed.add(revision)
    return base
  }

  #checkError(operation: RequestOp, { code, message }: GrpcError, floor: number): void {
    const { compactRevision } = this.#cluster.observer.oracle.model
    const past = readsOf(operation).filter(({ revision }) => revision > 0)
    const isJustified =
      code === CODE.unavailable ||
      (message === ETCD.compacted().message && past.some(({ revision }) => revision < compactRevision)) ||
      (message === ETCD.futureRevision().message && past.some(({ revision }) => revision > floor)) ||
      (message === ETCD.leaseNotFound().message && (operation.request_put?.lease ?? ZERO_ID) !== ZERO_ID)
    if (!isJustified) this.#violate(`gets the error "${message}" without cause`)
  }

  /** From the model, which the response was just found to match. */
  #registerOutput(
    { request_range: range, request_put: put, request_delete_range: deletion }: RequestOp,
    base: number,
    revision: number,
  ): QuorateOutput {
    const previous = this.#stateAt(base).get(text((range ?? put ?? deletion)!.key))
    if (range !== undefined) return outputOfRead({ entry: previous, revision, stalenessMs: undefined })
    if (put !== undefined)
      return outputOfResult({ kind: 'put', revision, isCreated: previous === undefined, previous }, put.prev_kv)
    return outputOfResult({ kind: 'deleted', revision, count: revision - base, previous }, deletion!.prev_kv)
  }

  #compact(done: () => void): void {
    const revision = this.#requests.revision()
    this.#callAndCheck('KV/Compact', { revision }, done, () => {
      if (this.#cluster.observer.oracle.model.compactRevision < revision) this.#violate(`did not compact ${revision}`)
    })
  }

  /** Grants a lease, attaches keys to it, and revokes it. */
  #useLease(done: () => void): void {
    const lease = this.#lease
    if (lease === undefined) {
      const id = `7${this.#prng.uint32().toString(16).padStart(15, '0')}`
      this.#callAndCheck('Lease/LeaseGrant', { ID: id, TTL: 2 }, done, () => (this.#lease = id))
    } else if (this.#prng.chance(2, 3)) this.execute(this.#requests.put({ lease }), done)
    else {
      this.#lease = undefined
      this.#callAndCheck('Lease/LeaseRevoke', { ID: lease }, done, (revision) => {
        if ([...this.#stateAt(revision).values()].some((entry) => entry.lease === lease))
          this.#violate(`has revoked a lease at revision ${revision}, where it still has keys`)
      })
    }
  }

  #callAndCheck(method: string, request: object, done: () => void, check: (revision: number) => void): void {
    const { observer } = this.#cluster
    const floor = observer.revisionMax
    this.#call(method, request, (outcome) => {
      if (outcome !== undefined && !(outcome instanceof GrpcError)) {
        const { revision } = outcome.header
        if (revision >= floor && revision <= observer.revisionMax) check(revision)
        else this.#violate(`gets revision ${revision} from ${method}, called at ${floor}`)
      }
      done()
    })
  }

  #violate(what: string): undefined {
    this.#cluster.world.violate(`etcd client ${this.#name} ${what}`)
    return undefined
  }
}

/** The reads of a request that does nothing else. */
function readsOf({ request_range: range, request_txn: txn }: RequestOp) {
  if (txn === undefined) return range === undefined ? [] : [range]
  const all = [...txn.success, ...txn.failure]
  const reads = all.flatMap((operation) => operation.request_range ?? [])
  return reads.length === all.length ? reads : []
}

/** Undefined for requests that the register model does not know. Their changes reach the history through the log. */
function registerInput(operation: RequestOp): QuorateInput | undefined {
  const { request_range: range, request_put: put, request_delete_range: deletion } = operation
  const condition = NO_CONDITION
  if (range?.range_end.length === 0 && range.revision === 0 && !range.serializable)
    return { op: 'get', key: text(range.key) }
  if (deletion?.range_end.length === 0)
    return inputOfCommand({ op: 'delete', key: text(deletion.key), condition, wantsPrevious: deletion.prev_kv })
  if (put?.lease !== ZERO_ID) return undefined
  const { key, value, prev_kv: wantsPrevious } = put
  return inputOfCommand({ op: 'put', key: text(key), value, contentType: '', condition, wantsPrevious })
}
