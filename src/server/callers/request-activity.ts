// Collects what one request does, and adds that to the record of its caller when it ends.
import type { BatchItemResponse } from '../../api/codec/batch-codec.ts'
import type { CommandResult, TxnOperationResult } from '../../api/command-results.ts'
import type { ClientCommand, TxnOperation } from '../../api/commands.ts'
import { isKeyCommand } from '../../api/operations/table.ts'
import { REJECTIONS } from '../../api/rejections.ts'
import { keyToBytes, type KeyString } from '../../lib/bytes.ts'
import type { AbandonedLock, NodeOperations } from '../../node/facade.ts'
import type { RequestAccess, RequestCounts, RequestFailure } from './caller-record.ts'
import type { CallerTable } from './caller-table.ts'
import type { Sender } from './sender.ts'

/** It has the counts itself, which saves an allocation for each request. */
export class RequestActivity implements RequestCounts {
  read = 0
  write = 0
  failures = 0
  failure: RequestFailure | undefined
  writtenKey: KeyString | undefined
  sender: Sender
  readonly #table: CallerTable
  #isCounted = false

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
    const key =
      command.op === 'put' && result.kind === 'put'
        ? command.key
        : isKeyCommand(command)
          ? writtenKeyOf(command, result)
          : undefined
    if (key !== undefined) this.writtenKey = key
  }

  onBatchItem(item: BatchItemResponse): void {
    if (item.kind === 'error') this.onError(item)
    else if (item.kind === 'result' && item.result.kind === 'refused')
      this.onError({ ...REJECTIONS[item.result.reason], reason: item.result.reason })
  }

  /** An error that describes the data is a result, not a failure. A lost fence shares its code with a condition. */
  onError({ code, detail, reason }: RequestFailure): void {
    const isResult =
      code === 'KEY_NOT_FOUND' || code === 'LOCKED' || (code === 'PRECONDITION_FAILED' && reason !== 'fenced')
    if (!isResult) this.#fail({ code, detail, reason })
  }

  /** Names the holder, because a busy lock has another one by the time that somebody looks. */
  gaveUpOn({ name, holder }: AbandonedLock): void {
    const lock = JSON.stringify(keyToBytes(name).toString())
    const heldBy = holder ? `, which ${JSON.stringify(holder)} held` : ''
    this.#fail({ code: 'LOCKED', detail: `It stopped waiting for the lock ${lock}${heldBy}.` })
  }

  #fail(failure: RequestFailure): void {
    this.failures++
    this.failure ??= failure
  }

  /** A stream may call this repeatedly. */
  finish(access: RequestAccess, nowMs = performance.now(), durationMs = 0): void {
    if (this.read + this.write === 0) {
      if (this.#isCounted && this.failure === undefined && this.writtenKey === undefined) return
      this.count(access)
    }
    this.#table.recordOf(this.sender, nowMs).add(this, access, nowMs, durationMs)
    this.#isCounted = true
    this.read = this.write = this.failures = 0
    this.failure = this.writtenKey = undefined
  }
}

/** The last key that an operation has changed. A range is represented by its start. */
function writtenKeyOf(operation: TxnOperation, result: CommandResult | TxnOperationResult): KeyString | undefined {
  if (operation.op === 'txn' && result.kind === 'txn') {
    const branch = result.succeeded ? operation.success : operation.failure
    return result.results.map((inner, at) => writtenKeyOf(branch[at]!, inner)).findLast((key) => key !== undefined)
  }
  const isChange = result.kind === 'put' || result.kind === 'added' || (result.kind === 'deleted' && result.count > 0)
  if (!isChange) return undefined
  return 'key' in operation ? operation.key : 'range' in operation ? operation.range.from : undefined
}
