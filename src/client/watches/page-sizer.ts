// Chooses the page sizes of one initial listing. Large pages save round trips, but a node knows neither the speed of
// the link nor the limits of a gateway. The first page therefore has the ordinary size, and its pace sizes the next.
// That estimate can be wrong, so a large page that fails or is late is replaced by ordinary pages.
import { WIRE_LIMITS } from '../../api/limits.ts'
import { hasCode, type Supervisor } from '../connection/supervisor.ts'
import type { Page } from '../keys/pages.ts'

const ORDINARY: number = WIRE_LIMITS.pageEntriesMax

/** If `trial` is given, the read uses its signal, and aborts it instead of retrying. */
type ReadPage<T> = (limit: number, trial?: AbortController) => Promise<T>

export class PageSizer {
  readonly #supervisor: Supervisor
  /** A large page should take this long, and is given up after twice as long. */
  readonly #targetMs: number
  #limit = ORDINARY
  #mayGrow = true

  constructor(supervisor: Supervisor) {
    this.#supervisor = supervisor
    this.#targetMs = Math.min(supervisor.newDeadline().timeoutMs, WIRE_LIMITS.timeoutMsDefault) / 4
  }

  async read<T extends { readonly page: Page }>(readPage: ReadPage<T>): Promise<T> {
    const { signal, context } = this.#supervisor
    const startMs = context.clock.now()
    const isLarge = this.#mayGrow && this.#limit > ORDINARY && !signal.aborted
    const result = (isLarge ? await this.#tryLarge(readPage) : undefined) ?? (await readPage(ORDINARY))
    const entriesPerMs = result.page.entries.length / Math.max(1, context.clock.now() - startMs)
    this.#limit = Math.floor(entriesPerMs * this.#targetMs)
    return result
  }

  /** Resolves with undefined after a failure. The ordinary page then reports any error that is not due to the size. */
  async #tryLarge<T>(readPage: ReadPage<T>): Promise<T | undefined> {
    const { signal, context } = this.#supervisor
    const controller = new AbortController()
    const timer = context.clock.after(Math.ceil(2 * this.#targetMs), () => controller.abort())
    const unlisten = context.abortListeners.add(signal, () => controller.abort())
    try {
      return await readPage(this.#limit, controller)
    } catch (error) {
      // No page size helps here, and the replacement of the store is reported only once.
      if (hasCode(error, 'COMPACTED')) throw error
      this.#mayGrow = false
      return undefined
    } finally {
      timer.cancel()
      unlisten()
    }
  }
}
