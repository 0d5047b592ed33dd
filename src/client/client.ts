// The class `Client`: its public calls. They check their options and pass the request on to ClientCore.
import type { MemberOrder, MembersAnswer } from '../api/documents/members.ts'
import { readBackup } from './features/backup.ts'
import { purge, purgeStatus } from './features/purge.ts'
import type { PurgeResult } from './features/purge.ts'
import type { PurgeStatus } from '../api/documents/purge.ts'
import type { ClusterStatus, NodeStatus } from '../api/documents/status.ts'
import type { VersionInfo } from './network/admin-answers.ts'
import type { DeleteResult, PutResult } from './network/answers.ts'
import { ClientAuth } from './features/client-auth.ts'
import { jsonText } from './values/commands.ts'
import type { ClientCore } from './core.ts'
import { diff, listChanges, revert } from './features/history.ts'
import type { Change, DiffResult, PastKeys, RevertResult } from './features/history.ts'
import { Election } from './features/election.ts'
import type { Entry, GetResult } from './values/entry.ts'
import type { Key } from './values/key-path.ts'
import { grantLease, keepAlive } from './features/lease.ts'
import type { Lease, LeaseOptions } from './features/lease.ts'
import { allLeases, leaseRequest } from './features/lease-info.ts'
import type { LeaseInfo, LeaseSummary } from './features/lease-info.ts'
import { countRequest, listEntries, pageRequest } from './features/listing.ts'
import type { Page } from './features/listing.ts'
import { acquire, Lock, lockInfoRequest } from './features/lock.ts'
import type { LockInfo, LockOptions } from './features/lock.ts'
import { Mirror } from './features/mirror.ts'
import { openCore } from './open-core.ts'
import type { ClientPorts } from './open-core.ts'
import * as requests from './network/requests.ts'
import { ALLOWED, checkLeaseId, checkNames, checkOptions, NO_OPTIONS } from './values/option-checks.ts'
import type {
  AddOptions,
  CallOptions,
  ClientOptions,
  CountOptions,
  DeleteOptions,
  DeleteRangeOptions,
  DiffOptions,
  FinishUpgradeOptions,
  GetOptions,
  HistoryOptions,
  ListOptions,
  NotedOptions,
  PageOptions,
  PutJsonOptions,
  PutOptions,
  ReplaceMemberOptions,
  RevertOptions,
  ScanOptions,
} from './values/options.ts'
import { Counter } from './recipes/counter.ts'
import { ReadWriteLock } from './recipes/read-write-lock.ts'
import { Semaphore } from './recipes/semaphore.ts'
import { type Defaults, Settings, type SettingsOptions } from './recipes/settings.ts'
import type { AddResult, DeleteRangeResult } from './features/results.ts'
import { Scan } from './features/scan.ts'
import { runTransaction } from './features/transaction.ts'
import type { Transaction, TransactionOptions } from './features/transaction.ts'
import { Txn } from './features/txn.ts'
import { txnDocumentRequest } from './features/txn-document.ts'
import { Watcher } from './features/watch.ts'
import * as writes from './features/writes.ts'
import type { WatchOptions } from './features/watch.ts'

/**
 * A client of one cluster. Keep one for the life of the program: it holds connections and remembers the leader.
 *
 * ```ts
 * await using client = new Client({ endpoints: 'http://127.0.0.1:7700,http://127.0.0.1:7710,http://127.0.0.1:7720' })
 * await client.put('greeting', 'hello')
 * const entry = await client.get('greeting')
 * console.log(entry?.text())
 * ```
 */
export class Client {
  readonly #core: ClientCore
  /** Accounts, roles and tokens. */
  readonly auth: ClientAuth

