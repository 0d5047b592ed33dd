// Executes the items of a batch. Commands are proposed individually, reads share one read round, and the results are
// returned together when the last one is known.
import type { BatchItemResponse, BatchItem } from '../../../api/codec/batch-codec.ts'
import type { BatchRead } from '../../../api/codec/batch-reads.ts'
import type { CommandResult } from '../../../api/command-results.ts'
import type { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import type { Reservation } from '../../budget/memory-budget.ts'
import { readAgain } from '../../budget/reads.ts'
import { readBytes } from '../../budget/sizes.ts'
import type { RequestTiming, NodeFacade, NodeReadResult } from '../../../node/facade.ts'
import { isQuorateError } from '../responses/responder.ts'
import { problemOf } from '../responses/problems.ts'

/**
 * Receives the results of a batch. `revision` is the maximum of the node's revision and those of the results. `timing`
 * belongs to the item that finished last.
 */
export type BatchCallback = (
  results: readonly BatchItemResponse[],
  revision: number,
  timing: RequestTiming | undefined,
) => void

type BatchNode = Pick<NodeFacade, 'write' | 'read' | 'leaseTtlMs' | 'nodeInfo'>

/** Starts all items in batch order. Calls `done` exactly once, possibly synchronously. */
export function executeBatch(
  node: BatchNode,
  items: readonly BatchItem[],
  timeoutMs: number,
  done: BatchCallback,
  memory?: Reservation,
): void {
  const batch = new PendingBatch(node, items.length, done)
  let isWaiting = false
  // A value that does not fit in the memory budget is omitted from the response. To guarantee progress, one read waits
  // for memory instead if the batch has no value yet.
  const readItem = (item: BatchRead, at: number): void => {
    read(node, item, timeoutMs, (outcome, timing) => {
      const bytes = isQuorateError(outcome) || !batch.hasRoomFor(outcome) ? 0 : readBytes(outcome)
      if (memory === undefined || bytes === 0 || memory.tryReserve(bytes)) return batch.wasRead(at, outcome, timing)
      if (isWaiting || batch.hasValues) return batch.leaveOut(at)
      isWaiting = true
      readAgain<NodeReadResult>(
        memory,
        { timeoutMs, sizeOf: readBytes, start: (again) => read(node, item, timeoutMs, again) },
        bytes,
        (found, foundTiming) => batch.wasRead(at, found, foundTiming),
      )
    })
  }
  for (const [at, item] of items.entries()) {
    if (item.op === 'read') readItem(item, at)
    else node.write(item, timeoutMs, (outcome, timing) => batch.wasWritten(at, outcome, timing))
  }
}

function read(node: BatchNode, item: BatchRead, timeoutMs: number, done: Parameters<NodeFacade['read']>[2]): void {
  const { key, consistency, maxStaleMs, minRevision } = item
  node.read(key, { consistency, maxStaleMs, minRevision, timeoutMs }, done)
}

class PendingBatch {
  readonly #node: BatchNode
  readonly #results: BatchItemResponse[]
  readonly #done: BatchCallback
  #waiting: number
  /** Total size of the values that are buffered until the batch completes. */
  #readBytes = 0
  #revision = 0
  #timing: RequestTiming | undefined

  constructor(node: BatchNode, count: number, done: BatchCallback) {
    this.#node = node
    this.#results = Array.from({ length: count })
    this.#waiting = count
    this.#done = done
  }

  get hasValues(): boolean {
    return this.#readBytes > 0
  }

  /** The first value is always accepted, so that a client that retries omitted reads makes progress. */
  hasRoomFor({ entry }: NodeReadResult): boolean {
    return !this.hasValues || this.#readBytes + (entry?.value.length ?? 0) <= WIRE_LIMITS.batchReadBytesMax
  }

  leaveOut(at: number): void {
    this.#settle(at, LEFT_OUT)
  }

  wasWritten(at: number, outcome: CommandResult | QuorateError, timing: RequestTiming | undefined): void {
    this.#timing = timing
    if (isQuorateError(outcome)) return this.#settle(at, errorOf(outcome, false))
    this.#observeRevision(outcome.revision)
    this.#settle(at, { kind: 'result', result: outcome })
  }

  wasRead(at: number, outcome: NodeReadResult | QuorateError, timing: RequestTiming | undefined): void {
    this.#timing = timing
    if (isQuorateError(outcome)) return this.#settle(at, errorOf(outcome, true))
    const { entry, revision, stalenessMs } = outcome
    this.#observeRevision(revision)
    if (entry === undefined) return this.#settle(at, { kind: 'read', revision, stalenessMs, entry, ttlMs: undefined })
    if (!this.hasRoomFor(outcome)) return this.leaveOut(at)
    this.#readBytes += entry.value.length
    const ttlMs = entry.lease === '' ? undefined : this.#node.leaseTtlMs(entry.lease)
    this.#settle(at, { kind: 'read', revision, stalenessMs, entry, ttlMs })
  }

  #observeRevision(revision: number): void {
    if (revision > this.#revision) this.#revision = revision
  }

  #settle(at: number, result: BatchItemResponse): void {
    this.#results[at] = result
    this.#waiting--
    if (this.#waiting > 0) return
    this.#done(this.#results, Math.max(this.#revision, this.#node.nodeInfo().revision), this.#timing)
  }
}

const LEFT_OUT: BatchItemResponse = { kind: 'left-out' }

function errorOf(error: QuorateError, isRead: boolean): BatchItemResponse {
  const { retryAfterMs } = problemOf(error, isRead)
  const outcome = isRead ? 'not-applied' : error.outcome
  const again = retryAfterMs === undefined ? {} : { retryAfterMs }
  return { kind: 'error', code: error.code, outcome, detail: error.message, ...again }
}
