// Wraps the node and enforces one client's permissions. Routes receive only this wrapper, so they cannot forget a
// check: every facade method declares its required permissions here.
//
// Reads are authorized when they complete, because the local state may have been behind when they arrived. A request
// that a possibly stale state denies is checked again once the state is current, so a new token works immediately on
// every node.
import type { ClusterRight } from '../../api/auth.ts'
import type { ClientCommand, KeyRange, LeaseId, LockCommand, LockKind } from '../../api/commands.ts'
import type { CommandResult } from '../../api/command-results.ts'
import { QuorateError } from '../../api/errors.ts'
import type { MemberOrder, MembersAnswer } from '../../api/documents/members.ts'
import { locking, needsOf, onCluster, reading } from '../../api/needs.ts'
import type { Need } from '../../api/needs.ts'
import { rangeOfKey } from '../../api/ranges.ts'
import type { PurgeStatus } from '../../api/documents/purge.ts'
import type { ClusterStatus, HealthReport, NodeStatus } from '../../api/documents/status.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type * as facade from '../facade.ts'
import { TOKEN_STALE_MAX_MS, tokenUnconfirmed } from '../refusals.ts'
import type { WriteAuthor } from '../writes/pending-write.ts'
import type { GuardedClient } from './guarded-client.ts'
import { factsFor } from './guarded-facts.ts'
import { checkedCopy, checkedEntries, endingWith, leavingWith } from './guarded-streams.ts'
import { owned, shown } from './guarded-writes.ts'
import type { RequestShares } from './gate.ts'
import type { OpenRequests } from './open-requests.ts'
import type { Shares } from './shares.ts'

type Done<T> = (outcome: T | QuorateError, course?: facade.Course) => void

/** The underlying node. Writes carry their author, because they may have to be authorized again. */
export interface UnguardedNode extends Omit<facade.NodeFacade, 'write' | 'acquire'> {
  write(command: ClientCommand, timeoutMs: number, done: Done<CommandResult>, author: WriteAuthor): void
  acquire(command: LockCommand, timeoutMs: number, done: Done<CommandResult>, author: WriteAuthor): { abandon(): void }
}

/** State shared by all clients of a node. */
export interface Common {
  readonly open: OpenRequests
  readonly shares: RequestShares
  /** Resolves when every reachable member has caught up with this node's applied index. Never rejects. */
  readonly spread: () => Promise<void>
}

export class GuardedNode implements facade.NodeFacade {
  readonly #node: UnguardedNode
  readonly #client: GuardedClient
  readonly #open: OpenRequests
  readonly #shares: RequestShares
  readonly #spread: Common['spread']

  constructor(node: UnguardedNode, client: GuardedClient, { open, shares, spread }: Common) {
    this.#node = node
    this.#client = client
    this.#open = open
    this.#shares = shares
    this.#spread = spread
  }

  // --------------------------------------------------------------------------------------------- no permission
  // required

  vitals(): facade.Vitals {
    return this.#node.vitals()
  }

  identity(): facade.Identity {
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

  /** Needs no check, because it is only reported along with a key that the client may read. */
  leaseTtlMs(lease: LeaseId): number | undefined {
    return this.#node.leaseTtlMs(lease)
  }

  // ----------------------------------------------------------------------------------------------------------- writes

  write(command: ClientCommand, timeoutMs: number, done: Done<CommandResult>): void {
    if (this.#client.isFree && command.op !== 'auth') return this.#node.write(command, timeoutMs, done, this.#client)
    // A client that retries after a lost response has no token. Return the error that explains how to recover.
    if (command.op === 'auth' && command.isFirst && this.#client.hasAccounts) {
      this.#client.audit(['become the first administrator'], 'auth-exists')
      return done({ kind: 'refused', revision: this.#node.vitals().revision, reason: 'auth-exists' })
    }
    const answer = this.#shared(this.#shares.writes, done)
    if (answer === undefined) return
    this.#admit(needsOf(command), timeoutMs, (refusal) => {
      if (refusal !== undefined) return answer(refusal)
      const show: Done<CommandResult> = (outcome, course) => answer(shown(this.#client, command, outcome), course)
      // Delay the response to an auth change until it has propagated. Until then, other nodes may serve stale reads
      // under the old permissions.
      const spread: Done<CommandResult> = (outcome, course) => void this.#spread().then(() => show(outcome, course))
      this.#node.write(owned(this.#client, command), timeoutMs, command.op === 'auth' ? spread : show, this.#client)
    })
  }

  acquire(command: LockCommand, timeoutMs: number, done: Done<CommandResult>): { abandon(): void } {
    const needs = needsOf(command)
    let waiting: { abandon(): void } | undefined
    let isOver = false
    const finish: Done<CommandResult> = (outcome) => {
      if (isOver) return
      isOver = true
      leave()
      done(outcome)
    }
    const leave = this.#open.add({
      refusal: () => this.#client.decide(needs),
      end: (error) => {
        waiting?.abandon()
        finish(error)
      },
    })
    this.#admit(needs, timeoutMs, (refusal) => {
      if (refusal !== undefined) finish(refusal)
      else if (!isOver)
        waiting = this.#node.acquire(owned(this.#client, command), timeoutMs, finish, this.#client.lasting())
    })
    return {
      abandon: () => {
        isOver = true
        leave()
        waiting?.abandon()
      },
    }
  }

