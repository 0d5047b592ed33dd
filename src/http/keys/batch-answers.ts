// Executes the items of a batch. Commands are proposed individually, reads share one read round, and the results are
// returned together when the last one is known. This file does not depend on HTTP, so that the simulator can use it.
import type { BatchAnswer, BatchItem } from '../../api/batch-codec.ts'
import type { BatchRead } from '../../api/batch-reads.ts'
import type { CommandResult } from '../../api/command-results.ts'
import type { QuorateError } from '../../api/errors.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import type { Reservation } from '../../budget/memory-budget.ts'
import { readAgain } from '../../budget/reads.ts'
import { readBytes } from '../../budget/sizes.ts'
import type { Course, NodeFacade, ReadAnswer } from '../../node/facade.ts'
import { isRefusal } from '../answers/edge.ts'
import { problemOf } from '../answers/problems.ts'

/**
 * `revision` is the highest revision among the results and the node. `timing` belongs to the item that finished last.
 */
export type BatchDone = (answers: readonly BatchAnswer[], revision: number, course: Course | undefined) => void

type BatchNode = Pick<NodeFacade, 'write' | 'read' | 'leaseTtlMs' | 'vitals'>

/** Starts all items in batch order. Calls `done` exactly once, possibly synchronously. */
export function answerBatch(
  node: BatchNode,
  items: readonly BatchItem[],
  timeoutMs: number,
  done: BatchDone,
  memory?: Reservation,
): void {
  const batch = new PendingBatch(node, items.length, done)
  let isWaiting = false
  // A value that does not fit in the memory budget is omitted. If the batch has no value yet, one read waits for memory
  // instead.
  const readItem = (item: BatchRead, at: number): void => {
    read(node, item, timeoutMs, (outcome, course) => {
      const bytes = isRefusal(outcome) || !batch.hasRoomFor(outcome) ? 0 : readBytes(outcome)
      if (memory === undefined || bytes === 0 || memory.tryReserve(bytes)) return batch.wasRead(at, outcome, course)
      if (isWaiting || batch.hasValues) return batch.leaveOut(at)
      isWaiting = true
      readAgain<ReadAnswer>(
        memory,
        { timeoutMs, sizeOf: readBytes, start: (again) => read(node, item, timeoutMs, again) },
        bytes,
        (found, foundCourse) => batch.wasRead(at, found, foundCourse),
      )
    })
  }
  for (const [at, item] of items.entries()) {
    if (item.op === 'read') readItem(item, at)
    else node.write(item, timeoutMs, (outcome, course) => batch.wasWritten(at, outcome, course))
  }
}

function read(node: BatchNode, item: BatchRead, timeoutMs: number, done: Parameters<NodeFacade['read']>[2]): void {
  const { key, consistency, maxStaleMs, minRevision } = item
  node.read(key, { consistency, maxStaleMs, minRevision, timeoutMs }, done)
}

class PendingBatch {
  readonly #node: BatchNode
  readonly #answers: BatchAnswer[]
  readonly #done: BatchDone
  #waiting: number
  /** Total size of the values that are buffered until the batch completes. */
  #readBytes = 0
  #revision = 0
  #course: Course | undefined

  constructor(node: BatchNode, count: number, done: BatchDone) {
    this.#node = node
    this.#answers = Array.from({ length: count })
    this.#waiting = count
    this.#done = done
  }

  get hasValues(): boolean {
    return this.#readBytes > 0
  }

  /** The first value is always accepted, so that a client that retries omitted reads makes progress. */
  hasRoomFor({ entry }: ReadAnswer): boolean {
    return !this.hasValues || this.#readBytes + (entry?.value.length ?? 0) <= WIRE_LIMITS.batchReadBytesMax
  }

  leaveOut(at: number): void {
    this.#settle(at, LEFT_OUT)
  }

  wasWritten(at: number, outcome: CommandResult | QuorateError, course: Course | undefined): void {
    this.#course = course
    if (isRefusal(outcome)) return this.#settle(at, errorOf(outcome, false))
    this.#saw(outcome.revision)
    this.#settle(at, { kind: 'result', result: outcome })
  }

  wasRead(at: number, outcome: ReadAnswer | QuorateError, course: Course | undefined): void {
    this.#course = course
    if (isRefusal(outcome)) return this.#settle(at, errorOf(outcome, true))
    const { entry, revision, stalenessMs } = outcome
    this.#saw(revision)
    if (entry === undefined) return this.#settle(at, { kind: 'read', revision, stalenessMs, entry, ttlMs: undefined })
    if (!this.hasRoomFor(outcome)) return this.leaveOut(at)
    this.#readBytes += entry.value.length
    const ttlMs = entry.lease === '' ? undefined : this.#node.leaseTtlMs(entry.lease)
    this.#settle(at, { kind: 'read', revision, stalenessMs, entry, ttlMs })
  }

  #saw(revision: number): void {
    if (revision > this.#revision) this.#revision = revision
  }

  #settle(at: number, answer: BatchAnswer): void {
    this.#answers[at] = answer
    this.#waiting--
    if (this.#waiting > 0) return
    this.#done(this.#answers, Math.max(this.#revision, this.#node.vitals().revision), this.#course)
  }
}

const LEFT_OUT: BatchAnswer = { kind: 'left-out' }

function errorOf(error: QuorateError, isRead: boolean): BatchAnswer {
  const { retryAfterMs } = problemOf(error, isRead)
  const outcome = isRead ? 'not-applied' : error.outcome
  const again = retryAfterMs === undefined ? {} : { retryAfterMs }
  return { kind: 'error', code: error.code, outcome, detail: error.message, ...again }
}
