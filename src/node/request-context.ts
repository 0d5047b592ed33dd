// The context of one request: the only way from a front end to the node's services. Every method
// - declares the permissions that it requires, so that a route cannot forget a check;
// - names the client to admission, so that clients take turns;
// - contains exceptions from the client's callbacks, which run during apply and would otherwise stop the node.
//
// Reads are authorized before they start, and again when they complete, because the local state may have been behind.
// A request that a possibly stale state denies is checked again once the state is current, so a new token works
// immediately on every node. The first request with a JWT also waits for its verification.
import type { Done } from './facade.ts'
import type { ClusterRight } from '../api/auth.ts'
import type {
  ClientCommand,
  KeyRange,
  LeaseClaimCommand,
  LeaseId,
  LeaseKeepAliveCommand,
  LockCommand,
  LockKind,
} from '../api/commands.ts'
import type { CommandResult } from '../api/command-results.ts'
import { QuorateError } from '../api/errors.ts'
import type { MemberRequest, MembersAnswer } from '../api/json/members.ts'
import {
  locking,
  requiredPermissions,
  onCluster,
  reading,
  type RequiredPermission,
} from '../api/required-permissions.ts'
import { rangeOfKey } from '../api/ranges.ts'
import type { Diagnostics } from '../api/json/diagnostics.ts'
import type { PurgeStatus } from '../api/json/purge.ts'
import type { ClusterStatus, HealthReport, NodeStatus } from '../api/json/status.ts'
import type { KeyString } from '../lib/bytes.ts'
import type * as facade from './facade.ts'
import { awaitingAdministrator, TOKEN_STALE_MAX_MS, tokenUnconfirmed } from './errors.ts'
import type { WriteAuthor } from './writes/pending-write.ts'
import type { NodeServices } from './services.ts'
import { contained, type FaultHandler } from '../lib/contain.ts'
import type { GuardedClient } from './auth/guarded-client.ts'
import { coordinationViewFor } from './auth/guarded-coordination.ts'
import { checkedCopy, checkedEntries, guardedSink, handleWithCleanup } from './auth/guarded-streams.ts'
import { scopedToAccount, redactResult } from './auth/guarded-writes.ts'
import { missingForRenewal } from './auth/guarded-renewals.ts'
import { checkPurgedName } from './purge/purged-name.ts'
import type { OpenRequests } from './auth/open-requests.ts'

/** The parts of the facade that the node itself implements, without permission checks. */
export interface UnguardedNode extends facade.NodeOperations {
  /** A write carries its author, because it may have to be authorized again. */
  write(command: ClientCommand, timeoutMs: number, done: Done<CommandResult>, author: WriteAuthor): void
}

/** What all requests to a node share. */
export interface RequestTarget {
  readonly node: UnguardedNode
  readonly services: Pick<
    NodeServices,
    | 'reads'
    | 'awaitsAdministrator'
    | 'contendedKeys'
    | 'listings'
    | 'watches'
    | 'locks'
    | 'inspect'
    | 'readTimer'
    | 'clusterVersion'
    | 'coordination'
    | 'diagnostics'
  >
  readonly open: OpenRequests
  /** Resolves when every reachable member has caught up with this node's applied index. Never rejects. */
  readonly awaitPropagation: () => Promise<void>
}

type Options = facade.NodeReadOptions

export class RequestContext implements facade.NodeWithValues {
  readonly #node: UnguardedNode
  readonly #services: RequestTarget['services']
  readonly #open: OpenRequests
  readonly #awaitPropagation: RequestTarget['awaitPropagation']
  readonly #client: GuardedClient
  readonly #onFault: FaultHandler | undefined

