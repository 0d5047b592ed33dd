// Binary search.

/**
 * Returns the first integer in [low, high) that satisfies `holds`, or `high` if none does. All greater
 * ones must satisfy it too.
 */
export function firstBetween(low: number, high: number, holds: (index: number) => boolean): number {
  while (low < high) {
    const middle = low + ((high - low) >>> 1)
    if (holds(middle)) high = middle
    else low = middle + 1
  }
  return low
}

/** Returns the index of the first item that satisfies `holds`, or the length. All later items must satisfy it too. */
export const firstIndex = <T>(items: ArrayLike<T>, holds: (item: T) => boolean): number =>
  firstBetween(0, items.length, (index) => holds(items[index]!))
