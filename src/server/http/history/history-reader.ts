// Promise-based access to the node for the history, diff and revert routes.
import { callNode } from '../../../api/call-node.ts'
import type { ClientCommand, KeyRange } from '../../../api/commands.ts'
import type { CommandResult, KeyEntry } from '../../../api/command-results.ts'
import type { Reservation } from '../../budget/memory-budget.ts'
import { readWithinAsync } from '../../budget/reads.ts'
import type { BudgetedRead } from '../../budget/reads.ts'
import { historyBytes, readBytes } from '../../budget/sizes.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type {
  ChangedKeysQuery,
  ChangedKeysResult,
  Freshness,
  NodeHistoryResult,
  HistoryRequest,
  RevisionAtTime,
  NodeFacade,
  NodeReadOptions,
} from '../../../node/facade.ts'

export class HistoryReader {
  readonly #node: NodeFacade
  readonly #options: NodeReadOptions
  readonly #memory: Reservation | undefined

  /** If `memory` is given, values that are read stay reserved until the response is sent. */
  constructor(node: NodeFacade, options: NodeReadOptions, memory?: Reservation) {
    this.#memory = memory
    this.#node = node
    this.#options = options
  }

  history(request: HistoryRequest): Promise<NodeHistoryResult> {
    return this.#read((done) => this.#node.history(request, this.#options, done), historyBytes)
  }

  changedKeys(query: ChangedKeysQuery): Promise<ChangedKeysResult> {
    return callNode((done) => this.#node.changedKeys(query, this.#options, done))
  }

  admitWrites(ranges: readonly KeyRange[]): Promise<void> {
    return this.#node.admitWrites(ranges)
  }

  revisionAt(atMs: number): Promise<Freshness & RevisionAtTime> {
    return callNode((done) => this.#node.revisionAt(atMs, this.#options, done))
  }

  /** Returns the latest revision. */
  async now(): Promise<{ readonly revision: number }> {
    return callNode<Freshness>((done) => this.#node.inspect(this.#options, () => undefined, done))
  }

  async entryAt(key: KeyString, revision: number): Promise<KeyEntry | undefined> {
    const read = await this.#read<{ entry: KeyEntry | undefined }>(
      (done) => this.#node.readAtRevision(key, revision, this.#options, done),
      readBytes,
    )
    return read.entry
  }

  write(command: ClientCommand): Promise<CommandResult> {
    return callNode((done) => this.#node.write(command, this.#options.timeoutMs, done))
  }

  #read<T>(start: BudgetedRead<T>['start'], sizeOf: (result: T) => number): Promise<T> {
    if (this.#memory === undefined) return callNode(start)
    return readWithinAsync(this.#memory, { timeoutMs: this.#options.timeoutMs, start, sizeOf })
  }
}