  /** Without `onFault`, an exception in a callback stops the node. */
  constructor(target: RequestTarget, client: GuardedClient, onFault?: FaultHandler) {
    this.#node = target.node
    this.#services = target.services
    this.#open = target.open
    this.#awaitPropagation = target.awaitPropagation
    this.#client = client
    this.#onFault = onFault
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

  client(): facade.CallingClient {
    return this.#client
  }

  refused({ code, message }: QuorateError): void {
    this.#client.audit([message], code)
  }

  /** No permission is checked, because the TTL is only reported along with a key that the client may read. */
  leaseTtlMs(lease: LeaseId, expiresAtMs?: number): number | undefined {
    return this.#node.leaseTtlMs(lease, expiresAtMs)
  }

  /** No permission is checked, because it is only reported to a client that has just renewed the lease. */
  leaseHasKeys(lease: LeaseId): boolean {
    return this.#node.leaseHasKeys(lease)
  }

  /** No permission is checked, because it is only reported to a client that has just read the key. */
  isContended(key: KeyString): boolean {
    return this.#node.isContended(key)
  }

  /** No permission is checked, because it is only reported to administrators. */
  abandonedLockOf(command: ClientCommand): facade.AbandonedLock | undefined {
    return this.#node.abandonedLockOf(command)
  }

  // ------------------------------------------------------------------------------------------------------------ writes

  write(command: ClientCommand, timeoutMs: number, callback: Done<CommandResult>): void {
    const done = this.#contained(callback)
    const verifying = this.#client.verify()
    if (verifying === undefined) this.#writeVerified(command, timeoutMs, done)
    else void verifying.then(this.#contained(() => this.#writeVerified(command, timeoutMs, done)))
  }

  #writeVerified(command: ClientCommand, timeoutMs: number, done: Done<CommandResult>): void {
    if (this.#client.isFree && command.op !== 'auth' && command.op !== 'purge')
      return this.#node.write(command, timeoutMs, done, this.#client.author())
    // If the response that created the first administrator was lost, the client retries without a token. Return the
    // error that explains how to recover.
    if (command.op === 'auth' && command.isFirst && this.#client.hasAccounts) {
      this.#client.audit(['become the first administrator'], 'auth-exists')
      return done({ kind: 'refused', revision: this.#node.nodeInfo().revision, reason: 'auth-exists' })
    }
    this.#admitVerified(requiredPermissions(command), timeoutMs, (rejection) => {
      if (rejection !== undefined) return done(rejection)
      if (command.op === 'lease-keep-alive' || command.op === 'lease-claim')
        return this.#renew(command, timeoutMs, done)
      const show: Done<CommandResult> = (outcome, timing) => done(redactResult(this.#client, command, outcome), timing)
      // Delay the response to an auth change until it has propagated. Until then, other nodes may serve stale reads
      // under the old permissions.
      const showWhenPropagated: Done<CommandResult> = (outcome, timing) =>
        void this.#awaitPropagation().then(() => show(outcome, timing))
      const author = this.#client.author()
      const respond = command.op === 'auth' ? showWhenPropagated : show
      const propose = (): void => this.#node.write(scopedToAccount(author, command), timeoutMs, respond, author)
      if (command.op !== 'purge') return propose()
      const options = this.#inTurn(barrier('linearizable', timeoutMs))
      checkPurgedName(this.#services.listings, command.purgedKey, options).then(this.#contained(propose), done)
    })
  }

  /** A denial costs the holder its lease, so it must come from the current state. If in doubt, the lease is renewed. */
  #renew(command: LeaseKeepAliveCommand | LeaseClaimCommand, timeoutMs: number, done: Done<CommandResult>): void {
    const client = this.#client
    const author = client.author()
    const findMissing = (): RequiredPermission | undefined =>
      missingForRenewal(
        client,
        author,
        this.#services.coordination.leaseContents(command.lease),
        this.#services.clusterVersion,
      )
    const propose = (withinMs: number): void =>
      this.#node.write(scopedToAccount(author, command), withinMs, done, author)
    // Apply checks the renewal of a timer. Waiting for its key here would let later writes overtake it.
    if (!client.isEnforced) this.#countTimerRenewal(author, command.lease)
    const suspected = findMissing()
    // In permissive mode, `passes` only counts the missing permission.
    if (suspected === undefined || client.passes([suspected])) return propose(timeoutMs)
    const halfMs = Math.ceil(timeoutMs / 2)
    this.#services.inspect(this.#inTurn(barrier('linearizable', halfMs)), findMissing, (outcome) => {
      const missing = outcome instanceof QuorateError ? undefined : outcome.found
      const rejection = client.decide(missing === undefined ? [] : [missing])
      if (rejection === undefined) propose(halfMs)
      else done(rejection)
    })
  }

  /** In permissive mode, counts the permission that the renewal would lack. */
  #countTimerRenewal(author: WriteAuthor, lease: LeaseId): void {
    this.#services.readTimer(lease, (timer) => {
      if (timer === undefined || timer instanceof QuorateError) return
      const contents = { account: timer.account, isPrivate: true, keys: new Set([timer.key]), contender: undefined }
      const missing = missingForRenewal(this.#client, author, contents, this.#services.clusterVersion)
      if (missing !== undefined) this.#client.passes([missing])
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
      this.#contained(done)(outcome)
    }
    const leave = this.#open.add({
      rejection: () => (this.#client.isVerifying ? undefined : this.#client.decide(required)),
      end: (error) => {
        waiting?.abandon()
        finish(error)
      },
    })
    this.#admit(required, timeoutMs, (rejection) => {
      if (rejection !== undefined) return finish(rejection)
      // The open request audits a later denial.
      const author = this.#client.author('rejectionOf')
      if (!isOver) waiting = this.#services.locks.acquire(scopedToAccount(author, command), timeoutMs, finish, author)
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

  read(key: KeyString, options: Options, done: Done<facade.NodeReadResult>): void {
    const range = rangeOfKey(key)
    this.#read([reading(range)], options, done, (respond) => {
      // A turn delays other clients, so it requires the permission to change the key.
      if (options.conflicts !== undefined && options.consistency === 'linearizable' && this.#mayUpdate(range))
        this.#services.contendedKeys.read(key, options.conflicts, this.#inTurn(options), respond)
      else this.#services.reads.read(key, this.#inTurn(options), respond)
    })
  }

