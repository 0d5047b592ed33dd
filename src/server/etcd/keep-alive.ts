// Lease.LeaseKeepAlive. The renewals of a stream are proposed in batches, which share log entries. Requests for the
// same lease are merged until their renewal is proposed, because the Go client resends every due lease twice a second
// until it gets a response. Each request gets its own response, in request order.
import type { LeaseId } from '../../api/commands.ts'
import { QuorateError } from '../../api/errors.ts'
import { write, type RpcContext, type StreamHandler, type StreamWriter } from './context.ts'
import { canExist, seconds } from './leases.ts'
import type { ResponseHeader, LeaseKeepAliveResponse, LeaseRequest } from './messages.ts'
import { CODE, knownStatus } from './status.ts'

/** Reading from the stream pauses while this many requests are waiting for a response. */
export const PENDING_RENEWALS_MAX = 10_000
/** The renewals that one stream has in flight, so that it takes only a small part of the node's pending writes. */
const BATCH_MAX = 1_000
/** Delay before renewals that an overloaded node has rejected are proposed again. Milliseconds. */
const RETRY_MS = 50

interface Renewal {
  readonly lease: LeaseId
  /** Undefined until the renewal is applied. A lease that does not exist has a TTL of 0, which is not an error. */
  response: { readonly header: ResponseHeader; readonly ID: LeaseId; readonly TTL: number } | undefined
}

export class KeepAliveStream implements StreamHandler<LeaseRequest> {
  readonly #writer: StreamWriter<LeaseKeepAliveResponse>
  /** One element for each request without a response, in request order. Merged requests share a Renewal. */
  readonly #requests: Renewal[] = []
  /**
   * Renewals into which later requests may be merged. A renewal that is already proposed does not qualify, because it
   * started before the request arrived.
   */
  readonly #unproposed = new Map<LeaseId, Renewal>()
  /** Renewals that an overloaded node has rejected. They go first in the next batch. */
  readonly #rejected: Renewal[] = []
  /** A batch is scheduled or in flight. */
  #isBusy = false
  #hasInputEnded = false
  #isClosed = false

  constructor(writer: StreamWriter<LeaseKeepAliveResponse>) {
    this.#writer = writer
  }

  get isFull(): boolean {
    return this.#requests.length >= PENDING_RENEWALS_MAX
  }

  take({ ID: lease }: LeaseRequest): void {
    let renewal = this.#unproposed.get(lease)
    if (renewal === undefined) {
      renewal = { lease, response: undefined }
      this.#unproposed.set(lease, renewal)
    }
    this.#requests.push(renewal)
    if (!this.#isBusy) this.#advance()
  }

  ended(): void {
    this.#hasInputEnded = true
    if (!this.#isBusy) this.#advance()
  }

  drained(): void {}

  closed(): void {
    this.#isClosed = true
  }

  #proposeBatch(): void {
    if (this.#isClosed) return
    const batch = this.#rejected.splice(0)
    for (const renewal of this.#unproposed.values()) {
      if (batch.length === BATCH_MAX) break
      this.#unproposed.delete(renewal.lease)
      batch.push(renewal)
    }
    this.#propose(batch).catch((error: unknown) => this.#writer.end(error))
  }

  /**
   * Schedules the next batch, or ends the call when every request has its response. The batch is deferred, so that it
   * includes the requests that have already arrived.
   */
  #advance(): void {
    this.#isBusy = this.#requests.length > 0
    if (this.#isBusy) this.#writer.context().store.clock.soon(() => this.#proposeBatch())
    else if (this.#hasInputEnded) this.#writer.end()
  }

  async #propose(batch: readonly Renewal[]): Promise<void> {
    const context = this.#writer.context()
    // As in etcd, the header is taken before the renewal, so a renewed lease still existed at that revision.
    const header = context.store.header()
    const outcomes = await Promise.allSettled(
      batch.map(async (renewal) => {
        renewal.response = { header, ID: renewal.lease, TTL: await renew(context, renewal.lease) }
      }),
    )
    context.measured.activity?.count('write', batch.length)
    context.measured.activity?.finish('write')
    this.#respond()
    for (const [at, outcome] of outcomes.entries()) {
      if (outcome.status === 'fulfilled') continue
      if (!isOverloaded(outcome.reason)) throw outcome.reason
      this.#rejected.push(batch[at]!)
    }
    if (this.#rejected.length > 0) context.store.clock.after(RETRY_MS, () => this.#advance())
    else this.#advance()
  }

  #respond(): void {
    let count = 0
    for (const { response } of this.#requests) {
      if (response === undefined) break
      this.#writer.send(response)
      count++
    }
    const wasFull = this.isFull
    this.#requests.splice(0, count)
    if (wasFull && !this.isFull) this.#writer.resume?.()
  }
}

/**
 * Returns the time to live in seconds, or 0 if the lease does not exist or its owner may no longer renew it. An error
 * would end the stream, and with it the renewals of the client's other leases.
 */
async function renew(context: RpcContext, lease: LeaseId): Promise<number> {
  if (!canExist(lease)) return 0
  try {
    return seconds((await write(context, { op: 'lease-keep-alive', lease }, 'lease')).ttlMs)
  } catch (error) {
    const isDenied = error instanceof QuorateError && error.code === 'PERMISSION_DENIED'
    if (!isDenied && knownStatus(error)?.code !== CODE.notFound) throw error
    return 0
  }
}

const isOverloaded = (error: unknown): boolean => error instanceof QuorateError && error.code === 'OVERLOADED'
