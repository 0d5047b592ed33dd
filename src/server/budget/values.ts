// The only way for a request to obtain stored values. Handlers see the node as a `NodeFacade`, which has no method that
// returns one, and a `ValueAccess` cannot be created without a reservation.
//
// The size of a value is unknown until it has been read, so the node limits the number of concurrent reads. A result
// that does not fit is dropped immediately, and read again once its size has been reserved. A result stays reserved
// until the request releases it or ends.
import { callNode } from '../../api/call-node.ts'
import type { CommandResult, KeyEntry } from '../../api/command-results.ts'
import type { ClientCommand } from '../../api/commands.ts'
import { QuorateError } from '../../api/errors.ts'
import { returnsEntries } from '../../api/operations/table.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type * as facade from '../../node/facade.ts'
import type { MemoryBudget, Reservation } from './memory-budget.ts'
import { documentBytes, historyBytes, pageBytes, readBytes, resultBytes } from './sizes.ts'
import { WatchReservation } from './watches.ts'
import { reserveResults } from './writes.ts'

type Done<T> = facade.Done<T>
type Options = facade.NodeReadOptions
type Start<T> = (done: Done<T>) => void

/** What all requests of a server share. The node does not check permissions, and is used only to estimate sizes. */
export interface BudgetHost {
  readonly budget: MemoryBudget
  readonly node: facade.NodeWithValues
}

export interface ReservedStream extends Omit<facade.EntryStream, 'next'> {
  /**
   * Reads the next page, or returns undefined at the end. Only what `convert` keeps of it is reserved, and the caller
   * releases that. `convert` is called again if its result did not fit.
   */
  next<T>(
    waitMs: number,
    convert: (items: readonly facade.ListedItem[]) => T,
    sizeOf: (page: T) => number,
  ): Promise<T | undefined>
}

/** Sees the commands of one request, and their results. */
export interface WriteObserver {
  onSubmit(command: ClientCommand, node: facade.NodeWithValues): void
  onResult(command: ClientCommand, result: CommandResult): void
}

export class ValueAccess {
  readonly #host: BudgetHost
  readonly #node: facade.NodeWithValues
  readonly #reservation: Reservation | (() => Reservation)
  readonly #waitMs: number | undefined
  readonly #observer: WriteObserver | undefined

  /**
   * @param memory A request that responds as soon as it has its result may pass a function that opens the reservation.
   * It is not called for a small result.
   * @param waitMs Maximum time to wait for memory. Defaults to the timeout of each read or write.
   */
  constructor(
    host: BudgetHost,
    node: facade.NodeWithValues,
    memory: Reservation | (() => Reservation),
    waitMs?: number,
    observer?: WriteObserver,
  ) {
    this.#host = host
    this.#node = node
    this.#reservation = memory
    this.#waitMs = waitMs
    this.#observer = observer
  }

  get memory(): Reservation {
    return typeof this.#reservation === 'function' ? this.#reservation() : this.#reservation
  }

  read(key: KeyString, options: Options, done: Done<facade.NodeReadResult>): void {
    this.#reserved((found) => this.#node.read(key, options, found), readBytes, this.#waitFor(options), done)
  }