  readAtRevision(key: KeyString, revision: number, options: Options, done: Done<facade.NodeReadResult>): void {
    this.#read([reading(rangeOfKey(key))], options, done, (respond) =>
      this.#services.listings.readAtRevision(key, revision, this.#inTurn(options), respond),
    )
  }

  list(request: facade.ListRequest, options: Options, done: Done<facade.NodeListResult>): void {
    this.#read([reading(request.range)], options, done, (respond) =>
      this.#services.listings.list(request, this.#inTurn(options), respond),
    )
  }

  history(request: facade.HistoryRequest, options: Options, done: Done<facade.NodeHistoryResult>): void {
    this.#read([reading(request.range)], options, done, (respond) =>
      this.#services.listings.history(request, this.#inTurn(options), respond),
    )
  }

  changedKeys(query: facade.ChangedKeysQuery, options: Options, done: Done<facade.ChangedKeysResult>): void {
    this.#read([reading(query.range)], options, done, (respond) =>
      this.#services.listings.changedKeys(query, this.#inTurn(options), respond),
    )
  }

  revisionAt(atMs: number, options: Options, done: Done<facade.Freshness & facade.RevisionAtTime>): void {
    this.#read([], options, done, (respond) => this.#services.listings.revisionAt(atMs, this.#inTurn(options), respond))
  }

  stream(request: facade.ListRequest, options: Options, callback: Done<facade.EntryStream>): void {
    const required = [reading(request.range)]
    const done = this.#contained(callback)
    const onOpened: Done<facade.EntryStream> = (outcome) =>
      this.#authorizeRead(outcome, required, options, (rejection) => {
        if (outcome instanceof QuorateError) return done(rejection ?? outcome)
        if (rejection === undefined) return done(checkedEntries(outcome, () => this.#client.decide(required)))
        const reject = (): void => done(rejection)
        void outcome.close().then(reject, reject)
      })
    this.#admit(required, options.timeoutMs, (rejection) => {
      if (rejection === undefined) this.#services.listings.stream(request, this.#inTurn(options), onOpened)
      else done(rejection)
    })
  }

  inspect<T>(
    options: Options,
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
    this.#read([], options, respond, (checked) =>
      this.#services.inspect({ ...this.#inTurn(options), lease: options.lease }, checkedCallback, checked),
    )
  }

  watch(request: facade.NodeWatchRequest, sink: facade.WatchSink): facade.WatchHandle {
    const required = [reading(request.range)]
    let handle: facade.WatchHandle | undefined
    let forget: (() => void) | undefined
    let isOver = false
    const leave = (): void => {
      isOver = true
      forget?.()
    }
    const guarded = guardedSink(sink, leave, this.#onFault)
    const end = (error: QuorateError): void => {
      handle?.cancel()
      guarded.onFailure(error)
    }
    const begin = (rejection: QuorateError | undefined): void => {
      if (isOver) return
      if (rejection !== undefined) return end(rejection)
      // Register for reauthorization only now, because this node may not have known the client's token until it caught
      // up.
      forget = this.#open.add({ rejection: () => this.#client.decide(required), end })
      handle = this.#services.watches.watch({ ...request, requester: this.#client }, guarded)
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
    return this.#open.add({ rejection: () => this.#client.decide(required), end: this.#contained(onDenied) })
  }

  observe(
    kind: LockKind,
    name: KeyString,
    onHolder: (holder: facade.LockQueueEntry | undefined, revision: number) => void,
    onFailure: (error: QuorateError) => void,
  ): { cancel(): void } {
    const required = [locking(name)]
    this.#check(required)
    const observation = this.#services.locks.observe(kind, name, this.#contained(onHolder))
    const leave = this.#open.add({
      rejection: () => this.#client.decide(required),
      end: (error) => {
        observation.cancel()
        this.#contained(onFailure)(error)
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

  diagnostics(): Diagnostics {
    this.#check([onCluster('status')])
    return this.#services.diagnostics()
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

  /** Catches up with the leader first if the token is unknown, because it may be newer than this node's state. */
  async self(): Promise<facade.SelfReport> {
    // The mode is still `off`, from which callers would conclude that they need no token.
    if (this.#services.awaitsAdministrator) throw awaitingAdministrator()
    await this.#client.verify()
    if (this.#client.isUnknown)
      await this.#authorizeLinearizable([]).catch((error: QuorateError) => {
        // A token that is certainly invalid is not an error here: the report then has no account.
        if (error.isRetryable) throw error
      })
    const rejection = this.#client.jwtRejection
    if (rejection?.isRetryable === true) throw rejection
    return this.#client.report()
  }

  // ----------------------------------------------------------------------------------------------------- authorization

  #mayUpdate(range: KeyRange): boolean {
    return this.#client.rejectionOf([reading(range), { kind: 'write', range }]) === undefined
  }

  /** Starts a read only if the client has the permissions, and passes its outcome on only if it still has them. */
  #read<T extends facade.Freshness>(
    required: readonly RequiredPermission[],
    options: Options,
    callback: Done<T>,
    start: (respond: Done<T>) => void,
  ): void {
    const done = this.#contained(callback)
    const respond: Done<T> = (outcome, timing) =>
      this.#authorizeRead(outcome, required, options, (rejection) => done(rejection ?? outcome, timing))
    this.#admit(required, options.timeoutMs, (rejection) =>
      rejection === undefined ? start(respond) : done(rejection),
    )
  }

  /** Calls back immediately if the local state allows the request. Otherwise checks again once the state is current. */
  #admit(
    required: readonly RequiredPermission[],
    timeoutMs: number,
    then: (rejection: QuorateError | undefined) => void,
  ): void {
    const verifying = this.#client.verify()
    if (verifying === undefined) this.#admitVerified(required, timeoutMs, then)
    else void verifying.then(this.#contained(() => this.#admitVerified(required, timeoutMs, then)))
  }

  #admitVerified(
    required: readonly RequiredPermission[],
    timeoutMs: number,
    then: (rejection: QuorateError | undefined) => void,
  ): void {
    if (this.#client.passes(required)) then(undefined)
    else this.#confirm('linearizable', required, timeoutMs, then)
  }

  /** Authorizes the outcome of a read. Only a successful linearizable read proves that the local state is current. */
  #authorizeRead(
    outcome: facade.Freshness | QuorateError,
    required: readonly RequiredPermission[],
    { consistency, timeoutMs }: Options,
    then: (rejection: QuorateError | undefined) => void,
  ): void {
    if (outcome instanceof QuorateError) {
      // This error can reveal a purged key, and does not say how stale its state was.
      if (outcome.code === 'COMPACTED' && consistency === 'stale' && this.#client.isEnforced)
        this.#confirm('stale', required, timeoutMs, then)
      else this.#admit(required, timeoutMs, then)
    } else if (consistency === 'linearizable') then(this.#client.decide(required))
    else this.#admit(required, timeoutMs, (rejection) => then(rejection ?? this.#staleness(outcome)))
  }

  /**
   * Authorizes a request after a read barrier. With `linearizable`, it waits until the local state is current. With
   * `stale`, it only checks that the state is recent enough.
   */
  #confirm(
    consistency: Options['consistency'],
    required: readonly RequiredPermission[],
    timeoutMs: number,
    then: (rejection: QuorateError | undefined) => void,
  ): void {
    const options = barrier(consistency, timeoutMs)
    const done: Done<facade.Freshness> = (outcome) =>
      outcome instanceof QuorateError ? then(outcome) : this.#authorizeRead(outcome, required, options, then)
    this.#services.inspect(this.#inTurn(options), () => undefined, done)
  }

  #admitted(required: readonly RequiredPermission[]): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#admit(required, CHECK_TIMEOUT_MS, (rejection) => (rejection === undefined ? resolve() : reject(rejection)))
    })
  }

  /**
   * Authorizes an administrative request against current state, because the leader executes it without checking again.
   */
  async #authorizeAdmin(): Promise<void> {
    await this.#client.verify()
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

  /** A partitioned node does not learn of revocations, so it serves stale reads only for a limited time. */
  #staleness({ stalenessMs = Infinity }: facade.Freshness): QuorateError | undefined {
    return this.#client.isEnforced && stalenessMs > TOKEN_STALE_MAX_MS ? tokenUnconfirmed() : undefined
  }

  // ---------------------------------------------------------------------------------------------- admission and faults

  /** Adds the requester. This runs for every read, and an object spread is several times slower. */
  #inTurn(options: Options): Required<Omit<Options, 'conflicts' | 'lease'>> {
    const { consistency, maxStaleMs, minRevision, honorsFloor = false, isCurrent, timeoutMs, isAbandoned } = options
    return {
      consistency,
      maxStaleMs,
      minRevision,
      honorsFloor,
      isCurrent,
      timeoutMs,
      isAbandoned,
      requester: this.#client,
    }
  }

  #contained<A extends unknown[]>(callback: (...args: A) => void): (...args: A) => void {
    return this.#onFault === undefined ? callback : contained(callback, this.#onFault)
  }
}

const CHECK_TIMEOUT_MS = 5_000

const barrier = (consistency: Options['consistency'], timeoutMs: number): Options => ({
  consistency,
  maxStaleMs: undefined,
  minRevision: undefined,
  timeoutMs,
})
