// A node in memory for tests of HTTP and clients: the facade over a Map, without consensus. Tests can delay its
// answers, make them fail, or remove its leader.
// Puts, deletions, additions, listings, past revisions and watches are real. Leases, locks and transactions are
// scripted.
import { CLUSTER_VERSION_MAX } from '../../src/api/cluster-version.ts'
import type { ClientCommand, LeaseId, LockCommand, LockKind } from '../../src/api/commands.ts'
import type { CommandResult, KeyEntry } from '../../src/api/command-results.ts'
import { QuorateError } from '../../src/api/errors.ts'
import { isInRange } from '../../src/api/ranges.ts'
import type { KeyString } from '../../src/lib/bytes.ts'
import type {
  EntryStream,
  LockSummary,
  NodeLeaseInfo,
  NodeListResult,
  ListedItem,
  ListRequest,
  LockQueue,
  NodeFacade,
  NodeReadResult,
  NodeReadOptions,
  CoordinationView,
  NodeInfo,
  NodeWatchEvent,
  WatchHandle,
  NodeWatchRequest,
  WatchSink,
} from '../../src/node/facade.ts'
import { MemoryAdmin } from './memory-admin.ts'
import { holds, restOf, rollUp } from './memory-listing.ts'
import type { MemoryAcquisition, MemoryObservation, MemoryWatch } from './memory-calls.ts'

type Done<T> = (outcome: T | QuorateError) => void

export class MemoryNode extends MemoryAdmin implements NodeFacade {
  readonly entries = new Map<KeyString, KeyEntry>()
  /** The requests, in order. */
  readonly writes: { readonly command: ClientCommand; readonly timeoutMs: number }[] = []
  readonly reads: { readonly key: KeyString; readonly options: NodeReadOptions }[] = []
  stalenessMs: number | undefined = 0
  /** While true, answers wait for `release`. */
  isHolding = false
  /** Does not record requests, for measurements. */
  isSilent = false
  /** All changes, for past revisions and watches. */
  readonly history: NodeWatchEvent[] = []
  compactRevision = 0
  readonly leaseInfos: NodeLeaseInfo[] = []
  readonly locks = new Map<string, LockQueue>()
  /** In the order of their tokens. */
  readonly heldLocks: LockSummary[] = []
  readonly inspections: NodeReadOptions[] = []
  readonly lists: { readonly request: ListRequest; readonly options: NodeReadOptions }[] = []
  readonly watches: MemoryWatch[] = []
  readonly acquisitions: MemoryAcquisition[] = []
  readonly observations: MemoryObservation[] = []
  /** Answers a command instead of applying it, unless it returns undefined. */
  script: (command: ClientCommand) => CommandResult | QuorateError | undefined = () => undefined
  /** Items of one page of a stream. */
  streamPage = 2
  openStreams = 0
  /** Number of pages read from streams. */
  pagesTaken = 0
  /** Number of the page that fails in every stream. */
  failAtPage = Infinity
  /** Watches deliver nothing; the test calls their sinks. */
  isWatchScripted = false
  readonly #held: (() => void)[] = []

  nodeInfo(): NodeInfo {
    const { revision, term, leaderName } = this
    return { name: 'n1', revision, clusterVersion: CLUSTER_VERSION_MAX, term, leaderName }
  }

  get held(): number {
    return this.#held.length
  }

