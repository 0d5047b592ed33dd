// Binary search in a sorted list.

/**
 * Returns the index of the first item that satisfies `holds`, or the length if none does. All later items must satisfy
 * it too.
 */
export function firstIndex<T>(items: ArrayLike<T>, holds: (item: T) => boolean): number {
  let low = 0
  for (let high = items.length; low < high;) {
    const middle = (low + high) >>> 1
    if (holds(items[middle]!)) high = middle
    else low = middle + 1
  }
  return low
}
