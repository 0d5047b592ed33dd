// Wraps the node and enforces one client's permissions. Routes receive only this wrapper, so they cannot forget a
// check: every facade method declares its required permissions here.
//
// Reads are authorized when they complete, because the local state may have been behind when they arrived. A request
// that a possibly stale state denies is checked again once the state is current, so a new token works immediately on
// every node.
import type { Done } from '../facade.ts'
import type { ClusterRight } from '../../api/auth.ts'
import type { ClientCommand, KeyRange, LeaseId, LockCommand, LockKind } from '../../api/commands.ts'
import type { CommandResult } from '../../api/command-results.ts'
import { QuorateError } from '../../api/errors.ts'
import type { MemberRequest, MembersAnswer } from '../../api/json/members.ts'
import {
  locking,
  requiredPermissions,
  onCluster,
  reading,
  type RequiredPermission,
} from '../../api/required-permissions.ts'
import { rangeOfKey } from '../../api/ranges.ts'
import type { PurgeStatus } from '../../api/json/purge.ts'
import type { ClusterStatus, HealthReport, NodeStatus } from '../../api/json/status.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type * as facade from '../facade.ts'
import { TOKEN_STALE_MAX_MS, tokenUnconfirmed } from '../errors.ts'
import type { WriteAuthor } from '../writes/pending-write.ts'
import type { GuardedClient } from './guarded-client.ts'
import { coordinationViewFor } from './guarded-coordination.ts'
import { checkedCopy, checkedEntries, sinkWithCleanup, handleWithCleanup } from './guarded-streams.ts'
import { scopedToAccount, redactResult } from './guarded-writes.ts'
import type { OpenRequests } from './open-requests.ts'
import type { FairShare, RequestShares } from './fair-share.ts'

/** The underlying node. Writes carry their author, because they may have to be authorized again. */
export interface UnguardedNode extends Omit<facade.NodeWithValues, 'write' | 'acquire'> {
  write(command: ClientCommand, timeoutMs: number, done: Done<CommandResult>, author: WriteAuthor): void
  acquire(command: LockCommand, timeoutMs: number, done: Done<CommandResult>, author: WriteAuthor): { abandon(): void }
}

/** State shared by all clients of a node. */
export interface SharedGuardState {
  readonly open: OpenRequests
  readonly shares: RequestShares
  /** Resolves when every reachable member has caught up with this node's applied index. Never rejects. */
  readonly awaitPropagation: () => Promise<void>
}

export class GuardedNode implements facade.NodeWithValues {
  readonly #node: UnguardedNode
  readonly #client: GuardedClient
  readonly #open: OpenRequests
  readonly #shares: RequestShares
  readonly #awaitPropagation: SharedGuardState['awaitPropagation']

  constructor(node: UnguardedNode, client: GuardedClient, { open, shares, awaitPropagation }: SharedGuardState) {
    this.#node = node
    this.#client = client
    this.#open = open
    this.#shares = shares
    this.#awaitPropagation = awaitPropagation
  }

  // -------------------------------------------------------------------------------------------- no permission required

  nodeInfo(): facade.NodeInfo {
    return this.#node.nodeInfo()
  }

  identity(): facade.ServingIdentity {
    return this.#node.identity()
  }

  liveness(): HealthReport {
    return this.#node.liveness()
  }

  readiness(): HealthReport {
    return this.#node.readiness()
  }

  refused({ code, message }: QuorateError): void {
    this.#client.audit([message], code)
  }

  /** No permission is checked, because the TTL is only reported along with a key that the client may read. */
  leaseTtlMs(lease: LeaseId): number | undefined {
    return this.#node.leaseTtlMs(lease)
  }

  /** No permission is checked, because it is only reported to a client that has just renewed the lease. */
  leaseHasKeys(lease: LeaseId): boolean {
    return this.#node.leaseHasKeys(lease)
  }

  // ------------------------------------------------------------------------------------------------------------ writes