  release(): void {
    this.isHolding = false
    for (const response of this.#held.splice(0)) response()
  }

  write(command: ClientCommand, timeoutMs: number, done: (outcome: CommandResult | QuorateError) => void): void {
    if (!this.isSilent) this.writes.push({ command, timeoutMs })
    this.#soon(() => done(this.failure ?? this.#apply(command)))
  }

  read(key: KeyString, options: NodeReadOptions, done: (outcome: NodeReadResult | QuorateError) => void): void {
    if (!this.isSilent) this.reads.push({ key, options })
    const response = (): void => done(this.failure ?? this.#response(key, options))
    if (this.isHolding) this.#held.push(response)
    else response()
  }

  readAtRevision(key: KeyString, revision: number, options: NodeReadOptions, done: Done<NodeReadResult>): void {
    this.reads.push({ key, options })
    const refusal = this.failure ?? this.#refusePast(revision)
    done(refusal ?? { ...this.#fresh(options), entry: this.#at(revision).get(key) })
  }

  list(request: ListRequest, options: NodeReadOptions, done: Done<NodeListResult>): void {
    this.lists.push({ request, options })
    const listedRevision = request.revision ?? this.revision
    const refusal = this.failure ?? this.#refusePast(listedRevision)
    if (refusal !== undefined) {
      done(refusal)
      return
    }
    const all = this.#items(request, listedRevision)
    const items = request.countOnly ? [] : all.slice(0, request.limit)
    const count = request.countOnly ? all.length : items.length
    const next = all[items.length]
    const rest = request.countOnly || next === undefined ? undefined : restOf(request, items.at(-1))
    done({ ...this.#fresh(options), listedRevision, items, count, rest })
  }

  stream(request: ListRequest, options: NodeReadOptions, done: Done<EntryStream>): void {
    this.lists.push({ request, options })
    const listedRevision = request.revision ?? this.revision
    const refusal = this.failure ?? this.#refusePast(listedRevision)
    if (refusal !== undefined) {
      done(refusal)
      return
    }
    const all = this.#items(request, listedRevision)
    let page = 0
    this.openStreams++
    done({
      ...this.#fresh(options),
      listedRevision,
      next: () => {
        this.pagesTaken++
        // Pages read earlier are sent before the failure.
        if (page === this.failAtPage)
          return new Promise((_, reject) => {
            setImmediate(() => reject(new QuorateError('INTERNAL', 'The page cannot be read.')))
          })
        const items = all.slice(page * this.streamPage, (page + 1) * this.streamPage)
        page++
        return Promise.resolve(items.length === 0 ? undefined : items)
      },
      mark: () => {
        const marked = page
        return () => void (page = marked)
      },
      close: () => {
        this.openStreams--
        return Promise.resolve()
      },
    })
  }

  inspect<T>(
    options: NodeReadOptions,
    look: (facts: CoordinationView) => T,
    done: Done<{ revision: number; stalenessMs: number | undefined; found: T }>,
  ): void {
    this.inspections.push(options)
    const facts: CoordinationView = {
      leases: (after, max) =>
        this.leaseInfos
          .filter(({ lease }) => lease > after)
          .slice(0, max)
          .map((info) => Object.assign({}, info, { keyCount: info.keys.length })),
      lease: (id) => this.leaseInfos.find(({ lease }) => lease === id),
      lock: (kind, name) => this.locks.get(`${kind}/${name}`) ?? { holder: undefined, queue: [] },
      heldLocks: (after, max) => this.heldLocks.filter(({ holder }) => holder.token > after).slice(0, max),
    }
    done(this.failure ?? { ...this.#fresh(options), found: look(facts) })
  }

  leaseTtlMs(lease: LeaseId): number | undefined {
    return this.leaseInfos.find((info) => info.lease === lease)?.remainingMs
  }

  watch(request: NodeWatchRequest, sink: WatchSink): WatchHandle {
    const watch: MemoryWatch = { request, sink, resumed: 0, isCancelled: false }
    this.watches.push(watch)
    if (this.failure !== undefined) sink.onFailure(this.failure)
    else if (!this.isWatchScripted) this.#begin(watch)
    return {
      resume: () => void watch.resumed++,
      report: () => {},
      cancel: () => void (watch.isCancelled = true),
    }
  }

  acquire(command: LockCommand, timeoutMs: number, done: Done<CommandResult>): { abandon(): void } {
    const acquisition: MemoryAcquisition = { command, timeoutMs, done, isAbandoned: false }
    this.acquisitions.push(acquisition)
    const outcome = this.failure ?? this.script(command)
    if (outcome !== undefined) setImmediate(done, outcome)
    return { abandon: () => void (acquisition.isAbandoned = true) }
  }

  observe(kind: LockKind, name: KeyString, onHolder: MemoryObservation['onHolder']): { cancel(): void } {
    const observation: MemoryObservation = { kind, name, onHolder, isCancelled: false }
    this.observations.push(observation)
    onHolder(this.locks.get(`${kind}/${name}`)?.holder, this.revision)
    return { cancel: () => void (observation.isCancelled = true) }
  }

  digest(): { digest: string; appliedIndex: number; revision: number; version: number } {
    return { digest: '00000000000000cd', appliedIndex: 7, revision: this.revision, version: 1 }
  }

  #soon(response: () => void): void {
    if (this.isHolding) this.#held.push(response)
    else setImmediate(response)
  }

  #response(key: KeyString, options: NodeReadOptions): NodeReadResult | QuorateError {
    if (options.minRevision !== undefined && options.minRevision > this.revision)
      return new QuorateError('TIMEOUT', 'This node has not applied that revision in time.')
    const isStale = options.consistency === 'stale'
    if (isStale && options.maxStaleMs !== undefined && (this.stalenessMs ?? Infinity) > options.maxStaleMs)
      return new QuorateError('TOO_STALE', 'This node is further behind than the request allows.')
    return {
      entry: this.entries.get(key),
      revision: this.revision,
      stalenessMs: isStale ? this.stalenessMs : undefined,
    }
  }

  #apply(command: ClientCommand): CommandResult | QuorateError {
    const scripted = this.script(command)
    if (scripted !== undefined) return scripted
    const { op } = command
    if (op === 'put' || op === 'delete' || op === 'add') return this.#applyOne(command)
    if (op === 'delete-range') {
      const keys = [...this.entries.keys()].filter((key) => isInRange(command.range, key))
      if (keys.length > 0) this.revision++
      for (const key of keys.sort()) this.#remove(key)
      this.#printResult()
      return { kind: 'deleted', revision: this.revision, count: keys.length, previous: undefined }
    }
    if (op !== 'compact') return new QuorateError('INTERNAL', `The node in memory has no script for ${op}.`)
    this.compactRevision = command.revision
    return { kind: 'compacted', revision: command.revision }
  }

  #applyOne(command: ClientCommand & { op: 'put' | 'delete' | 'add' }): CommandResult {
    const previous = this.entries.get(command.key)
    if (!holds(command.condition, previous))
      return {
        kind: 'precondition-failed',
        revision: this.revision,
        currentRevision: previous?.modRevision ?? 0,
      }
    if (command.op === 'delete') {
      const count = previous === undefined ? 0 : 1
      this.revision += count
      if (count === 1) this.#remove(command.key)
      this.#printResult()
      return { kind: 'deleted', revision: this.revision, count, previous: command.wantsPrevious ? previous : undefined }
    }
    const sum = command.op === 'add' ? BigInt(Buffer.from(previous?.value ?? []).toString() || '0') + command.by : 0n
    this.revision++
    const entry: KeyEntry = {
      key: command.key,
      value: command.op === 'add' ? Buffer.from(String(sum)) : Uint8Array.from(command.value),
      contentType: command.op === 'add' ? (previous?.contentType ?? '') : command.contentType,
      createRevision: previous?.createRevision ?? this.revision,
      modRevision: this.revision,
      version: (previous?.version ?? 0) + 1,
      lease: command.op === 'put' ? (command.lease ?? '') : (previous?.lease ?? ''),
    }
    this.entries.set(command.key, entry)
    if (!this.isSilent) this.history.push({ kind: 'put', entry, previous })
    this.#printResult()
    if (command.op === 'add') return { kind: 'added', revision: this.revision, value: sum }
    const shown = command.wantsPrevious ? previous : undefined
    return { kind: 'put', revision: this.revision, isCreated: previous === undefined, previous: shown }
  }

  #remove(key: KeyString): void {
    const previous = this.entries.get(key)
    this.entries.delete(key)
    const gone = { contentType: '', createRevision: 0, version: 0, lease: '', value: new Uint8Array(0) }
    this.history.push({ kind: 'delete', entry: { ...gone, key, modRevision: this.revision }, previous })
  }

  #fresh(options: NodeReadOptions): { revision: number; stalenessMs: number | undefined } {
    return { revision: this.revision, stalenessMs: options.consistency === 'stale' ? this.stalenessMs : undefined }
  }

  #refusePast(revision: number): QuorateError | undefined {
    const { compactRevision } = this
    if (revision > this.revision) return new QuorateError('BAD_PARAMETER', 'That revision is in the future.')
    if (revision < compactRevision)
      return new QuorateError('COMPACTED', 'That revision has been compacted.', { details: { compactRevision } })
    return undefined
  }

  #at(revision: number): Map<KeyString, KeyEntry> {
    if (revision === this.revision) return this.entries
    const entries = new Map<KeyString, KeyEntry>()
    for (const { kind, entry } of this.history) {
      if (entry.modRevision > revision) break
      if (kind === 'put') entries.set(entry.key, entry)
      else entries.delete(entry.key)
    }
    return entries
  }

