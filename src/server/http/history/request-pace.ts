// Bounds the work of a diff or revert request in time. The request's `timeout` applies to each call to the node, so a
// client that keeps waiting gets its response even if all calls together take longer.
import type { HttpConnection, HttpRequest } from '../exchange.ts'

export class RequestPace {
  readonly #connection: HttpConnection
  readonly #timeoutMs: number
  readonly #elapsedMs: () => number

  constructor({ connection }: HttpRequest, timeoutMs: number, wallMs: () => number) {
    const startedAtMs = wallMs()
    this.#connection = connection
    this.#timeoutMs = timeoutMs
    this.#elapsedMs = () => wallMs() - startedAtMs
  }

  /** True if a paginated request must end its page. Half of the timeout is left for writing and responding. */
  readonly isPageDue = (): boolean => this.#elapsedMs() >= this.#timeoutMs / 2

  /** A client that has closed its socket looks like one that has half-closed it and still waits, until the timeout. */
  get isAbandoned(): boolean {
    const { destroyed, readableEnded } = this.#connection
    return destroyed || (readableEnded === true && this.#elapsedMs() >= this.#timeoutMs)
  }
}