  write(command: ClientCommand, timeoutMs: number, done: Done<CommandResult>): void {
    if (this.#client.isFree && command.op !== 'auth') return this.#node.write(command, timeoutMs, done, this.#client)
    // If the response that created the first administrator was lost, the client retries without a token. Return the
    // error that explains how to recover.
    if (command.op === 'auth' && command.isFirst && this.#client.hasAccounts) {
      this.#client.audit(['become the first administrator'], 'auth-exists')
      return done({ kind: 'refused', revision: this.#node.nodeInfo().revision, reason: 'auth-exists' })
    }
    const respond = this.#withFairShare(this.#shares.writes, done)
    if (respond === undefined) return
    this.#admit(requiredPermissions(command), timeoutMs, (rejection) => {
      if (rejection !== undefined) return respond(rejection)
      const show: Done<CommandResult> = (outcome, timing) =>
        respond(redactResult(this.#client, command, outcome), timing)
      // Delay the response to an auth change until it has propagated. Until then, other nodes may serve stale reads
      // under the old permissions.
      const showWhenPropagated: Done<CommandResult> = (outcome, timing) =>
        void this.#awaitPropagation().then(() => show(outcome, timing))
      this.#node.write(
        scopedToAccount(this.#client, command),
        timeoutMs,
        command.op === 'auth' ? showWhenPropagated : show,
        this.#client,
      )
    })
  }

  acquire(command: LockCommand, timeoutMs: number, done: Done<CommandResult>): { abandon(): void } {
    const required = requiredPermissions(command)
    let waiting: { abandon(): void } | undefined
    let isOver = false
    const finish: Done<CommandResult> = (outcome) => {
      if (isOver) return
      isOver = true
      leave()
      done(outcome)
    }
    const leave = this.#open.add({
      rejection: () => this.#client.decide(required),
      end: (error) => {
        waiting?.abandon()
        finish(error)
      },
    })
    this.#admit(required, timeoutMs, (rejection) => {
      if (rejection !== undefined) finish(rejection)
      else if (!isOver)
        waiting = this.#node.acquire(scopedToAccount(this.#client, command), timeoutMs, finish, this.#client.lasting())
    })
    return {
      abandon: () => {
        isOver = true
        leave()
        waiting?.abandon()
      },
    }
  }

  // ------------------------------------------------------------------------------------------------------------- reads

  read(key: KeyString, options: facade.NodeReadOptions, done: Done<facade.NodeReadResult>): void {
    const respond = this.#withFairShare(this.#shares.reads, done)
    if (respond !== undefined)
      this.#node.read(key, options, this.#checked([reading(rangeOfKey(key))], options, respond))
  }

  readAtRevision(
    key: KeyString,
    revision: number,
    options: facade.NodeReadOptions,
    done: Done<facade.NodeReadResult>,
  ): void {
    this.#node.readAtRevision(key, revision, options, this.#checked([reading(rangeOfKey(key))], options, done))
  }

  list(request: facade.ListRequest, options: facade.NodeReadOptions, done: Done<facade.NodeListResult>): void {
    const respond = this.#withFairShare(this.#shares.reads, done)
    if (respond !== undefined)
      this.#node.list(request, options, this.#checked([reading(request.range)], options, respond))
  }

  history(request: facade.HistoryRequest, options: facade.NodeReadOptions, done: Done<facade.NodeHistoryResult>): void {
    const respond = this.#withFairShare(this.#shares.reads, done)
    if (respond !== undefined)
      this.#node.history(request, options, this.#checked([reading(request.range)], options, respond))
  }

  changedKeys(
    query: facade.ChangedKeysQuery,
    options: facade.NodeReadOptions,
    done: Done<facade.ChangedKeysResult>,
  ): void {
    const respond = this.#withFairShare(this.#shares.reads, done)
    if (respond !== undefined)
      this.#node.changedKeys(query, options, this.#checked([reading(query.range)], options, respond))
  }

  revisionAt(
    atMs: number,
    options: facade.NodeReadOptions,
    done: Done<facade.Freshness & facade.RevisionAtTime>,
  ): void {
    this.#node.revisionAt(atMs, options, this.#checked([], options, done))
  }

  stream(request: facade.ListRequest, options: facade.NodeReadOptions, done: Done<facade.EntryStream>): void {
    const required = [reading(request.range)]
    this.#node.stream(request, options, (outcome) => {
      if (outcome instanceof QuorateError) return done(outcome)
      this.#authorizeRead(outcome, required, options, (rejection) => {
        if (rejection === undefined) return done(checkedEntries(outcome, () => this.#client.decide(required)))
        const reject = (): void => done(rejection)
        void outcome.close().then(reject, reject)
      })
    })
  }

  inspect<T>(
    options: facade.NodeReadOptions,
    callback: (view: facade.CoordinationView) => T,
    done: Done<facade.Freshness & { readonly found: T }>,
  ): void {
    let denial: QuorateError | undefined
    const checkedCallback = (view: facade.CoordinationView): T | undefined => {
      try {
        return callback(coordinationViewFor(this.#client, view))
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error
        denial = error
        return undefined
      }
    }
    const respond: Done<facade.Freshness & { readonly found: T | undefined }> = (outcome) =>
      done(denial ?? (outcome as QuorateError | (facade.Freshness & { readonly found: T })))
    this.#node.inspect(options, checkedCallback, this.#checked([], options, respond))
  }

  watch(request: facade.NodeWatchRequest, sink: facade.WatchSink): facade.WatchHandle {
    const required = [reading(request.range)]
    const { account } = this.#client
    const busy = this.#shares.watches.take(account)
    if (busy !== undefined) {
      sink.onFailure(busy)
      return { resume: () => {}, report: () => {}, cancel: () => {} }
    }
    let handle: facade.WatchHandle | undefined
    let forget: (() => void) | undefined
    let isOver = false
    const leave = (error?: QuorateError): void => {
      if (isOver) return
      isOver = true
      forget?.()
      this.#shares.watches.give(account, error)
    }
    const end = (error: QuorateError): void => {
      leave(error)
      handle?.cancel()
      sink.onFailure(error)
    }
    const begin = (rejection: QuorateError | undefined): void => {
      if (isOver) return
      if (rejection !== undefined) return end(rejection)
      // Register for reauthorization only now, because this node may not have known the client's token until it caught
      // up.
      forget = this.#open.add({ rejection: () => this.#client.decide(required), end })
      handle = this.#node.watch(request, sinkWithCleanup(leave, sink))
    }
    this.#admit(required, request.timeoutMs, (rejection) => {
      // A watch that starts at the current revision waits for a read index anyway. A watch from a given revision starts
      // from the local state, so check that this state is not too stale.
      const isStale = rejection === undefined && request.fromRevision !== undefined && this.#client.isEnforced
      if (isStale) this.#confirm('stale', required, request.timeoutMs, begin)
      else begin(rejection)
    })
    return handleWithCleanup(leave, () => handle)
  }

  guard(required: readonly RequiredPermission[], onDenied: (error: QuorateError) => void): () => void {
    this.#check(required)
    return this.#open.add({ rejection: () => this.#client.decide(required), end: onDenied })
  }

  observe(
    kind: LockKind,
    name: KeyString,
    onHolder: (holder: facade.LockQueueEntry | undefined, revision: number) => void,
    onFailure: (error: QuorateError) => void,
  ): { cancel(): void } {
    const required = [locking(name)]
    this.#check(required)
    const observation = this.#node.observe(kind, name, onHolder, onFailure)
    const leave = this.#open.add({
      rejection: () => this.#client.decide(required),
      end: (error) => {
        observation.cancel()
        onFailure(error)
      },
    })
    return {
      cancel: () => {
        leave()
        observation.cancel()
      },
    }
  }

  // ----------------------------------------------------------------------------------------------------------- cluster

  digest(): ReturnType<facade.NodeWithValues['digest']> {
    this.#check([])
    return this.#node.digest()
  }

  status(): NodeStatus {
    this.#check([])
    return this.#node.status()
  }

  /** Any account may list the members, because clients use the list for endpoint discovery. */
  async cluster(): Promise<ClusterStatus> {
    await this.#admitted([])
    return this.#node.cluster()
  }

  async copyState(timeoutMs: number): Promise<facade.StateCopy> {
    const required = [onCluster('backup')]
    await this.#admitted(required)
    const copy = await this.#node.copyState(timeoutMs)
    const rejection = this.#client.decide(required)
    if (rejection === undefined) return checkedCopy(copy, () => this.#client.decide(required))
    await copy.close()
    throw rejection
  }

  async purgeStatus(request: facade.PurgeStatusRequest): Promise<PurgeStatus> {
    await this.#authorizeAdmin()
    return this.#node.purgeStatus(request)
  }

  async raiseClusterVersion(to: number | undefined, without: readonly string[]): Promise<number> {
    await this.#authorizeAdmin()
    return this.#node.raiseClusterVersion(to, without)
  }

  async changeMembers(order: MemberRequest, timeoutMs: number): Promise<MembersAnswer> {
    await this.#authorizeAdmin()
    return this.#node.changeMembers(order, timeoutMs)
  }

  async transferLeadership(to: string | undefined): Promise<void> {
    await this.#authorizeAdmin()
    return this.#node.transferLeadership(to)
  }

  permissions(): facade.AuthReport {
    this.#check([onCluster('admin')])
    return this.#node.permissions()
  }

  admit(right?: ClusterRight): Promise<void> {
    return this.#admitted(right === undefined ? [] : [onCluster(right)])
  }

  admitWrites(ranges: readonly KeyRange[]): Promise<void> {
    return this.#admitted(ranges.map((range) => ({ kind: 'write', range })))
  }

  /**
   * Catches up with the leader first if the token is unknown, because it may be newer than this node's state. Without a
   * leader, reports what is known locally.
   */
  async self(): Promise<facade.SelfReport> {
    if (this.#client.isUnknown) await this.#authorizeLinearizable([]).catch(() => {})
    return this.#client.report()
  }

  // ----------------------------------------------------------------------------------------------------- authorization

  /**
   * Counts a request against the account's fair share until it completes. If the share is used up, calls `done` with an
   * error and returns undefined.
   */
  #withFairShare<T extends object>(shares: FairShare, done: Done<T>): Done<T> | undefined {
    if (this.#client.isFree) return done
    const { account } = this.#client
    const busy = shares.take(account)
    if (busy !== undefined) {
      done(busy)
      return undefined
    }
    return (outcome, timing) => {
      shares.give(account, outcome)
      done(outcome, timing)
    }
  }

  /** Calls back immediately if the local state allows the request. Otherwise checks again once the state is current. */
  #admit(
    required: readonly RequiredPermission[],
    timeoutMs: number,
    then: (rejection: QuorateError | undefined) => void,
  ): void {
    if (this.#client.passes(required)) then(undefined)
    else this.#confirm('linearizable', required, timeoutMs, then)
  }

  /** Authorizes a completed read. After a stale read, the local state may not know a new token yet. */
  #authorizeRead(
    freshness: facade.Freshness,
    required: readonly RequiredPermission[],
    { consistency, timeoutMs }: facade.NodeReadOptions,
    then: (rejection: QuorateError | undefined) => void,
  ): void {
    if (consistency === 'linearizable') then(this.#client.decide(required))
    else this.#admit(required, timeoutMs, (rejection) => then(rejection ?? this.#staleness(freshness)))
  }

  /**
   * Authorizes a request after a read barrier. With `linearizable`, it waits until the local state is current. With
   * `stale`, it only checks that the state is recent enough.
   */
  #confirm(
    consistency: facade.NodeReadOptions['consistency'],
    required: readonly RequiredPermission[],
    timeoutMs: number,
    then: (rejection: QuorateError | undefined) => void,
  ): void {
    const options = { consistency, maxStaleMs: undefined, minRevision: undefined, timeoutMs } as const
    const done: Done<facade.Freshness> = (outcome) => then(outcome instanceof QuorateError ? outcome : undefined)
    this.#node.inspect(options, () => undefined, this.#checked(required, options, done))
  }

  #admitted(required: readonly RequiredPermission[]): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#admit(required, CHECK_TIMEOUT_MS, (rejection) => (rejection === undefined ? resolve() : reject(rejection)))
    })
  }

  /**
   * Authorizes an administrative request against current state, because the leader executes it without checking again.
   */
  #authorizeAdmin(): Promise<void> {
    return this.#client.isFree
      ? this.#admitted([onCluster('admin')])
      : this.#authorizeLinearizable([onCluster('admin')])
  }

  /** Authorizes once the local state is current. */
  #authorizeLinearizable(required: readonly RequiredPermission[]): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#confirm('linearizable', required, CHECK_TIMEOUT_MS, (rejection) =>
        rejection === undefined ? resolve() : reject(rejection),
      )
    })
  }

  #check(required: readonly RequiredPermission[]): void {
    const rejection = this.#client.decide(required)
    if (rejection !== undefined) throw rejection
  }

  #checked<T extends facade.Freshness>(
    required: readonly RequiredPermission[],
    options: facade.NodeReadOptions,
    done: Done<T>,
  ): Done<T> {
    return (outcome, timing) => {
      if (outcome instanceof QuorateError) return done(outcome, timing)
      if (options.consistency === 'linearizable') return done(this.#client.decide(required) ?? outcome, timing)
      this.#authorizeRead(outcome, required, options, (rejection) => done(rejection ?? outcome, timing))
    }
  }

  /** A partitioned node does not learn of revocations, so it serves stale reads only for a limited time. */
  #staleness({ stalenessMs = Infinity }: facade.Freshness): QuorateError | undefined {
    return this.#client.isEnforced && stalenessMs > TOKEN_STALE_MAX_MS ? tokenUnconfirmed() : undefined
  }
}

const CHECK_TIMEOUT_MS = 5_000