  #items(request: ListRequest, revision: number): ListedItem[] {
    const { range, matches } = request
    const entries = [...this.#at(revision).values()].filter(
      ({ key }) => isInRange(range, key) && matches?.(key) !== false,
    )
    entries.sort((a, b) => (a.key < b.key ? -1 : 1))
    if (request.reverse) entries.reverse()
    return rollUp(entries, request.separator)
  }

  // ----------------------------------------------------------------------------------------------------------- watches

  #begin({ request, sink }: MemoryWatch): void {
    const { fromRevision, wantsInitial, range } = request
    if (fromRevision !== undefined && fromRevision < this.compactRevision) {
      sink.onCompacted(this.compactRevision)
      return
    }
    if (wantsInitial) {
      sink.onInitial([...this.entries.values()].filter(({ key }) => isInRange(range, key)))
      sink.onSync(this.revision)
      return
    }
    for (let at = fromRevision ?? Infinity; at <= this.revision; at++) this.#deliver(at, { request, sink })
    sink.onProgress(this.revision)
  }

  #printResult(): void {
    if (this.isWatchScripted) return
    for (const watch of this.watches) if (!watch.isCancelled) this.#deliver(this.revision, watch)
  }

  #deliver(revision: number, { request, sink }: Pick<MemoryWatch, 'request' | 'sink'>): void {
    if (revision < (request.fromRevision ?? 0)) return
    const events = this.history
      .filter(({ entry }) => entry.modRevision === revision && isInRange(request.range, entry.key))
      .filter(({ kind }) => request.only === undefined || request.only === kind)
      .map((event) => (request.wantsPrevious ? event : withoutPrevious(event)))
    if (events.length > 0) sink.onEvents(revision, events)
  }
}

const withoutPrevious = ({ kind, entry }: NodeWatchEvent): NodeWatchEvent => ({ kind, entry, previous: undefined })
