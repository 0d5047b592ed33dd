// Batches the single-key reads made in one turn of the event loop. A slow read delays the rest of its batch, so reads
// share a batch only if they have the same consistency and timeout.
import { encodeBatchRequest } from '../../api/codec/batch-codec.ts'
import { FIRST_READS_HEADER, SNAPSHOT_HEADER } from '../../api/headers.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { ResponseError, type AttemptFailure } from '../connection/responses.ts'
import { batchRequest, failureOfItem, parseReadOutcomes, worseOf, type BatchReadOutcome } from './batch-request.ts'
import { BatchSender } from './batch-sender.ts'
import type { CallHost } from '../connection/call-host.ts'
import { Deadlines } from '../connection/deadlines.ts'
import type { GetResult } from '../entries/entry.ts'
import { decide } from '../connection/retry-policy.ts'
import { BatchQueue, QueuesByName } from './batch-queue.ts'
import type { Key } from '../entries/keys.ts'
import type { ClientRequest } from '../connection/requests.ts'
import { isWaiting, type InFlightBatch, type Batcher } from './pending-call.ts'
import { PendingRead, type BatchedReadOptions } from './pending-read.ts'

type InTransaction = BatchedReadOptions['inTransaction']

/** Maximum requests in flight per queue. */
const REQUESTS_MAX = 64

/** Lower bound for the adaptive limit on reads per batch. */
const BATCH_READS_MIN = 2

export class ReadBatcher {
  readonly #host: CallHost
  readonly #all: Deadlines<PendingRead>
  readonly #sender: BatchSender
  /** Keyed by consistency and timeout. */
  readonly #queues = new QueuesByName<ReadQueue>()

  constructor(host: CallHost) {
    this.#host = host
    this.#all = new Deadlines(host.context.clock)
    this.#sender = new BatchSender(host)
  }

  /** Number of unsettled reads. */
  get pending(): number {
    return this.#all.size
  }

  /**
   * Adds a read to a batch. `knownRevision` is the highest revision that the client has seen. `calledAtMs` is set if
   * the call was queued first.
   */
  read(
    key: Key,
    options: BatchedReadOptions,
    knownRevision: number,
    calledAtMs?: number,
  ): Promise<GetResult | undefined> {
    const pending = new PendingRead(key, options, { timeoutMs: options.timeoutMs, calledAtMs }, this.#host.context)
    if (pending.isSettled) return pending.promise
    this.#all.add(pending)
    this.#queueOf(pending, knownRevision, options.inTransaction).add(pending)
    return pending.promise
  }

  /** Rejects all reads with CLOSED. */
  end(): void {
    for (const pending of this.#all.all()) pending.interrupt('CLOSED')
  }

  /**
   * Groups reads by what they wait for. Linearizable reads wait for a leader, reads with `minRevision` wait for the
   * node to catch up, and other stale reads do not wait. A revision that the client has not seen may never arrive, so
   * such a read is batched only with reads that have the same `minRevision`.
   */
  #queueOf({ item, deadline }: PendingRead, knownRevision: number, inTransaction: InTransaction): ReadQueue {
    const timeoutMs = deadline.isExact ? deadline.timeoutMs : 0
    const { consistency, minRevision = 0 } = item
    const isUnseen = minRevision > knownRevision
    const awaits = isUnseen ? minRevision : consistency === 'stale' && minRevision > 0 ? 'known' : 'nothing'
    // A numeric key avoids building a string in the common case.
    const isPlain = consistency === 'linearizable' && !isUnseen && inTransaction === undefined
    const name = isPlain ? timeoutMs : `${consistency} ${awaits} ${timeoutMs} ${inTransaction}`
    return this.#queues.get(name, () => new ReadQueue(this.#host, this.#all, this.#sender, inTransaction))
  }
}

/** A queue of reads that can share a request. */
class ReadQueue implements Batcher<PendingRead> {
  readonly #host: CallHost
  /** The unsettled reads of all queues. */
  readonly #all: Deadlines<PendingRead>
  readonly #queue: BatchQueue<PendingRead>
  readonly #inTransaction: InTransaction

