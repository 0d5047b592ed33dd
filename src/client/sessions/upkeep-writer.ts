// Sends the commands that grant, renew and release leases and locks. They are safe to retry, or have a sequence
// number already, so they wait for no session. They share batches only with each other, and neither `inflightMax` nor
// a limit on connections applies, so the application's bulk writes cannot delay them.
import { encodeBatchRequest } from '../../api/codec/batch-codec.ts'
import type { ClientCommand } from '../../api/commands.ts'
import { formatStoreIdentity, type StoreIdentity } from '../../api/store-identity.ts'
import { BatchQueue, QueuesByName } from '../calls/batch-queue.ts'
import { batchRequest, checkCommand, failureOfItem, parseCommandOutcomes, worseOf } from '../calls/batch-request.ts'
import { BatchSender } from '../calls/batch-sender.ts'
import { isWaiting } from '../calls/pending-call.ts'
import type { CallHost, WriteCallOptions } from '../connection/call-host.ts'
import { Deadlines } from '../connection/deadlines.ts'
import { restrictToStore, type ClientRequest } from '../connection/requests.ts'
import { ResponseError, type AttemptFailure } from '../connection/responses.ts'
import { PendingWrite, type WriteOutcome } from './pending-write.ts'

export class UpkeepWriter {
  readonly #host: CallHost
  readonly #all: Deadlines<PendingWrite>
  readonly #sender: BatchSender
  readonly #queues = new QueuesByName<BatchQueue<PendingWrite>>()

  constructor(host: CallHost) {
    this.#host = host
    this.#all = new Deadlines(host.context.clock)
    this.#sender = new BatchSender(host)
  }

  write(command: ClientCommand, { name, signal, timeoutMs, onlyIn }: WriteCallOptions): Promise<WriteOutcome> {
    const { context } = this.#host
    const pending = new PendingWrite(command, { name, signal, timeoutMs, bytes: checkCommand(command) }, context)
    if (pending.isSettled) return pending.promise
    const { deadline } = pending
    // A batch takes as long as its slowest command, and has the longest of their timeouts.
    const group = `${command.op} ${deadline.isExact && deadline.timeoutMs} ${onlyIn && formatStoreIdentity(onlyIn)}`
    const queue = this.#queues.get(group, () => this.#newQueue(onlyIn))
    pending.join({
      settled: () => {
        this.#all.delete(pending)
        queue.settled(pending)
      },
    })
    this.#all.add(pending)
    queue.add(pending)
    return pending.promise
  }

  /** Rejects all writes with CLOSED. */
  end(): void {
    for (const pending of this.#all.all()) pending.interrupt('CLOSED')
  }

  /** It has no maximum, so requests that are being retried delay the others by at most the limiter's interval. */
  #newQueue(onlyIn: StoreIdentity | undefined): BatchQueue<PendingWrite> {
    return new BatchQueue(this.#host.context.clock, Infinity, (batch) =>
      this.#sender.send(batch, (part) => restrictToStore(requestOf(part), onlyIn)),
    )
  }
}

/** Each attempt includes only the unsettled writes. */
function requestOf(batch: readonly PendingWrite[]): ClientRequest<void> {
  /** The writes of each attempt, until they have learned how it ended. */
  const sentIn: (readonly PendingWrite[])[] = []
  return batchRequest({
    name: batch[0]!.name,
    kind: 'repeatable',
    isApart: true,
    body: (attempt) => {
      const sent = (sentIn[attempt] = batch.filter(isWaiting))
      for (const pending of sent) pending.attempted()
      return encodeBatchRequest(sent.map(({ command }) => command))
    },
    parse: (response, attempt) => {
      const sent = sentIn[attempt]!
      const outcomes = parseCommandOutcomes(response, sent.length)
      sentIn[attempt] = []
      let failure: AttemptFailure | undefined
      for (const [at, outcome] of outcomes.entries()) {
        if (outcome.kind === 'result') sent[at]!.succeed(outcome.result)
        else failure = worseOf('repeatable', failure, sent[at]!.attemptFailed(failureOfItem(outcome)))
      }
      if (failure !== undefined) throw new ResponseError(failure)
    },
    onFailure: (failure, attempt) => {
      for (const pending of sentIn[attempt]!) pending.attemptEnded(failure)
    },
  })
}
