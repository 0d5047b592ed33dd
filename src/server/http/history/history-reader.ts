// Promise-based access to the node for the history, diff and revert routes.
import { callNode } from '../../../api/call-node.ts'
import type { ClientCommand, KeyRange } from '../../../api/commands.ts'
import type { CommandResult, KeyEntry } from '../../../api/command-results.ts'
import { QuorateError } from '../../../api/errors.ts'
import type { Reservation } from '../../budget/memory-budget.ts'
import { readWithinAsync, type BudgetedRead } from '../../budget/reads.ts'
import { historyBytes, pageBytes, readBytes } from '../../budget/sizes.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type {
  ChangedKeysQuery,
  ChangedKeysResult,
  Freshness,
  NodeHistoryResult,
  NodeListResult,
  HistoryRequest,
  RevisionAtTime,
  NodeFacade,
  NodeReadOptions,
} from '../../../node/facade.ts'
import type { RequestPace } from './request-pace.ts'

export class HistoryReader {
  readonly #node: NodeFacade
  readonly #options: NodeReadOptions
  readonly #pace: RequestPace | undefined
  readonly #memory: Reservation | undefined
  /** The options for reads at a past revision. Such a read needs no read index once `now` has confirmed the state. */
  #historyOptions: NodeReadOptions

  /**
   * If `memory` is given, values that are read stay reserved until the response is sent. If `pace` is given, every call
   * fails once the client has abandoned the request.
   */
  constructor(
    node: NodeFacade,
    options: NodeReadOptions,
    { memory, pace }: { readonly memory?: Reservation; readonly pace?: RequestPace } = {},
  ) {
    this.#memory = memory
    this.#pace = pace
    this.#node = node
    this.#options = options
    this.#historyOptions = options
  }

  history(request: HistoryRequest): Promise<NodeHistoryResult> {
    return this.#read((done) => this.#node.history(request, this.#options, done), historyBytes)
  }

  changedKeys(query: ChangedKeysQuery): Promise<ChangedKeysResult> {
    return this.#call((done) => this.#node.changedKeys(query, this.#options, done))
  }

  admitWrites(ranges: readonly KeyRange[]): Promise<void> {
    return this.#node.admitWrites(ranges)
  }

  revisionAt(atMs: number): Promise<Freshness & RevisionAtTime> {
    return this.#call((done) => this.#node.revisionAt(atMs, this.#options, done))
  }

  /** Returns the latest revision. */
  async now(): Promise<{ readonly revision: number }> {
    const { revision } = await this.#call<Freshness>((done) => this.#node.inspect(this.#options, () => undefined, done))
    this.#historyOptions = { ...this.#options, consistency: 'stale', minRevision: revision }
    return { revision }
  }

  async entryAt(key: KeyString, revision: number): Promise<KeyEntry | undefined> {
    const read = await this.#read<{ entry: KeyEntry | undefined }>(
      (done) => this.#node.readAtRevision(key, revision, this.#historyOptions, done),
      readBytes,
    )
    return read.entry
  }

  /** Reads the entries of `keys`, which must be sorted. If their values exceed one page, `rest` says where it ended. */
  entriesAt(keys: readonly KeyString[], revision: number): Promise<NodeListResult> {
    const wanted = new Set(keys)
    const request = {
      range: { from: keys[0]!, to: `${keys.at(-1)!}\0` },
      matches: (key: KeyString) => wanted.has(key),
      limit: keys.length,
      reverse: false,
      countOnly: false,
      separator: undefined,
      revision,
    }
    return this.#read<NodeListResult>((done) => this.#node.list(request, this.#historyOptions, done), pageBytes)
  }

  write(command: ClientCommand): Promise<CommandResult> {
    return this.#call((done) => this.#node.write(command, this.#options.timeoutMs, done))
  }

  #read<T>(start: BudgetedRead<T>['start'], sizeOf: (result: T) => number): Promise<T> {
    if (this.#memory === undefined) return this.#call(start)
    return readWithinAsync(this.#memory, { timeoutMs: this.#options.timeoutMs, start: this.#paced(start), sizeOf })
  }

  #call<T>(start: BudgetedRead<T>['start']): Promise<T> {
    return callNode(this.#paced(start))
  }

  #paced<T>(start: BudgetedRead<T>['start']): BudgetedRead<T>['start'] {
    return (done) => (this.#pace?.isAbandoned === true ? done(abandoned()) : start(done))
  }
}

const abandoned = (): QuorateError =>
  new QuorateError('TIMEOUT', 'The request was stopped, because its client has closed the connection.', {
    outcome: 'not-applied',
  })
