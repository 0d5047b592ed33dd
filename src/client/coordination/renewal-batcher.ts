// Sends the keep-alives of a client's leases. Those that are due at about the same time share a request, and from then
// on stay in step. A keep-alive that is on time is not urgent, so the node may hold it and share a log entry between
// clients (server/http/connections/renewal-gate.ts).
import { encodeBatchRequest } from '../../api/codec/batch-codec.ts'
import type { CommandResult } from '../../api/command-results.ts'
import { LEASE_KEYS_HEADER, RENEWAL_DELAY_HEADER } from '../../api/headers.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { batchRequest, failureOfItem, parseCommandOutcomes } from '../calls/batch-request.ts'
import { Call } from '../connection/call.ts'
import { header, ResponseError } from '../connection/responses.ts'
import type { Supervisor } from '../connection/supervisor.ts'
import type { TransportResponse } from '../connection/transport.ts'
import type { ClientCore } from '../core.ts'

/** A keep-alive is held only if its lease is valid for this many times as long. */
const LEFT_PER_DELAY_MIN = 10

const KEYS_HEADER = LEASE_KEYS_HEADER.toLowerCase()

/** The next keep-alive of a lease. Times are on the client's clock. */
export interface RenewalPlan {
  readonly lease: string
  readonly sendAtMs: number
  /** How long the node may hold it. It may also be sent earlier by this much. */
  readonly delayMs: number
  /** The request is retried until this time. If that has passed, it gets the default timeout. */
  readonly validUntilMs: number
}

export interface Renewal {
  readonly sentAtMs: number
  /** Whether any key is attached to the lease. Undefined if the node runs a release before 0.6.0. */
  readonly hasKeys: boolean | undefined
}

interface PendingRenewal extends RenewalPlan {
  readonly outcome: PromiseWithResolvers<Renewal | undefined>
  isCancelled: boolean
  /** Stops the timer, or leaves the request. */
  withdraw(): void
}

export class RenewalBatcher {
  static readonly #ofClient = new WeakMap<ClientCore, RenewalBatcher>()
  readonly #core: ClientCore
  readonly #waiting = new Set<PendingRenewal>()

  private constructor(core: ClientCore) {
    this.#core = core
  }

  static of(core: ClientCore): RenewalBatcher {
    if (!this.#ofClient.has(core)) this.#ofClient.set(core, new RenewalBatcher(core))
    return this.#ofClient.get(core)!
  }

  /** Renews a lease at the planned time. Sends nothing and resolves with undefined if it is no longer valid by then. */
  whenDue(supervisor: Supervisor, plan: RenewalPlan): Promise<Renewal | undefined> {
    return this.#run(supervisor, plan, (pending) => {
      const { clock } = supervisor.context
      const delayMs = Math.max(0, plan.sendAtMs - clock.now())
      const timer = clock.after(delayMs, () => this.#onDue(pending), { renews: plan.lease })
      this.#waiting.add(pending)
      pending.withdraw = () => {
        this.#waiting.delete(pending)
        timer.cancel()
      }
    })
  }

  /** Renews a lease immediately. It uses the leader, unless a whole fleet might do the same. */
  async now(supervisor: Supervisor, lease: string, validUntilMs: number): Promise<Renewal> {
    const plan = { lease, sendAtMs: 0, delayMs: 0, validUntilMs }
    return (await this.#run(supervisor, plan, (pending) => void this.#send([pending], 0)))!
  }

  async #run(
    supervisor: Supervisor,
    plan: RenewalPlan,
    start: (pending: PendingRenewal) => void,
  ): Promise<Renewal | undefined> {
    const { signal, context } = supervisor
    if (signal.aborted) throw supervisor.cancellation()
    const pending: PendingRenewal = {
      ...plan,
      outcome: Promise.withResolvers(),
      isCancelled: false,
      withdraw: () => {},
    }
    const unlisten = context.abortListeners.add(signal, () => {
      pending.isCancelled = true
      pending.withdraw()
      pending.outcome.reject(supervisor.cancellation())
    })
    start(pending)
    return pending.outcome.promise.finally(unlisten)
  }

  #onDue(first: PendingRenewal): void {
    const nowMs = this.#core.context.clock.now()
    first.withdraw()
    if (nowMs >= first.validUntilMs) return first.outcome.resolve(undefined)
    const { delayMs } = first
    const batch = [first]
    for (const other of this.#waiting) {
      const isDue = other.sendAtMs < nowMs + delayMs && nowMs < other.validUntilMs
      if (!isDue || other.delayMs !== delayMs || batch.length === WIRE_LIMITS.batchCommandsMax) continue
      other.withdraw()
      batch.push(other)
    }
    // The application may have blocked the event loop.
    const hasTime = batch.every(({ validUntilMs }) => validUntilMs - nowMs >= LEFT_PER_DELAY_MIN * delayMs)
    void this.#send(batch, hasTime ? delayMs : 0, delayMs > 0)
  }

  /** Settles each renewal of the batch. Keep-alives are idempotent, so they need no session. */
  async #send(batch: readonly PendingRenewal[], delayMs: number, isOnTime = false): Promise<void> {
    const core = this.#core
    const sentAtMs = core.context.clock.now()
    const leftMs = Math.min(...batch.map(({ validUntilMs }) => validUntilMs)) - sentAtMs
    const sent: (readonly PendingRenewal[])[] = []
    const request = batchRequest({
      name: 'keepAlive',
      kind: 'repeatable',
      isApart: true,
      body: (attempt) => {
        const renewals = (sent[attempt] = batch.filter(({ isCancelled }) => !isCancelled))
        return encodeBatchRequest(renewals.map(({ lease }) => ({ op: 'lease-keep-alive', lease })))
      },
      parse: (response, attempt) => this.#settle(sent[attempt]!, response, { sentAtMs, attempts: sent.length }),
    })
    const headers = { ...request.headers, [RENEWAL_DELAY_HEADER.toLowerCase()]: String(delayMs) }
    const timeout = leftMs > 0 ? Math.min(WIRE_LIMITS.timeoutMsMax, Math.ceil(leftMs)) : undefined
    const usesHome = core.context.timing.renewsAtHome(isOnTime, leftMs)
    const settings = { timeout, signal: undefined, usesHome, isDetached: true }
    const call = new Call(core.context, { ...request, headers }, settings)
    let remaining = batch.length
    for (const pending of batch) pending.withdraw = () => void (--remaining === 0 && call.close())
    try {
      await core.track(call)
    } catch (error) {
      for (const { outcome } of batch) outcome.reject(error)
    }
  }

  #settle(
    renewals: readonly PendingRenewal[],
    response: TransportResponse,
    { sentAtMs, attempts }: { readonly sentAtMs: number; readonly attempts: number },
  ): void {
    const results = parseCommandOutcomes(response, renewals.length).map((item): CommandResult => {
      if (item.kind === 'error') throw new ResponseError(failureOfItem(item))
      return item.result
    })
    const keys = header(response, KEYS_HEADER)
    for (const [at, { outcome }] of renewals.entries()) {
      try {
        this.#core.answer('keepAlive', { result: results[at]!, attempts })
        outcome.resolve({ sentAtMs, hasKeys: keys?.length === renewals.length ? keys[at] === '1' : undefined })
      } catch (error) {
        outcome.reject(error)
      }
    }
  }
}
