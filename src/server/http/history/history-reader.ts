// Promise-based access to the node for the history, diff and revert routes.
import { callNode } from '../../../api/call-node.ts'
import type { ClientCommand, KeyRange } from '../../../api/commands.ts'
import type { CommandResult, KeyEntry } from '../../../api/command-results.ts'
import { QuorateError } from '../../../api/errors.ts'
import { documentBytes, historyBytes, pageBytes, readBytes } from '../../budget/sizes.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type {
  ChangedKeysQuery,
  ChangedKeysResult,
  Done,
  Freshness,
  NodeHistoryResult,
  NodeListResult,
  HistoryRequest,
  RevisionAtTime,
  NodeFacade,
  NodeReadOptions,
} from '../../../node/facade.ts'
import type { HistoryAccess } from '../../../revert/history-access.ts'
import type { ValueAccess } from '../../budget/values.ts'
import type { HttpReply } from '../exchange.ts'
import type { Responder } from '../responses/responder.ts'
import type { RequestPace } from './request-pace.ts'

export class HistoryReader implements HistoryAccess {
  readonly #node: NodeFacade
  readonly #options: NodeReadOptions
  readonly #pace: RequestPace | undefined
  readonly #responder: Responder
  readonly #reply: HttpReply
  readonly #values: ValueAccess
  #heldBytes = 0
  /** The options for reads of the history. Such a read needs no read index once `now` has confirmed the state. */
  #historyOptions: NodeReadOptions

  /** If `pace` is given, every call fails once the client has abandoned the request. */
  constructor(responder: Responder, reply: HttpReply, options: NodeReadOptions, pace?: RequestPace) {
    this.#responder = responder
    this.#reply = reply
    this.#node = responder.nodeFor(reply.request)
    this.#values = responder.valuesFor(reply, responder.memory.of(reply))
    this.#pace = pace
    this.#options = options
    this.#historyOptions = { ...options, isCurrent: false }
  }

  fork(): HistoryReader {
    const reader = new HistoryReader(this.#responder, this.#reply, this.#options, this.#pace)
    reader.#historyOptions = this.#historyOptions
    return reader
  }

  async briefly<T>(use: (reader: HistoryReader) => Promise<T>): Promise<T> {
    const reader = this.fork()
    const result = await use(reader)
    reader.release()
    return result
  }

  keep<T>(data: T, bytes = documentBytes(data)): T {
    this.#heldBytes += bytes
    this.#values.memory.charge(bytes)
    return data
  }

  release(): void {
    this.#values.memory.release(this.#heldBytes)
    this.#heldBytes = 0
  }

  history(request: HistoryRequest): Promise<NodeHistoryResult> {
    return this.#read((done) => this.#values.history(request, this.#options, done), historyBytes)
  }

  changedKeys(query: ChangedKeysQuery): Promise<ChangedKeysResult> {
    return this.#read<ChangedKeysResult>(
      (done) => this.#values.changedKeys(query, this.#historyOptions, done),
      documentBytes,
    )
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
    this.#historyOptions = { ...this.#historyOptions, consistency: 'stale', minRevision: revision }
    return { revision }
  }

  async entryAt(key: KeyString, revision: number): Promise<KeyEntry | undefined> {
    const read = await this.#read<{ entry: KeyEntry | undefined }>(
      (done) => this.#values.readAtRevision(key, revision, this.#historyOptions, done),
      readBytes,
    )
    return read.entry
  }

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
    return this.#read<NodeListResult>((done) => this.#values.list(request, this.#historyOptions, done), pageBytes)
  }

  write(command: ClientCommand): Promise<CommandResult> {
    return this.#call((done) => this.#values.write(command, this.#options.timeoutMs, done))
  }

  async #read<T>(start: (done: Done<T>) => void, sizeOf: (result: T) => number): Promise<T> {
    const result = await this.#call(start)
    this.#heldBytes += sizeOf(result)
    return result
  }

  #call<T>(start: (done: Done<T>) => void): Promise<T> {
    return this.#pace?.isAbandoned === true ? Promise.reject(abandoned()) : callNode(start)
  }
}

const abandoned = (): QuorateError =>
  new QuorateError('TIMEOUT', 'The request was stopped, because its client has closed the connection.', {
    outcome: 'not-applied',
  })
