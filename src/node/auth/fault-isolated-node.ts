// The node invokes client callbacks while it applies entries, and stops if anything throws there. This subclass catches
// exceptions from those callbacks and passes them to the owner of the connection instead.
import type { KeyEntry } from '../../api/command-results.ts'
import type { QuorateError } from '../../api/errors.ts'
import { contained, type FaultHandler } from '../../lib/contain.ts'
import type {
  CoordinationView,
  Freshness,
  NodeReadOptions,
  NodeWatchEvent,
  WatchHandle,
  WatchHead,
  WatchSink,
} from '../facade.ts'
import { GuardedNode } from './guarded-node.ts'

type Args<Method extends keyof GuardedNode> = Parameters<GuardedNode[Method]>

export class FaultIsolatedNode extends GuardedNode {
  readonly #onFault: FaultHandler

  constructor(onFault: FaultHandler, ...parts: ConstructorParameters<typeof GuardedNode>) {
    super(...parts)
    this.#onFault = onFault
  }

  override write(command: Args<'write'>[0], timeoutMs: number, done: Args<'write'>[2]): void {
    super.write(command, timeoutMs, contained(done, this.#onFault))
  }

  override read(key: Args<'read'>[0], options: Args<'read'>[1], done: Args<'read'>[2]): void {
    super.read(key, options, contained(done, this.#onFault))
  }

  override acquire(...[command, timeoutMs, done]: Args<'acquire'>): { abandon(): void } {
    return super.acquire(command, timeoutMs, contained(done, this.#onFault))
  }

  override readAtRevision(...[key, revision, options, done]: Args<'readAtRevision'>): void {
    super.readAtRevision(key, revision, options, contained(done, this.#onFault))
  }

  override list(...[request, options, done]: Args<'list'>): void {
    super.list(request, options, contained(done, this.#onFault))
  }

  override history(...[request, options, done]: Args<'history'>): void {
    super.history(request, options, contained(done, this.#onFault))
  }

  override changedKeys(...[query, options, done]: Args<'changedKeys'>): void {
    super.changedKeys(query, options, contained(done, this.#onFault))
  }

  override revisionAt(...[atMs, options, done]: Args<'revisionAt'>): void {
    super.revisionAt(atMs, options, contained(done, this.#onFault))
  }

  override stream(...[request, options, done]: Args<'stream'>): void {
    super.stream(request, options, contained(done, this.#onFault))
  }

  override inspect<T>(
    options: NodeReadOptions,
    callback: (facts: CoordinationView) => T,
    done: (outcome: (Freshness & { readonly found: T }) | QuorateError) => void,
  ): void {
    super.inspect(options, callback, contained(done, this.#onFault))
  }

  override observe(...[kind, name, onHolder, onFailure]: Args<'observe'>): { cancel(): void } {
    return super.observe(kind, name, contained(onHolder, this.#onFault), contained(onFailure, this.#onFault))
  }

  override guard(...[required, onDenied]: Args<'guard'>): () => void {
    return super.guard(required, contained(onDenied, this.#onFault))
  }

  override watch(...[request, sink]: Args<'watch'>): WatchHandle {
    return super.watch(request, new FaultIsolatedSink(sink, this.#onFault))
  }
}

/** If a method throws, the watch pauses. It is cancelled when its connection closes. */
class FaultIsolatedSink implements WatchSink {
  readonly #sink: WatchSink
  readonly #onFault: FaultHandler

  constructor(sink: WatchSink, onFault: FaultHandler) {
    this.#sink = sink
    this.#onFault = onFault
  }

  onInitial(items: readonly KeyEntry[]): boolean {
    return this.#run(() => this.#sink.onInitial(items)) ?? false
  }

  onSync(revision: number): boolean {
    return this.#run(() => this.#sink.onSync(revision)) ?? false
  }

  onEvents(revision: number, events: readonly NodeWatchEvent[], isPartial?: boolean): boolean {
    return this.#run(() => this.#sink.onEvents(revision, events, isPartial)) ?? false
  }

  onProgress(revision: number, head?: WatchHead): boolean {
    return this.#run(() => this.#sink.onProgress(revision, head)) ?? false
  }

  onCompacted(compactRevision: number): void {
    this.#run(() => this.#sink.onCompacted(compactRevision))
  }

  onLagging(revision: number): void {
    this.#run(() => this.#sink.onLagging(revision))
  }

  onFailure(error: QuorateError): void {
    this.#run(() => this.#sink.onFailure(error))
  }

  #run<T>(deliver: () => T): T | undefined {
    try {
      return deliver()
    } catch (error) {
      this.#onFault(error)
      return undefined
    }
  }
}