  constructor(options: ClientOptions, ports: ClientPorts = {}) {
    checkOptions(options, ALLOWED.client)
    this.#core = openCore(options, ports, this)
    this.auth = new ClientAuth(this.#core)
  }

  /** The highest store revision in any answer to this client. Pass it as `minRevision` to read your own writes from any node. */
  get lastRevision(): number {
    return this.#core.context.lastRevision()
  }

  /** The addresses in use: the configured ones and, unless `followAdvertised` is false, others that the members advertise. */
  get endpoints(): readonly string[] {
    return this.#core.context.endpoints.all.map(({ url }) => url)
  }

  // ------------------------------------------------------------------------------------------------------------ one key

  /** Reads a key. Resolves with undefined if it does not exist. */
  async get(key: Key, options: GetOptions = NO_OPTIONS): Promise<GetResult | undefined> {
    checkOptions(options, ALLOWED.get)
    // Batches cannot carry reads of past revisions.
    if (options.revision !== undefined || options.at !== undefined)
      return this.#core.run(requests.getRequest(key, options), options)
    return this.#core.get(key, options)
  }

  /**
   * Writes a value: a string (stored as UTF-8) or bytes. Do not change the bytes before the promise settles: they are not copied.
   * Rejects with PRECONDITION_FAILED if `ifRevision`, `ifAbsent` or `ifExists` does not hold.
   */
  put(key: Key, value: string | Uint8Array, options: PutOptions = NO_OPTIONS): Promise<PutResult> {
    return writes.put(this.#core, key, value, options)
  }

  /** Writes `JSON.stringify(value)` with the content type application/json. Read it with `entry.json()`. */
  async putJson(key: Key, value: unknown, options: PutJsonOptions = {}): Promise<PutResult> {
    checkOptions(options, ALLOWED.putJson)
    return this.put(key, jsonText(value), { ...options, contentType: 'application/json' })
  }

  /** Deletes a key. If it does not exist, `deleted` is false; that is not an error. */
  delete(key: Key, options: DeleteOptions = NO_OPTIONS): Promise<DeleteResult> {
    return writes.remove(this.#core, key, options)
  }

  /**
   * Adds to a counter: a key whose value is a decimal 64-bit integer. A missing key counts as 0. Rejects with NOT_A_NUMBER if the
   * value is not such a number, or if the sum does not fit into 64 bits.
   */
  add(key: Key, by: bigint | number = 1, options: AddOptions = NO_OPTIONS): Promise<AddResult> {
    return writes.add(this.#core, key, by, options)
  }

  /** Appends to a value, which is empty where there is no such key. */
  append(key: Key, value: string | Uint8Array, options: AddOptions = NO_OPTIONS): Promise<PutResult> {
    return writes.append(this.#core, key, value, options)
  }

  // -------------------------------------------------------------------------------------------------------------- ranges

  /** Lists a range with `for await`: all its entries at one revision, in the byte order of their keys. Fetches page after page. */
  list(options: ListOptions = {}): AsyncGenerator<Entry, void, undefined> {
    checkOptions(options, ALLOWED.list)
    return listEntries(this.#core, options)
  }

  /** Lists a range over one connection: for ranges that take longer than the history of their revision is kept. */
  scan(options: ScanOptions = {}): Scan {
    return new Scan(this.#core, options)
  }

  /** Reads one page of a listing. Pass its `cursor` to read the next one. */
  async page(options: PageOptions = {}): Promise<Page> {
    checkOptions(options, ALLOWED.page)
    return this.#core.run(pageRequest(options), options)
  }

  /** Counts the keys of a range. */
  async count(options: CountOptions = {}): Promise<number> {
    checkOptions(options, ALLOWED.count)
    return this.#core.run(countRequest(options), options)
  }

  /** Deletes all keys of a range, at most 50,000, in one revision. `{ prefix: '' }` deletes all keys of the store. */
  deleteRange(options: DeleteRangeOptions): Promise<DeleteRangeResult> {
    return writes.deleteRange(this.#core, options)
  }

  // ------------------------------------------------------------------------------------------------------------ the past

  /** Lists the changes of a key or range with `for await`, the newest first: who, when and why. Fetches page after page. */
  history(keys: PastKeys, options: HistoryOptions = {}): AsyncGenerator<Change, void, undefined> {
    checkOptions(options, ALLOWED.history)
    return listChanges(this.#core, keys, options)
  }

  /** Compares a key or range with what it was at a moment. */
  async diff(keys: PastKeys, options: DiffOptions): Promise<DiffResult> {
    return diff(this.#core, keys, options)
  }

  /**
   * Puts a key, or all keys with a prefix, back to what they were at a moment: atomically for up to 128 changed keys, beyond that
   * only with `batches`. Rejects with PRECONDITION_FAILED if an affected key changes meanwhile.
   */
  async revert(keys: PastKeys, options: RevertOptions): Promise<RevertResult> {
    return revert(this.#core, keys, options)
  }

  // -------------------------------------------------------------------------------------------------------- transactions

  /**
   * Builds an atomic transaction: comparisons, the operations to run if all of them hold, and those to run otherwise.
   * `client.txn().if(when('a').isAbsent).then(op.put('a', '1')).else(op.get('a')).commit()`
   */
  txn(): Txn {
    return new Txn(this.#core, [], [], [])
  }

  /** Runs a transaction given in the JSON of the HTTP interface. It is never repeated: if the answer is lost, the outcome is `unknown`. */
  async txnDocument(document: object, options: NotedOptions = {}): Promise<Readonly<Record<string, unknown>>> {
    checkOptions(options, ALLOWED.noted)
    return this.#core.runWrite(txnDocumentRequest(document), options)
  }

  /**
   * An optimistic transaction. Runs the function and commits its writes atomically, unless a key that it read has changed; then the function
   * runs again. So it must have no side effects except through its argument. Rejects with CONFLICT after `attempts` runs.
   */
  async transaction<T>(
    body: (transaction: Transaction) => Promise<T> | T,
    options: TransactionOptions = {},
  ): Promise<T> {
    return runTransaction(this.#core, body, options)
  }

  // ---------------------------------------------------------------------------------------- watches, leases, coordination

  /** Watches a key or a range with `for await`: each change once and in order, from now or from `revision`, also when nodes fail. */
  watch(options: WatchOptions = {}): Watcher {
    return new Watcher(this.#core, options)
  }

  /** Keeps a copy of all entries below a prefix in memory, updated by a watch. */
  mirror(prefix: Key, options: Omit<CallOptions, 'revision'> = {}): Mirror {
    return new Mirror(this.#core, prefix, options)
  }

  /** Opens the settings of a program: keys below a prefix, with the defaults, types and checks given here, kept current by a watch. */
  settings<D extends object>(prefix: string, defaults: Defaults<D>, options?: SettingsOptions): Promise<Settings<D>> {
    return Settings.open(this.#core, prefix, defaults, options)
  }

  /** Grants a lease. The client keeps it alive until it is revoked or the client is closed. */
  async lease(options: LeaseOptions): Promise<Lease> {
    return grantLease(this.#core, options)
  }

  /** Lists all leases of the store, also those of other clients. */
  async leases(options: CallOptions = {}): Promise<readonly LeaseSummary[]> {
    checkOptions(options, ALLOWED.call)
    return allLeases(this.#core, options)
  }

  /** Reads one lease and its keys. Rejects with LEASE_NOT_FOUND if it does not exist. */
  async leaseInfo(id: string, options: CallOptions = {}): Promise<LeaseInfo> {
    checkOptions(options, ALLOWED.call)
    return this.#core.run(leaseRequest(checkLeaseId(id)), options)
  }

  /** Renews a lease once, also that of another client. Resolves with its time to live in milliseconds. */
  async keepLeaseAlive(id: string, options: CallOptions = {}): Promise<number> {
    checkOptions(options, ALLOWED.call)
    return (await keepAlive(this.#core, checkLeaseId(id), options)).ttlMs
  }

  /** Ends a lease, also that of another client, and deletes its keys. Resolves with their number. */
  async revokeLease(id: string, options: NotedOptions = {}): Promise<number> {
    checkOptions(options, ALLOWED.noted)
    return writes.revokeLease(this.#core, checkLeaseId(id), options)
  }

  /** Acquires a lock, first come first served. Rejects with LOCKED after `waitMs`. */
  async lock(name: Key, options: LockOptions = {}): Promise<Lock> {
    checkOptions(options, ALLOWED.lock)
    return new Lock(this.#core, name, await acquire(this.#core, { kind: 'lock', name }, options))
  }

  /** Reads the holder of a lock and its queue. */
  async lockInfo(name: Key, options: CallOptions = {}): Promise<LockInfo> {
    checkOptions(options, ALLOWED.call)
    return this.#core.run(lockInfoRequest(name), options)
  }

  /** An election: candidates queue, the first one leads. Sends nothing by itself. */
  election(name: Key): Election {
    return new Election(this.#core, name)
  }

  /** A counter in one key. Sends nothing by itself. */
  counter(key: Key): Counter {
    return new Counter(this.#core, key)
  }

  /** A semaphore: at most `permits` holders at once. Every client must give the same number. Its keys are below `<name>/`. */
  semaphore(name: string, permits: number): Semaphore {
    return new Semaphore(this.#core, name, permits)
  }

  /** A lock for many readers or one writer. Its keys are below `<name>/`. */
  readWriteLock(name: string): ReadWriteLock {
    return new ReadWriteLock(this.#core, name)
  }

  // --------------------------------------------------------------------------------------------------------- the cluster

  /** Reads the status of one node: of `endpoint`, in a single attempt, or of any node. */
  async status(endpoint?: string, options: CallOptions = {}): Promise<NodeStatus> {
    checkOptions(options, ALLOWED.call)
    return this.#core.run(requests.statusRequest(), options, endpoint)
  }

  /** Reads the members of the cluster, as the leader sees them. */
  async cluster(options: CallOptions = {}): Promise<ClusterStatus> {
    checkOptions(options, ALLOWED.call)
    return this.#core.run(requests.clusterRequest(), options)
  }

  /** Reads the metrics of one node, of `endpoint` or of any, in the text format of Prometheus. */
  async metrics(endpoint?: string, options: CallOptions = {}): Promise<string> {
    checkOptions(options, ALLOWED.call)
    return this.#core.run(requests.metricsRequest(), options, endpoint)
  }

  /** Reads the release of one node: of `endpoint`, in a single attempt, or of any node. */
  async version(endpoint?: string, options: CallOptions = {}): Promise<VersionInfo> {
    checkOptions(options, ALLOWED.call)
    return this.#core.run(requests.versionRequest(), options, endpoint)
  }

  /** Transfers leadership to the named member, or to the most up-to-date one. */
  async transferLeadership(to?: string, options: CallOptions = {}): Promise<void> {
    checkOptions(options, ALLOWED.call)
    return this.#core.run(requests.transferRequest(to), options)
  }

  /**
   * Finishes an upgrade once all members run the new release: from then on there is no way back to the older one. `without` names members
   * that are gone for good. Gives the cluster version that holds then.
   */
  async finishUpgrade(options: FinishUpgradeOptions = {}): Promise<number> {
    checkOptions(options, ALLOWED.finishUpgrade)
    return this.#core.run(requests.raiseVersionRequest(options.without), options)
  }

  /** Removes members for good, in one change. Names that no member has are ignored. */
  async removeMembers(names: readonly string[], options: CallOptions = {}): Promise<MembersAnswer> {
    checkOptions(options, ALLOWED.call)
    return this.#order({ action: 'remove', names }, options)
  }

  /** Makes members voters, in one change. Rejects with NOT_CAUGHT_UP if one of them lacks entries or does not answer. */
  async promoteMembers(names: readonly string[], options: CallOptions = {}): Promise<MembersAnswer> {
    checkOptions(options, ALLOWED.call)
    return this.#order({ action: 'promote', names }, options)
  }

  /** Makes members standbys, in one change: they keep all data, and do not count. */
  async demoteMembers(names: readonly string[], options: CallOptions = {}): Promise<MembersAnswer> {
    checkOptions(options, ALLOWED.call)
    return this.#order({ action: 'demote', names }, options)
  }

  /** Lets a new member take the place of a lost one as soon as it has all data. Rejects with CONFLICT if the old one answers. */
  async replaceMember(name: string, options: ReplaceMemberOptions = {}): Promise<MembersAnswer> {
    checkOptions(options, ALLOWED.replaceMember)
    return this.#order({ action: 'replace', names: [name], by: options.by ?? name }, options)
  }

  /** Lets a member whose state is wrong receive another one from the leader. It does not serve meanwhile. */
  async distrustMember(name: string, options: CallOptions = {}): Promise<MembersAnswer> {
    checkOptions(options, ALLOWED.call)
    return this.#order({ action: 'distrust', names: [name] }, options)
  }

  /** Takes back a change of voters that has not taken effect yet. Rejects with CONFLICT if it is too late. */
  async cancelMemberChange(options: CallOptions = {}): Promise<MembersAnswer> {
    checkOptions(options, ALLOWED.call)
    return this.#core.run(requests.orderRequest({ action: 'cancel', names: [] }), options)
  }

  /** Compacts the history: revisions below `revision` can no longer be read or watched. Resolves with the lowest readable revision. */
  async compact(revision: number, options: CallOptions = {}): Promise<number> {
    checkOptions({ ...options, revision }, ALLOWED.compact)
    return writes.compact(this.#core, revision, options)
  }

  /**
   * Erases all earlier values of a key from the files of every member. The current value stays, and existing backups
   * keep the earlier ones. Resolves when no reachable member is still erasing: check `complete` in the result.
   * `timeoutMs` limits each request; use `signal` to limit the whole wait.
   */
  async purge(key: Key, options: CallOptions = {}): Promise<PurgeResult> {
    checkOptions(options, ALLOWED.call)
    return purge(this.#core, key, options)
  }

  /** Reads which members have erased the values of all purges. */
  async purgeStatus(options: CallOptions = {}): Promise<PurgeStatus> {
    checkOptions(options, ALLOWED.call)
    return purgeStatus(this.#core, options)
  }

  /**
   * Raises the revision of the store to `revision` unless it is already higher, and resolves with the store's revision.
   * From then on the etcd API reports lower revisions as compacted. Requires the admin permission and cluster version 6.
   */
  async advanceRevision(revision: number, options: CallOptions = {}): Promise<number> {
    checkOptions({ ...options, revision }, ALLOWED.compact)
    return writes.advanceRevision(this.#core, revision, options)
  }

  /** Reads a backup of the whole state, with everything that was acknowledged before. Write the bytes to a file for `quorate restore`. */
  backup(options: CallOptions = {}): AsyncGenerator<Uint8Array, void, undefined> {
    checkOptions(options, ALLOWED.call)
    return readBackup(this.#core, options)
  }

  /**
   * Closes the client. Calls in flight reject with CLOSED, loops over watches end without an error. Leases and locks are not released: they
   * expire after their time to live. A second call does nothing.
   */
  async close(): Promise<void> {
    await this.#core.close()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  #order(order: MemberOrder, options: CallOptions): Promise<MembersAnswer> {
    checkNames(order.names)
    return this.#core.run(requests.orderRequest(order), options)
  }
}
