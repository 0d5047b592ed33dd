// Executes the items of a batch. Commands are proposed individually, reads share one read round, and the results are
// returned together when the last one is known.
import type { BatchItemResponse, BatchItem } from '../../../api/codec/batch-codec.ts'
import type { BatchRead } from '../../../api/codec/batch-reads.ts'
import type { CommandResult } from '../../../api/command-results.ts'
import type { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type { ValueAccess } from '../../budget/values.ts'
import { readBytes } from '../../budget/sizes.ts'
import type { RequestTiming, NodeFacade, NodeWithValues, NodeReadResult } from '../../../node/facade.ts'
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

type BatchNode = Pick<NodeFacade, 'isContended' | 'leaseTtlMs' | 'nodeInfo'>

interface BatchTarget {
  readonly node: BatchNode
  readonly writer: Pick<NodeWithValues, 'write'>
  readonly values: ValueAccess
  /** The reads belong to transactions. One that skipped its turn would make the holder of that turn fail. */
  readonly omitsContended?: boolean
}

/** Starts all items in batch order. Calls `done` exactly once, possibly synchronously. */
export function executeBatch(
  { node, writer, values, omitsContended }: BatchTarget,
  items: readonly BatchItem[],
  timeoutMs: number,
  done: BatchCallback,
): void {
  const batch = new PendingBatch(node, items.length, done)
  let isWaiting = false
  // A value that does not fit in the memory budget is omitted from the response. To guarantee progress, one read waits
  // for memory instead if the batch has no value yet.
  const readItem = ({ key, consistency, maxStaleMs, minRevision }: BatchRead, at: number): void => {
    const options = { consistency, maxStaleMs, minRevision, timeoutMs }
    const onRead = (outcome: NodeReadResult | QuorateError | undefined, timing?: RequestTiming): void => {
      if (outcome !== undefined) {
        if (isQuorateError(outcome)) return batch.wasRead(at, outcome, timing)
        const isOmitted = omitsContended === true && node.isContended(key)
        if (isOmitted || !batch.hasRoomFor(outcome)) values.memory.release(readBytes(outcome))
        return isOmitted ? batch.leaveOut(at) : batch.wasRead(at, outcome, timing)
      }
      if (isWaiting || batch.hasValues) return batch.leaveOut(at)
      isWaiting = true
      values.read(key, options, onRead)
    }
    values.tryRead(key, options, onRead)
  }
  for (const [at, item] of items.entries()) {
    if (item.op === 'read') readItem(item, at)
    else if (item.op === 'lease-keep-alive')
      writer.write(item, timeoutMs, (outcome, timing) => batch.wasWritten(at, denialAsResult(node, outcome), timing))
    else writer.write(item, timeoutMs, (outcome, timing) => batch.wasWritten(at, outcome, timing))
  }
}

/** Clients fail a whole batch of renewals if one item is an error, but handle each result separately. */
function denialAsResult(node: BatchNode, outcome: CommandResult | QuorateError): CommandResult | QuorateError {
  if (!isQuorateError(outcome) || outcome.code !== 'PERMISSION_DENIED') return outcome
  return { kind: 'refused', revision: node.nodeInfo().revision, reason: 'foreign-lease' }
}

export interface SnapshotReads {
  readonly keys: readonly KeyString[]
  /** Undefined for the latest revision. */
  readonly revision: number | undefined
  /** Applies to the first key, and only at the latest revision. */
  readonly conflicts: number | undefined
}

/** Each read at a revision pins the state, and a node has a limited number of pins. */
const SNAPSHOT_READS_MAX = 8

/**
 * Reads keys at one revision. The first read asks the quorum, and may wait for its turn or for memory. The others
 * follow from the state that it has confirmed, until one of them fails or does not fit. The rest are omitted. So is a
 * key that has expired since the revision, because only the client knows whether it is reading the history.
 */
export function executeSnapshot(
  { node, values }: Omit<BatchTarget, 'writer'>,
  { keys, revision: requested, conflicts }: SnapshotReads,
  timeoutMs: number,
  done: BatchCallback,
): void {
  const batch = new PendingBatch(node, keys.length, done)
  const options = {
    consistency: 'linearizable',
    maxStaleMs: undefined,
    minRevision: undefined,
    isCurrent: true,
    timeoutMs,
  } as const
  let next = 1
  const readNext = (revision: number, timing: RequestTiming | undefined): void => {
    if (next === keys.length) return
    const at = next++
    const confirmed = { ...options, consistency: 'stale', minRevision: revision } as const
    values.tryReadAtRevision(keys[at]!, revision, confirmed, (outcome) => {
      if (outcome !== undefined && !isQuorateError(outcome)) {
        if (batch.hasRoomFor(outcome)) {
          batch.wasRead(at, { ...outcome, revision, stalenessMs: undefined }, timing)
          return readNext(revision, timing)
        }
        values.memory.release(readBytes(outcome))
      }
      batch.leaveOut(at)
      while (next < keys.length) batch.leaveOut(next++)
    })
  }
  const onFirst = (outcome: NodeReadResult | QuorateError, timing?: RequestTiming): void => {
    if (isQuorateError(outcome)) return keys.forEach((_, at) => batch.wasRead(at, outcome, timing))
    const revision = requested ?? outcome.revision
    batch.wasRead(0, { ...outcome, revision }, timing)
    for (let count = 0; count < SNAPSHOT_READS_MAX; count++) readNext(revision, timing)
  }
  if (requested === undefined) values.read(keys[0]!, { ...options, conflicts }, onFirst)
  else values.readAtRevision(keys[0]!, requested, options, onFirst)
}

class PendingBatch {
  readonly #node: BatchNode
  readonly #results: BatchItemResponse[] = []
  readonly #done: BatchCallback
  #waiting: number
  /** Total size of the values that are buffered until the batch completes. */
  #readBytes = 0
  #revision = 0
  #timing: RequestTiming | undefined

  constructor(node: BatchNode, count: number, done: BatchCallback) {
    this.#node = node
    // `Array.from({ length })` would take several microseconds.
    this.#results.length = count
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
    if (outcome.isExpired === true) return this.leaveOut(at)
    if (entry === undefined) return this.#settle(at, { kind: 'read', revision, stalenessMs, entry, ttlMs: undefined })
    if (!this.hasRoomFor(outcome)) return this.leaveOut(at)
    this.#readBytes += entry.value.length
    const ttlMs = entry.lease === '' ? undefined : this.#node.leaseTtlMs(entry.lease, entry.expiresAtMs)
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
  const { retryAfterMs, limit, reason } = problemOf(error, isRead)
  const outcome = isRead ? 'not-applied' : error.outcome
  const again = retryAfterMs === undefined ? {} : { retryAfterMs }
  return { kind: 'error', code: error.code, outcome, detail: error.message, limit, reason, ...again }
}
