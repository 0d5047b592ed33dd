// The reads of the past that a request needs, as promises.
import { QuorateError } from '../../api/errors.ts'
import type { ClientCommand, KeyRange } from '../../api/commands.ts'
import type { CommandResult, KeyEntry } from '../../api/command-results.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type {
  ChangedKeysQuery,
  ChangedKeysResult,
  Freshness,
  HistoryAnswer,
  HistoryRequest,
  Moment,
  NodeFacade,
  ReadOptions,
} from '../../node/facade.ts'

export class AskedNode {
  readonly #node: NodeFacade
  readonly #options: ReadOptions

  constructor(node: NodeFacade, options: ReadOptions) {
    this.#node = node
    this.#options = options
  }

  history(request: HistoryRequest): Promise<HistoryAnswer> {
    return answerOf((done) => this.#node.history(request, this.#options, done))
  }

  changedKeys(query: ChangedKeysQuery): Promise<ChangedKeysResult> {
    return answerOf((done) => this.#node.changedKeys(query, this.#options, done))
  }

  admitWrites(ranges: readonly KeyRange[]): Promise<void> {
    return this.#node.admitWrites(ranges)
  }

  revisionAt(atMs: number): Promise<Freshness & Moment> {
    return answerOf((done) => this.#node.revisionAt(atMs, this.#options, done))
  }

  /** The latest revision. */
  async now(): Promise<{ readonly revision: number }> {
    return answerOf<Freshness>((done) => this.#node.inspect(this.#options, () => undefined, done))
  }

  async entryAt(key: KeyString, revision: number): Promise<KeyEntry | undefined> {
    const read = await answerOf<{ entry: KeyEntry | undefined }>((done) =>
      this.#node.readPast(key, revision, this.#options, done),
    )
    return read.entry
  }

  write(command: ClientCommand): Promise<CommandResult> {
    return answerOf((done) => this.#node.write(command, this.#options.timeoutMs, done))
  }
}

function answerOf<T>(ask: (done: (outcome: T | QuorateError) => void) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    ask((outcome) => (outcome instanceof QuorateError ? reject(outcome) : resolve(outcome)))
  })
}
