// Emits the `connect`, `disconnect` and `leader` events. The client learns about connectivity and leadership only from
// responses, so while there are listeners, it polls a node whenever it is otherwise idle.
import { microtask } from '../../lib/microtask.ts'
import { Call } from '../connection/call.ts'
import type { CallHost } from '../connection/call-host.ts'
import { versionRequest } from '../connection/requests.ts'
import { inBackground } from '../connection/transport.ts'
import { argumentError, ClientError } from '../errors/client-error.ts'
import { checkFunction, checkText } from '../options/option-checks.ts'
import { warn } from '../errors/warning.ts'

/** The events of a client, with the argument that their listeners receive. */
export interface ClientEvents {
  /** A node responded for the first time, or for the first time after `disconnect`. */
  readonly connect: { readonly endpoint: string }
  /** Every endpoint has failed since the last response. `endpoint` and `reason` describe the last failure. */
  readonly disconnect: { readonly endpoint: string; readonly reason: string }
  /**
   * The leader changed. `name` is undefined if there is no leader now. `previous` is undefined if no leader was known
   * before.
   */
  readonly leader: { readonly name: string | undefined; readonly previous: string | undefined; readonly term: number }
}

export type ClientListener<E extends keyof ClientEvents> = (event: ClientEvents[E]) => unknown

const EVENTS: readonly string[] = ['connect', 'disconnect', 'leader'] satisfies (keyof ClientEvents)[]

const POLL_MS = 1_000

interface Subscription {
  readonly event: keyof ClientEvents
  readonly listener: (event: never) => unknown
  readonly isOnce: boolean
}

export class ConnectionEvents {
  readonly #host: CallHost
  #subscriptions: readonly Subscription[] = []
  /** The state that was last reported to the listeners. */
  #reported: { readonly isConnected: boolean | undefined; readonly leaderName: string | undefined }
  /** Set from the moment that a poll is scheduled until it has finished. */
  #poll: { cancel(): void } | undefined
  #isClosed = false

  constructor(host: CallHost) {
    const { endpoints } = host.context
    this.#host = host
    this.#reported = { isConnected: endpoints.connection?.isConnected, leaderName: endpoints.leaderName }
    // Reporting is deferred, so that listeners never run in the middle of an attempt.
    endpoints.onStateChange = () => microtask(() => this.#report())
  }

  add<E extends keyof ClientEvents>(event: E, listener: ClientListener<E>, isOnce: boolean): void {
    checkText(event, 'the name of an event')
    if (!EVENTS.includes(event))
      throw argumentError('BAD_PARAMETER', `unknown event ${event}; valid events are ${EVENTS.join(', ')}`)
    checkFunction(listener, 'the listener')
    if (this.#isClosed) return
    this.#subscriptions = [...this.#subscriptions, { event, listener, isOnce }]
    if (this.#poll === undefined) this.#schedulePoll(0)
  }

  remove<E extends keyof ClientEvents>(event: E, listener: ClientListener<E>): void {
    const last = this.#subscriptions.findLast((one) => one.event === event && one.listener === listener)
    this.#subscriptions = this.#subscriptions.filter((one) => one !== last)
  }

  close(): void {
    this.#isClosed = true
    this.#subscriptions = []
    this.#poll?.cancel()
  }

  #report(): void {
    const { connection, leaderName, term } = this.#host.context.endpoints
    const before = this.#reported
    this.#reported = { isConnected: connection?.isConnected, leaderName }
    if (connection !== undefined && connection.isConnected !== before.isConnected) {
      const { endpoint } = connection
      if (connection.isConnected) this.#emit('connect', { endpoint })
      else this.#emit('disconnect', { endpoint, reason: connection.reason })
    }
    if (leaderName !== before.leaderName) this.#emit('leader', { name: leaderName, previous: before.leaderName, term })
  }

  #emit<E extends keyof ClientEvents>(event: E, argument: ClientEvents[E]): void {
    const due = this.#subscriptions.filter((one) => one.event === event)
    this.#subscriptions = this.#subscriptions.filter((one) => one.event !== event || !one.isOnce)
    for (const { listener } of due) {
      const call = async (): Promise<unknown> => await (listener as ClientListener<E>)(argument)
      call().catch((error: unknown) => warn(`a listener for the client's ${event} event failed`, error))
    }
  }

  #schedulePoll(delayMs: number): void {
    const { clock, endpoints } = this.#host.context
    const { responses } = endpoints
    const dueAtMs = clock.now() + delayMs
    // A simulated clock may run the timer late. The responses since it was set are then too old to replace a poll.
    const isIdle = (): boolean => endpoints.responses === responses || clock.now() - dueAtMs > POLL_MS
    const routine = delayMs > 0 ? 'liveness-check' : undefined
    this.#poll = inBackground(clock).after(delayMs, () => void this.#pollIf(isIdle()), routine)
  }

  async #pollIf(isIdle: boolean): Promise<void> {
    const { context } = this.#host
    if (this.#subscriptions.length > 0 && isIdle) {
      const call = new Call(context, versionRequest(), { timeout: undefined, signal: undefined, isDetached: true })
      await this.#host.track(call).catch((error: unknown) => {
        // A ClientError is expected during an outage, and the `disconnect` event reports it.
        if (!(error instanceof ClientError)) warn('polling the cluster failed', error)
      })
    }
    this.#poll = undefined
    if (this.#subscriptions.length > 0) this.#schedulePoll(POLL_MS)
  }
}
