// Prefetches items, so that the I/O for the next ones overlaps with processing the current one.

/** Yields the results in item order, and works on `ahead` further items. An error is thrown at its item's position. */
export async function* prefetchMap<T, R>(
  items: Iterable<T> | AsyncIterable<T>,
  work: (item: T) => Promise<R>,
  ahead = 1,
): AsyncGenerator<R> {
  const started: Promise<R>[] = []
  for await (const item of items) {
    const next = work(item)
    // Nothing awaits this promise if the consumer stops or an earlier item fails.
    next.catch(() => {})
    if (started.push(next) > ahead) yield await started.shift()!
  }
  for (const result of started) yield await result
}
