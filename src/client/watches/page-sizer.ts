// Chooses the page size of an initial listing. Large pages save round trips, but a node knows neither the speed of the
// link nor the limits of a gateway. After any trouble with a large page, the listing continues with ordinary ones.
import type { ClientRequest } from '../connection/requests.ts'
import { isOutage, type Supervisor } from '../connection/supervisor.ts'
import { pageLimitHeaders } from '../keys/listing.ts'

/** If a page takes longer to arrive, round trips are only a small part of the listing's time. */
const TRANSFER_MS_MAX = 2_000

type Run<T> = (request: ClientRequest<T>, signal: AbortSignal) => Promise<T>

export class PageSizer {
  readonly #supervisor: Supervisor
  #isLarge = true

  constructor(supervisor: Supervisor) {
    this.#supervisor = supervisor
  }

  /** `request` asks for an ordinary page. Only its first attempt is enlarged, so every retry or hedge is ordinary. */
  async read<T>(request: ClientRequest<T>, run: Run<T>): Promise<T> {
    const { signal, context } = this.#supervisor
    if (!this.#isLarge || signal.aborted) return run(request, signal)
    this.#isLarge = false
    const transferMsMax = Math.min(TRANSFER_MS_MAX, this.#supervisor.newDeadline().timeoutMs / 2)
    const controller = new AbortController()
    let firstDataAtMs: number | undefined
    const onReceived = (): void => {
      firstDataAtMs ??= context.clock.now()
      if (context.clock.now() - firstDataAtMs > transferMsMax) controller.abort()
    }
    const parse: ClientRequest<T>['parse'] = (response, attempt) => {
      const page = request.parse(response, attempt)
      this.#isLarge = attempt === 0
      return page
    }
    const firstAttempt = { headers: { ...request.headers, ...pageLimitHeaders(Infinity) }, onReceived }
    const unlisten = context.abortListeners.add(signal, () => controller.abort(signal.reason))
    try {
      return await run({ ...request, parse, firstAttempt }, controller.signal).finally(unlisten)
    } catch (error) {
      const wasTooLarge = firstDataAtMs !== undefined && (controller.signal.aborted || isOutage(error))
      if (!wasTooLarge) throw error
      return run(request, signal)
    }
  }
}
