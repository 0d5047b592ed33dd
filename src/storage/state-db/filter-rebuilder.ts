// Rebuilds the key filter in the background when it holds too many obsolete keys. The filter is cleared and filled in
// place, so it needs no further memory, and excludes nothing meanwhile.
//
// No key is lost, although writes continue. A key that has a pointer throughout the rebuild is found by the scan: the
// pointer index includes tombstones and changes that are not yet on disk. Any other key gets its pointer from a commit
// after the filter was cleared, and `Cache.set` adds it.
import { ALL_KEYS } from '../../api/ranges.ts'
import type { Clock } from '../../node/ports.ts'
import { BackgroundThrottle } from '../background-throttle.ts'
import type { KeyFilter } from './cache/key-filter.ts'
import { hashOfBytes } from './cache/offset-table.ts'
import type { ListCursor } from './pointers/pointer-list.ts'
import type { StateReader } from './reads/state-reader.ts'

const KEYS_PER_SLICE = 256
const PAUSE_FACTOR = 4
/** Pauses are skipped until the scan has visited this many keys per new change, so that it overtakes a queue. */
const VISITS_PER_CHANGE = 5

export interface FilterRebuilderOptions {
  readonly filter: KeyFilter
  readonly state: StateReader
  readonly clock: Clock
  /** Returns a counter of committed changes. Only differences are meaningful. */
  readonly changesMade: () => number
  readonly onFailure: (error: unknown) => void
}

export class FilterRebuilder {
  readonly #options: FilterRebuilderOptions
  readonly #throttle: BackgroundThrottle
  #running: Promise<void> | undefined

  constructor(options: FilterRebuilderOptions) {
    this.#options = options
    this.#throttle = new BackgroundThrottle(options.clock, PAUSE_FACTOR)
  }

  startIfDue(): void {
    const { filter, onFailure } = this.#options
    if (filter.needsRebuild && !this.#throttle.isStopped) this.#running = this.#rebuild().catch(onFailure)
  }

  /** Resolves when no further slice will run. An interrupted rebuild leaves a filter that excludes nothing. */
  async stop(): Promise<void> {
    this.#throttle.stop()
    await this.#running
  }

  async #rebuild(): Promise<void> {
    const { filter, state, clock, changesMade } = this.#options
    const add = ({ nameView, nameLength }: ListCursor): void => filter.add(hashOfBytes(nameView, 0, nameLength))
    const changesBefore = changesMade()
    filter.clear()
    const scan = state.scan(ALL_KEYS, false)
    for (let scanned = 0; !this.#throttle.isStopped;) {
      const beganMs = clock.now()
      const count = await scan.visit(KEYS_PER_SLICE, add)
      if (count === 0) return filter.complete(scanned)
      scanned += count
      const isBehind = scanned < (changesMade() - changesBefore) * VISITS_PER_CHANGE
      if (!isBehind) await this.#throttle.pauseAfter(clock.now() - beganMs)
    }
  }
}
