// Chooses the trials for one store: a binary search for the largest fleet that holds through a rolling restart, and
// then increasing pauses for the smallest fleet that did not. It assumes that a larger fleet never does better.

export interface SearchStep {
  readonly clients: number
  readonly pauseSeconds: number
}

export class FleetSearch {
  readonly #sizes: readonly number[]
  readonly #pauses: readonly number[]
  readonly #trials: (SearchStep & { readonly hasHeld: boolean })[] = []

  constructor(sizes: readonly number[], pausesSeconds: readonly number[]) {
    this.#sizes = sizes.toSorted((a, b) => a - b)
    this.#pauses = pausesSeconds.toSorted((a, b) => a - b)
  }

  get largestHeld(): number | undefined {
    return this.#trials.findLast(({ hasHeld, pauseSeconds }) => hasHeld && pauseSeconds === 0)?.clients
  }

  get smallestFailed(): number | undefined {
    return this.#trials.findLast(({ hasHeld }) => !hasHeld)?.clients
  }

  /** The trial of `smallestFailed` with the longest pause so far. */
  get paused(): { readonly pauseSeconds: number; readonly hasHeld: boolean } | undefined {
    return this.#trials.findLast(({ pauseSeconds }) => pauseSeconds > 0)
  }

  /** Returns undefined when the search is complete. */
  next(): SearchStep | undefined {
    const { largestHeld = 0, smallestFailed = Infinity, paused } = this
    const open = this.#sizes.filter((size) => size > largestHeld && size < smallestFailed)
    if (open.length > 0) return { clients: open[Math.floor(open.length / 2)]!, pauseSeconds: 0 }
    if (smallestFailed === Infinity || paused?.hasHeld === true) return undefined
    const pauseSeconds = this.#pauses.find((seconds) => seconds > (paused?.pauseSeconds ?? 0))
    return pauseSeconds === undefined ? undefined : { clients: smallestFailed, pauseSeconds }
  }

  record(step: SearchStep, hasHeld: boolean): void {
    this.#trials.push({ ...step, hasHeld })
  }
}
