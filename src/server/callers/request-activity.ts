// Collects what one request does, and adds that to the record of its caller when it ends.
import type { BatchItem, BatchItemResponse } from '../../api/codec/batch-codec.ts'
import type { CommandResult, TxnOperationResult } from '../../api/command-results.ts'
import type { ClientCommand, TxnOperation } from '../../api/commands.ts'
import { isKeyCommand, isTtlRestart } from '../../api/operations/table.ts'
import { rangeOfKey, singleKeyOf } from '../../api/ranges.ts'
import { REJECTIONS } from '../../api/rejections.ts'
import { keyToBytes } from '../../lib/bytes.ts'
import type { AbandonedLock, NodeOperations } from '../../node/facade.ts'
import {
  isClusterFailure,
  type CallerChange,
  type KeyDeletion,
  type RequestAccess,
  type RequestCounts,
  type RequestFailure,
} from './caller-record.ts'
import type { CallerTable } from './caller-table.ts'
import type { Sender } from './sender.ts'

const EXPIRED = 'The token has expired. Create a new one with quorate auth token ACCOUNT.'

/**
 * Whether a rejection tells of no failure. A client that sends a request twice causes these, and its application never
 * sees them: the other copy has already been acknowledged, or has already released the lock or its lease.
 */
function isHarmless({ op }: BatchItem, result: CommandResult): boolean {
  if (result.kind !== 'refused') return false
  if (result.reason === 'token-not-found') return op === 'unlock'
  return result.reason === 'sequence-forgotten' || (result.reason === 'lease-not-found' && op === 'lease-revoke')
}

/**
 * Batches come from the TypeScript client, which chooses random lease IDs, so an ID is taken only by its own earlier
 * attempt. It also closes the connection of an attempt that it no longer needs, which makes the batch `isAbandoned`.
 */
export function failureOfItem(
  item: BatchItem,
  response: BatchItemResponse,
  isAbandoned = false,
): RequestFailure | undefined {
  if (response.kind === 'error') return response
  if (response.kind !== 'result' || response.result.kind !== 'refused' || isAbandoned) return undefined
  const { reason } = response.result
  return reason === 'lease-exists' || isHarmless(item, response.result) ? undefined : { ...REJECTIONS[reason], reason }
}

/** It has the counts itself, which saves an allocation for each request. */
export class RequestActivity implements RequestCounts {
  read = 0
  write = 0
  failures = 0
  failure: RequestFailure | undefined
  written: CallerChange | undefined
  sender: Sender
  readonly #table: CallerTable
  #isCounted = false
  /** The latest result was a rejection that `isHarmless` accepts. */
  #isHarmless = false

  constructor(table: CallerTable, sender: Sender) {
    this.#table = table
    this.sender = sender
  }

  /** Counts items of a batch or a stream. A request without any counts as one. */
  count(access: RequestAccess, items = 1): void {
    if (access === 'read') this.read += items
    else this.write += items
  }

  onSubmit(command: ClientCommand, node: Pick<NodeOperations, 'abandonedLockOf'>): void {
    const author = 'annotation' in command ? command.annotation?.client : undefined
    if (author !== undefined) this.sender = this.sender.withAuthor(author)
    const lock = node.abandonedLockOf(command)
    if (lock !== undefined) this.gaveUpOn(lock)
  }

  onResult(command: ClientCommand, result: CommandResult): void {
    this.#isHarmless = isHarmless(command, result)
    const written =
      command.op === 'put' && result.kind === 'put'
        ? command.key
        : isKeyCommand(command)
          ? writeOf(command, result)
          : undefined
    if (written !== undefined) this.written = written
  }

  /** `failure` is that of the item, unless it is harmless. */
  onBatchItem(failure: RequestFailure | undefined): void {
    this.#isHarmless = false
    if (failure !== undefined) this.onError(failure)
  }

  /** An error that describes the data is a result, not a failure. A lost fence shares its code with a condition. */
  onError({ code, detail, reason }: RequestFailure): void {
    const isResult =
      code === 'KEY_NOT_FOUND' || code === 'LOCKED' || (code === 'PRECONDITION_FAILED' && reason !== 'fenced')
    if (isResult || this.#isHarmless) return
    // The response does not reveal that a token was once valid, but administrators may know.
    const isExpired = code === 'UNAUTHENTICATED' && this.sender.client.hasExpiredToken === true
    this.#fail({ code, detail: isExpired ? EXPIRED : detail, reason })
  }

  /** Names the holder, because a busy lock has another one by the time that somebody looks. */
  gaveUpOn({ name, holder }: AbandonedLock): void {
    const lock = JSON.stringify(keyToBytes(name).toString())
    const heldBy = holder ? `, which ${JSON.stringify(holder)} held` : ''
    this.#fail({ code: 'LOCKED', detail: `It stopped waiting for the lock ${lock}${heldBy}.` })
  }

  #fail(failure: RequestFailure): void {
    this.failures++
    const { failure: first } = this
    if (first === undefined || (isClusterFailure(failure.code) && !isClusterFailure(first.code))) this.failure = failure
  }

  /** A stream may call this repeatedly. */
  finish(access: RequestAccess, nowMs = performance.now(), durationMs = 0): void {
    if (this.read + this.write === 0) {
      if (this.#isCounted && this.failure === undefined && this.written === undefined) return
      this.count(access)
    }
    this.#table.recordOf(this.sender, nowMs)?.add(this, access, nowMs, durationMs)
    this.#isCounted = true
    this.read = this.write = this.failures = 0
    this.failure = this.written = undefined
  }
}

/** Describes several deletions as one, of the smallest range that contains them all. */
function spanning(a: KeyDeletion, b: KeyDeletion): KeyDeletion {
  const [first, second] = [a.range ?? rangeOfKey(a.key), b.range ?? rangeOfKey(b.key)]
  const from = first.from < second.from ? first.from : second.from
  const to = first.to === undefined || (second.to !== undefined && first.to > second.to) ? first.to : second.to
  return { key: b.key, count: a.count + b.count, range: { from, to } }
}

/** What an operation has changed. A transaction has the key of its last change, and the range of all its deletions. */
function writeOf(operation: TxnOperation, result: CommandResult | TxnOperationResult): CallerChange | undefined {
  if (operation.op === 'txn' && result.kind === 'txn') {
    const branch = result.succeeded ? operation.success : operation.failure
    const writes = result.results.map((inner, at) => writeOf(branch[at]!, inner))
    const deletions = writes.filter((write) => typeof write === 'object')
    const last = writes.findLast((write) => write !== undefined)
    const all = deletions.length > 0 ? deletions.reduce(spanning) : undefined
    return all?.range === undefined ? last : { ...all, key: typeof last === 'string' ? last : all.key }
  }
  const range = 'range' in operation ? operation.range : undefined
  const key = 'key' in operation ? operation.key : range?.from
  if (result.kind === 'put' || result.kind === 'added') return key
  if (result.kind === 'touched') return result.isFound && !isTtlRestart(operation) ? key : undefined
  if (result.kind !== 'deleted' || result.count === 0 || key === undefined) return undefined
  return { key, count: result.count, range: range && singleKeyOf(range) === undefined ? range : undefined }
}
