// Converts the items of a listing to entries, and omits those that have expired (expiries.ts).
import { present } from '../../lib/assert.ts'
import type { Revision } from '../../kv/types.ts'
import type { ListedItem } from '../facade.ts'
import type { ListItem } from '../ports.ts'
import { findExpired, mayHaveOverdueKeys } from './expiries.ts'
import { toEntry } from './reads.ts'
import type { TimerPort } from './timers.ts'

export class ExpiryFilter {
  readonly #port: TimerPort | undefined
  /** The number of entries with a lease that precede the next page, and the most that it has ever been. */
  #position = 0
  #decided = 0
  /** The positions of the omitted entries, if a page that is read again must have the same entries. */
  readonly #omitted: Set<number> | undefined

  /** Without a port, it omits nothing, as for a read of the history. */
  constructor(port?: TimerPort, { isRepeatable = false } = {}) {
    this.#port = port
    this.#omitted = isRepeatable ? new Set() : undefined
  }

  /** For a current read that reports no TTLs. It looks up no timers if none was overdue at its revision. */
  static withoutTtls(port: TimerPort, revision: Revision, options?: { readonly isRepeatable: boolean }): ExpiryFilter {
    const isNeeded = revision < port.store.meta.revision || mayHaveOverdueKeys(port)
    return new ExpiryFilter(isNeeded ? port : undefined, options)
  }

  /** Returns a function that rewinds to the current position. */
  mark(): () => void {
    const position = this.#position
    return () => void (this.#position = position)
  }

  async apply(items: readonly ListItem[]): Promise<ListedItem[]> {
    const listed = items.map(toListed)
    if (this.#port === undefined) return listed
    const entries = listed.filter((item) => item.kind === 'entry').map(({ entry }) => entry)
    const expired = await findExpired(this.#port, entries)
    return listed.filter(
      (item) => item.kind !== 'entry' || item.entry.lease === '' || !this.#omits(expired.has(item.entry)),
    )
  }

  #omits(isExpired: boolean): boolean {
    if (this.#omitted === undefined) return isExpired
    const position = this.#position++
    if (position < this.#decided) return this.#omitted.has(position)
    this.#decided++
    if (isExpired) this.#omitted.add(position)
    return isExpired
  }
}

function toListed(item: ListItem): ListedItem {
  if (item.kind !== 'record') return item
  return { kind: 'entry', entry: present(toEntry(item.record), 'the entry that a listing found') }
}