  constructor(host: CallHost, all: Deadlines<PendingRead>, sender: BatchSender, inTransaction: InTransaction) {
    this.#host = host
    this.#all = all
    this.#inTransaction = inTransaction
    this.#queue = new BatchQueue(host.context.clock, REQUESTS_MAX, (batch) =>
      sender.send(batch, (part, batchInFlight) => withHeader(this.#request(part, batchInFlight), inTransaction)),
    )
  }

  get isIdle(): boolean {
    return this.#queue.isIdle
  }

  add(pending: PendingRead): void {
    pending.join(this)
    this.#queue.add(pending)
  }

  settled(pending: PendingRead): void {
    this.#all.delete(pending)
    this.#queue.settled(pending)
    this.#host.ended()
  }

  /**
   * A node reads every key of a batch, including those that it omits from a full response, so resending all omitted
   * reads together would take quadratic time. After a truncated response, batches are limited to the number of reads
   * that it returned. The limit doubles after each response that was at most half full.
   */
  #adaptBatchSize(outcomes: readonly BatchReadOutcome[], responseBytes: number): void {
    let returned = 0
    for (const { kind } of outcomes) if (kind !== 'left-out') returned++
    const queue = this.#queue
    if (returned < outcomes.length) queue.callsMax = Math.max(BATCH_READS_MIN, returned)
    else if (2 * responseBytes <= WIRE_LIMITS.batchReadBytesMax)
      queue.callsMax = Math.min(2 * queue.callsMax, WIRE_LIMITS.batchCommandsMax)
  }

  /** Builds the request for a batch. Each attempt includes only the unsettled reads. */
  #request(batch: readonly PendingRead[], batchInFlight: InFlightBatch): ClientRequest<void> {
    const sentIn: (readonly PendingRead[])[] = []
    /** Requeues a read that the node omitted because the response was full. */
    const leaveOut = (pending: PendingRead): void => {
      if (pending.batchInFlight !== batchInFlight) return
      pending.batchInFlight = undefined
      batchInFlight.settled()
      this.#queue.add(pending)
    }
    const isOptional = this.#inTransaction !== undefined
    return batchRequest({
      name: batch.length === 1 ? 'get' : `a batch of ${batch.length} gets`,
      kind: 'read',
      body: (attempt) => {
        const sent = batch.filter((pending) => isWaiting(pending) && pending.batchInFlight === batchInFlight)
        sentIn[attempt] = sent
        for (const pending of sent) pending.attempted()
        return encodeBatchRequest(sent.map(({ item }) => item))
      },
      parse: (response, attempt) => {
        const sent = sentIn[attempt]!
        const outcomes = parseReadOutcomes(response, sent.length)
        if (!isOptional) this.#adaptBatchSize(outcomes, response.body.length)
        let failure: AttemptFailure | undefined
        for (const [at, outcome] of outcomes.entries()) {
          const pending = sent[at]!
          if (outcome.kind === 'read') pending.found(outcome, response)
          else if (isOptional && !isRetried(outcome)) pending.skip()
          else if (outcome.kind === 'left-out') leaveOut(pending)
          else failure = worseOf('read', failure, pending.attemptFailed(failureOfItem(outcome)))
        }
        if (failure !== undefined) throw new ResponseError(failure)
      },
      onFailure: (failure, attempt) => {
        for (const pending of sentIn[attempt]!) pending.attemptEnded(failure)
      },
    })
  }
}

/** An error in a batch at one revision may be that of another key. */
const isRetried = (outcome: BatchReadOutcome): boolean =>
  outcome.kind === 'error' && decide('read', outcome.code, outcome.outcome) !== 'fail'

function withHeader(request: ClientRequest<void>, inTransaction: InTransaction): ClientRequest<void> {
  if (inTransaction === undefined) return request
  const name = inTransaction === 'first' ? FIRST_READS_HEADER : SNAPSHOT_HEADER
  const headers = { ...request.headers, [name.toLowerCase()]: inTransaction === 'first' ? 'true' : `${inTransaction}` }
  return { ...request, headers }
}