  /** Like `read`, but the result is undefined if it does not fit immediately. */
  tryRead(key: KeyString, options: Options, done: Done<facade.NodeReadResult | undefined>): void {
    this.#node.read(key, options, (outcome, timing) => {
      done(outcome instanceof QuorateError || this.#tryReserve(readBytes(outcome)) ? outcome : undefined, timing)
    })
  }

  /** Returns no value, and therefore never waits. A missing key has revision 0 and no lease. */
  readMetadata(key: KeyString, options: Options, done: Done<Pick<KeyEntry, 'modRevision' | 'lease'>>): void {
    this.#node.read(key, options, (outcome) => {
      if (outcome instanceof QuorateError) done(outcome)
      else done({ modRevision: outcome.entry?.modRevision ?? 0, lease: outcome.entry?.lease ?? '' })
    })
  }

  readAtRevision(key: KeyString, at: number, options: Options, done: Done<facade.NodeReadResult>): void {
    const waitMs = this.#waitFor(options)
    this.#reserved((found) => this.#node.readAtRevision(key, at, this.#queued(options), found), readBytes, waitMs, done)
  }

  /** Like `readAtRevision`, but the result is undefined if it does not fit immediately. */
  tryReadAtRevision(key: KeyString, at: number, options: Options, done: Done<facade.NodeReadResult | undefined>): void {
    this.#node.readAtRevision(key, at, this.#queued(options), (outcome) => {
      done(outcome instanceof QuorateError || this.#tryReserve(readBytes(outcome)) ? outcome : undefined)
    })
  }

  list(request: facade.ListRequest, options: Options, done: Done<facade.NodeListResult>): void {
    const waitMs = this.#waitFor(options)
    this.#reserved((found) => this.#node.list(request, this.#queued(options), found), pageBytes, waitMs, done)
  }

  history(request: facade.HistoryRequest, options: Options, done: Done<facade.NodeHistoryResult>): void {
    const waitMs = this.#waitFor(options)
    this.#reserved((found) => this.#node.history(request, this.#queued(options), found), historyBytes, waitMs, done)
  }

  changedKeys(query: facade.ChangedKeysQuery, options: Options, done: Done<facade.ChangedKeysResult>): void {
    const waitMs = this.#waitFor(options)
    this.#reserved((found) => this.#node.changedKeys(query, this.#queued(options), found), documentBytes, waitMs, done)
  }

  /** For inspections whose result can be large, such as the keys of a lease. `look` may be called again. */
  inspect<T>(
    options: Options,
    look: (view: facade.CoordinationView) => T,
    done: Done<facade.Freshness & { readonly found: T }>,
  ): void {
    this.#reserved((found) => this.#node.inspect(options, look, found), documentBytes, this.#waitFor(options), done)
  }

  stream(request: facade.ListRequest, options: Options, done: Done<ReservedStream>): void {
    this.#node.stream(request, options, (stream) => done(stream instanceof QuorateError ? stream : this.#pages(stream)))
  }

  /** Events are reserved until the sink has received them. The sink charges those that it cannot send immediately. */
  watch(request: facade.NodeWatchRequest, sink: facade.WatchSink): facade.WatchHandle {
    return this.#node.watch({ ...request, memory: new WatchReservation(this.#host.budget) }, sink)
  }

  write(command: ClientCommand, timeoutMs: number, done: Done<CommandResult>): void {
    if (!returnsEntries(command)) return this.#submit(command, timeoutMs, done)
    this.prepareWrites([command], timeoutMs, (prepared) => {
      if (prepared instanceof QuorateError) return done(prepared)
      prepared.writer.write(command, timeoutMs, (outcome, timing) => {
        this.memory.charge((outcome instanceof QuorateError ? 0 : resultBytes(outcome)) - prepared.bytes)
        done(outcome, timing)
      })
    })
  }

  /** Reserves the results of several commands together, and then provides the means to propose them. */
  prepareWrites(
    commands: readonly ClientCommand[],
    timeoutMs: number,
    done: Done<{ readonly writer: Pick<facade.NodeWithValues, 'write'>; readonly bytes: number }>,
  ): void {
    reserveResults(this.memory, { node: this.#host.node, commands, timeoutMs: this.#waitMs ?? timeoutMs }, (bytes) =>
      done(typeof bytes === 'number' ? { writer: { write: this.#submit.bind(this) }, bytes } : bytes),
    )
  }

  #submit(command: ClientCommand, timeoutMs: number, done: Done<CommandResult>): void {
    this.#observer?.onSubmit(command, this.#host.node)
    this.#node.write(command, timeoutMs, (outcome, timing) => {
      if (!(outcome instanceof QuorateError)) this.#observer?.onResult(command, outcome)
      done(outcome, timing)
    })
  }

  #pages(stream: facade.EntryStream): ReservedStream {
    const next: ReservedStream['next'] = (waitMs, convert, sizeOf) =>
      new Promise((resolve, reject) => {
        type Page = ReturnType<typeof convert> | undefined
        const rewind = stream.mark()
        const readPage = async (done: Done<Page>): Promise<void> => {
          rewind()
          const items = await stream.next()
          done(items && convert(items))
        }
        const start: Start<Page> = (done) => void readPage(done).catch(reject)
        const bytesOf = (page: Page): number => (page === undefined ? 0 : sizeOf(page))
        callNode<Page>((done) => this.#reserved(start, bytesOf, waitMs, done)).then(resolve, reject)
      })
    const { revision, listedRevision, stalenessMs } = stream
    return { revision, listedRevision, stalenessMs, next, mark: () => stream.mark(), close: () => stream.close() }
  }

  /** The options of a read that waits in the node's queue, where it is skipped if its client disconnects. */
  #queued(options: Options): Options {
    const { memory } = this
    return { ...options, isAbandoned: () => memory.isClosed }
  }

  #waitFor({ timeoutMs }: Options): number {
    return this.#waitMs ?? timeoutMs
  }

  #tryReserve(bytes: number): boolean {
    if (typeof this.#reservation === 'function' && this.#host.budget.admitsUnreserved(bytes)) return true
    return this.memory.tryReserve(bytes)
  }

  #reserved<T>(start: Start<T>, sizeOf: (result: NoInfer<T>) => number, waitMs: number, done: Done<T>): void {
    start((outcome, timing) => {
      if (outcome instanceof QuorateError) return done(outcome, timing)
      const bytes = sizeOf(outcome)
      if (this.#tryReserve(bytes)) done(outcome, timing)
      else this.#readAgain(start, sizeOf, bytes, performance.now() + waitMs, done)
    })
  }

  /** This is a separate method so that no closure captures the dropped result. */
  #readAgain<T>(start: Start<T>, sizeOf: (result: T) => number, bytes: number, untilMs: number, done: Done<T>): void {
    const { memory } = this
    memory.reserve(bytes, untilMs - performance.now(), (error) => {
      if (error !== undefined) return done(error)
      start((outcome, timing) => {
        const isError = outcome instanceof QuorateError
        const needed = isError ? 0 : sizeOf(outcome)
        if (memory.tryAdjust(bytes, needed) || isError) done(outcome, timing)
        else this.#readAgain(start, sizeOf, needed, untilMs, done)
      })
    })
  }
}
