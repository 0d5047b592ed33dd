// Chooses how many entries each page of an initial listing asks for. A node bounds a page by bytes and by its own time,
// but it does not know the speed of the link.
import { WIRE_LIMITS } from '../../api/limits.ts'
import { isOutage, type Supervisor } from '../connection/supervisor.ts'
import { hasTimeFor } from '../connection/timing.ts'
import type { Page } from '../keys/pages.ts'

const SMALL: number = WIRE_LIMITS.pageEntriesMax

export class PageSizer {
  readonly #supervisor: Supervisor
  #limit: number | undefined

  constructor(supervisor: Supervisor) {
    this.#supervisor = supervisor
  }

  async read<T extends { readonly page: Page }>(readPage: (limit: number) => Promise<T>): Promise<T> {
    const { clock } = this.#supervisor.context
    const startMs = clock.now()
    const { isExact, timeoutMs, limitMs } = this.#supervisor.newDeadline()
    // Only the default timeout is extended while data arrives.
    const limit = this.#limit ?? (isExact ? SMALL : Infinity)
    try {
      const result = await readPage(limit)
      // At this page's pace, the next one takes a quarter of the timeout.
      const entriesPerMs = result.page.entries.length / Math.max(1, clock.now() - startMs)
      this.#limit = Math.max(SMALL, Math.floor((entriesPerMs * timeoutMs) / 4))
      return result
    } catch (error) {
      this.#limit = SMALL
      const wasStillArriving = !isExact && isOutage(error) && !hasTimeFor(0, limitMs - clock.now())
      if (limit > SMALL && wasStillArriving) return this.read(readPage)
      throw error
    }
  }
}
