// Prefetches one item, so that the I/O for the next item overlaps with processing the current one.

/** Yields the results in item order. An error is thrown at the position of its item. */
export async function* prefetchMap<T, R>(items: AsyncIterable<T>, work: (item: T) => Promise<R>): AsyncGenerator<R> {
  let current: Promise<R> | undefined
  for await (const item of items) {
    const next = work(item)
    // Nothing awaits this promise if the consumer stops or an earlier item fails.
    next.catch(() => {})
    if (current !== undefined) yield await current
    current = next
  }
  if (current !== undefined) yield await current
}
