// Sends the commands that acquire, renew and release locks and leases. They are safe to retry, or have a sequence
// number already, so they wait for no session. They share batches only with each other, and neither `inflightMax` nor
// a limit on connections applies, so the application's bulk writes cannot delay them.
import { encodeBatchRequest } from '../../api/codec/batch-codec.ts'
import type { ClientCommand, LockCommand } from '../../api/commands.ts'
import type { StoreIdentity } from '../../api/store-identity.ts'
import { BatchQueue } from '../calls/batch-queue.ts'
import { batchRequest, checkCommand, failureOfItem, parseCommandOutcomes, worseOf } from '../calls/batch-request.ts'
import { BatchSender } from '../calls/batch-sender.ts'
import { isWaiting, type Batcher } from '../calls/pending-call.ts'
import { timeoutFailure } from '../connection/attempt.ts'
import type { CallContext } from '../connection/call-context.ts'
import type { CallHost, WriteCallOptions } from '../connection/call-host.ts'
import { Deadlines } from '../connection/deadlines.ts'
import { restrictToStore, type ClientRequest } from '../connection/requests.ts'
import { ResponseError, type AttemptFailure } from '../connection/responses.ts'
import { PendingWrite, type WriteOutcome } from './pending-write.ts'

/** It ends at the first failure, because the waiter's supervisor decides about retries. */
class PendingJoin extends PendingWrite {
  override attemptEnded(failure: AttemptFailure): void {
    super.attemptEnded(failure)
    this.reject(new ResponseError({ ...failure, outcome: this.outcome }))
  }

  override onTimeout(): void {
    this.reject(new ResponseError({ ...timeoutFailure(this.deadline.timeoutMs, undefined), outcome: this.outcome }))
  }
}

/** Each has its own batches. Nodes of 0.5.0 and earlier reject a whole batch if a join in it has `mustClaim`. */
const GROUPS = { write: {}, join: {}, claimingJoin: {} } as const

export class UpkeepWriter {
  readonly #context: CallContext
  readonly #all: Deadlines<PendingWrite>
  readonly #sender: BatchSender
  /** `close` does not cancel its requests. They end with their last join. */
  readonly #joinSender: BatchSender
  /** By group, or by the store to which the commands are restricted. */
  readonly #queues = new WeakMap<object, UpkeepQueue>()

  constructor(host: CallHost) {
    const { context } = host
    this.#context = context
    this.#all = new Deadlines(context.clock)
    this.#sender = new BatchSender(host)
    this.#joinSender = new BatchSender({ context, track: (call) => call.run() })
  }

  write(command: ClientCommand, { name, signal, timeoutMs, onlyIn }: WriteCallOptions): Promise<WriteOutcome> {
    const pending = new PendingWrite(command, { name, signal, timeoutMs, bytes: checkCommand(command) }, this.#context)
    return this.#queueOf(onlyIn ?? GROUPS.write, this.#sender, onlyIn).add(pending)
  }

  /** Makes one attempt, which may be hedged, and rejects with its ResponseError. Only its signal cancels it. */
  join(command: LockCommand, { name, signal, timeoutMs }: WriteCallOptions): Promise<WriteOutcome> {
    const pending = new PendingJoin(command, { name, signal, timeoutMs, bytes: checkCommand(command) }, this.#context)
    return this.#queueOf(command.mustClaim === true ? GROUPS.claimingJoin : GROUPS.join, this.#joinSender).add(pending)
  }

  /** Rejects all writes with CLOSED. */
  end(): void {
    for (const pending of this.#all.all()) if (!(pending instanceof PendingJoin)) pending.interrupt('CLOSED')
  }

  #queueOf(group: object, sender: BatchSender, onlyIn?: StoreIdentity): UpkeepQueue {
    if (!this.#queues.has(group)) this.#queues.set(group, new UpkeepQueue(this.#context, this.#all, sender, onlyIn))
    return this.#queues.get(group)!
  }
}

class UpkeepQueue implements Batcher<PendingWrite> {
  readonly #all: Deadlines<PendingWrite>
  readonly #queue: BatchQueue<PendingWrite>

  constructor({ clock }: CallContext, all: Deadlines<PendingWrite>, sender: BatchSender, onlyIn?: StoreIdentity) {
    this.#all = all
    // Without a maximum, requests that are being retried delay the others by at most the limiter's interval.
    this.#queue = new BatchQueue(clock, Infinity, (batch) =>
      sender.send(batch, (part) => restrictToStore(requestOf(part), onlyIn)),
    )
  }

  add(pending: PendingWrite): Promise<WriteOutcome> {
    if (pending.isSettled) return pending.promise
    pending.join(this)
    this.#all.add(pending)
    this.#queue.add(pending)
    return pending.promise
  }

  settled(pending: PendingWrite): void {
    this.#all.delete(pending)
    this.#queue.settled(pending)
  }
}

/** Each attempt includes only the unsettled writes. */
function requestOf(batch: readonly PendingWrite[]): ClientRequest<void> {
  /** The writes of each attempt, until they have learned how it ended. */
  const sentIn: (readonly PendingWrite[])[] = []
  return batchRequest({
    name: batch.length === 1 ? batch[0]!.name : `a batch of ${batch.length} writes`,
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