  // ------------------------------------------------------------------------------------------------------------ reads

  read(key: KeyString, options: facade.ReadOptions, done: Done<facade.ReadAnswer>): void {
    const answer = this.#shared(this.#shares.reads, done)
    if (answer !== undefined) this.#node.read(key, options, this.#checked([reading(rangeOfKey(key))], options, answer))
  }

  readPast(key: KeyString, revision: number, options: facade.ReadOptions, done: Done<facade.ReadAnswer>): void {
    this.#node.readPast(key, revision, options, this.#checked([reading(rangeOfKey(key))], options, done))
  }

  list(request: facade.ListRequest, options: facade.ReadOptions, done: Done<facade.ListAnswer>): void {
    const answer = this.#shared(this.#shares.reads, done)
    if (answer !== undefined)
      this.#node.list(request, options, this.#checked([reading(request.range)], options, answer))
  }

  history(request: facade.HistoryRequest, options: facade.ReadOptions, done: Done<facade.HistoryAnswer>): void {
    const answer = this.#shared(this.#shares.reads, done)
    if (answer !== undefined)
      this.#node.history(request, options, this.#checked([reading(request.range)], options, answer))
  }

  changedKeys(query: facade.ChangedKeysQuery, options: facade.ReadOptions, done: Done<facade.ChangedKeysResult>): void {
    const respond = this.#shared(this.#shares.reads, done)
    if (respond !== undefined)
      this.#node.changedKeys(query, options, this.#checked([reading(query.range)], options, respond))
  }

  revisionAt(atMs: number, options: facade.ReadOptions, done: Done<facade.Freshness & facade.Moment>): void {
    this.#node.revisionAt(atMs, options, this.#checked([], options, done))
  }

  stream(request: facade.ListRequest, options: facade.ReadOptions, done: Done<facade.EntryStream>): void {
    const needs = [reading(request.range)]
    this.#node.stream(request, options, (outcome) => {
      if (outcome instanceof QuorateError) return done(outcome)
      this.#judge(outcome, needs, options, (refusal) => {
        if (refusal === undefined) return done(checkedEntries(outcome, () => this.#client.decide(needs)))
        const refuse = (): void => done(refusal)
        void outcome.close().then(refuse, refuse)
      })
    })
  }

  inspect<T>(
    options: facade.ReadOptions,
    look: (facts: facade.CoordinationFacts) => T,
    done: Done<facade.Freshness & { readonly found: T }>,
  ): void {
    let refused: QuorateError | undefined
    const lookChecked = (facts: facade.CoordinationFacts): T | undefined => {
      try {
        return look(factsFor(this.#client, facts))
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error
        refused = error
        return undefined
      }
    }
    const answer: Done<facade.Freshness & { readonly found: T | undefined }> = (outcome) =>
      done(refused ?? (outcome as QuorateError | (facade.Freshness & { readonly found: T })))
    this.#node.inspect(options, lookChecked, this.#checked([], options, answer))
  }

  watch(request: facade.WatchRequest, sink: facade.WatchSink): facade.WatchHandle {
    const needs = [reading(request.range)]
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
    const begin = (refusal: QuorateError | undefined): void => {
      if (isOver) return
      if (refusal !== undefined) return end(refusal)
      // Register for reviews only now. While the watch waited for a current state, this node may not have known its
      // token.
      forget = this.#open.add({ refusal: () => this.#client.decide(needs), end })
      handle = this.#node.watch(request, endingWith(leave, sink))
    }
    this.#admit(needs, request.timeoutMs, (refusal) => {
      // A watch from the current revision waits for a read index anyway. One from an earlier revision starts from the
      // local state, so the age of that state must be checked.
      const isStale = refusal === undefined && request.fromRevision !== undefined && this.#client.isEnforced
      if (isStale) this.#confirm('stale', needs, request.timeoutMs, begin)
      else begin(refusal)
    })
    return leavingWith(leave, () => handle)
  }

  guard(needs: readonly Need[], onDenied: (error: QuorateError) => void): () => void {
    this.#check(needs)
    return this.#open.add({ refusal: () => this.#client.decide(needs), end: onDenied })
  }

  observe(
    kind: LockKind,
    name: KeyString,
    onHolder: (holder: facade.LockPlace | undefined, revision: number) => void,
    onFailure: (error: QuorateError) => void,
  ): { cancel(): void } {
    const needs = [locking(name)]
    this.#check(needs)
    const observation = this.#node.observe(kind, name, onHolder, onFailure)
    const leave = this.#open.add({
      refusal: () => this.#client.decide(needs),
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

  digest(): ReturnType<facade.NodeFacade['digest']> {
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
    const needs = [onCluster('backup')]
    await this.#admitted(needs)
    const copy = await this.#node.copyState(timeoutMs)
    const refusal = this.#client.decide(needs)
    if (refusal === undefined) return checkedCopy(copy, () => this.#client.decide(needs))
    await copy.close()
    throw refusal
  }

  async purgeStatus(request: facade.PurgeStatusRequest): Promise<PurgeStatus> {
    await this.#ordered()
    return this.#node.purgeStatus(request)
  }

  async raiseClusterVersion(to: number | undefined, without: readonly string[]): Promise<number> {
    await this.#ordered()
    return this.#node.raiseClusterVersion(to, without)
  }

  async changeMembers(order: MemberOrder, timeoutMs: number): Promise<MembersAnswer> {
    await this.#ordered()
    return this.#node.changeMembers(order, timeoutMs)
  }

  async transferLeadership(to: string | undefined): Promise<void> {
    await this.#ordered()
    return this.#node.transferLeadership(to)
  }

  permissions(): facade.Permissions {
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
   * The token may be newer than this node's state, so catch up first. Without a leader, report what is known locally.
   */
  async self(): Promise<facade.SelfReport> {
    if (this.#client.isUnknown) await this.#current([]).catch(() => {})
    return this.#client.report()
  }

  // ----------------------------------------------------------------------------------------------------- authorization

  /**
   * Counts a request against the account's fair share until it completes. If the share is used up, calls `done` with an
   * error and returns undefined.
   */
  #shared<T extends object>(shares: Shares, done: Done<T>): Done<T> | undefined {
    if (this.#client.isFree) return done
    const { account } = this.#client
    const busy = shares.take(account)
    if (busy !== undefined) {
      done(busy)
      return undefined
    }
    return (outcome, course) => {
      shares.give(account, outcome)
      done(outcome, course)
    }
  }

  /** Calls back immediately if the local state allows the request. Otherwise checks again once the state is current. */
  #admit(needs: readonly Need[], timeoutMs: number, then: (refusal: QuorateError | undefined) => void): void {
    if (this.#client.passes(needs)) then(undefined)
    else this.#confirm('linearizable', needs, timeoutMs, then)
  }

  /** Authorizes a completed read. After a stale read, the local state may not know a new token yet. */
  #judge(
    freshness: facade.Freshness,
    needs: readonly Need[],
    { consistency, timeoutMs }: facade.ReadOptions,
    then: (refusal: QuorateError | undefined) => void,
  ): void {
    if (consistency === 'linearizable') then(this.#client.decide(needs))
    else this.#admit(needs, timeoutMs, (refusal) => then(refusal ?? this.#staleness(freshness)))
  }

  /** Authorizes once the local state is current or, with `stale`, if it is recent enough. */
  #confirm(
    consistency: facade.ReadOptions['consistency'],
    needs: readonly Need[],
    timeoutMs: number,
    then: (refusal: QuorateError | undefined) => void,
  ): void {
    const options = { consistency, maxStaleMs: undefined, minRevision: undefined, timeoutMs } as const
    const done: Done<facade.Freshness> = (outcome) => then(outcome instanceof QuorateError ? outcome : undefined)
    this.#node.inspect(options, () => undefined, this.#checked(needs, options, done))
  }

  #admitted(needs: readonly Need[]): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#admit(needs, CHECK_TIMEOUT_MS, (refusal) => (refusal === undefined ? resolve() : reject(refusal)))
    })
  }

  /**
   * Authorizes an administrative request against current state, because the leader executes it without checking again.
   */
  #ordered(): Promise<void> {
    return this.#client.isFree ? this.#admitted([onCluster('admin')]) : this.#current([onCluster('admin')])
  }

  /** Authorizes once the local state is current. */
  #current(needs: readonly Need[]): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#confirm('linearizable', needs, CHECK_TIMEOUT_MS, (refusal) =>
        refusal === undefined ? resolve() : reject(refusal),
      )
    })
  }

  #check(needs: readonly Need[]): void {
    const refusal = this.#client.decide(needs)
    if (refusal !== undefined) throw refusal
  }

  #checked<T extends facade.Freshness>(needs: readonly Need[], options: facade.ReadOptions, done: Done<T>): Done<T> {
    return (outcome, course) => {
      if (outcome instanceof QuorateError) return done(outcome, course)
      if (options.consistency === 'linearizable') return done(this.#client.decide(needs) ?? outcome, course)
      this.#judge(outcome, needs, options, (refusal) => done(refusal ?? outcome, course))
    }
  }

  /** A partitioned node does not learn of revocations, so it serves stale reads only for a limited time. */
  #staleness({ stalenessMs = Infinity }: facade.Freshness): QuorateError | undefined {
    return this.#client.isEnforced && stalenessMs > TOKEN_STALE_MAX_MS ? tokenUnconfirmed() : undefined
  }
}

const CHECK_TIMEOUT_MS = 5_000
