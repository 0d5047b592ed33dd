// Works one item ahead of its reader, so that what threads or disks do for the next item takes place while the reader uses this one.

/** The results in the order of the items. A failure arrives in its place. */
export async function* prefetchMap<T, R>(items: AsyncIterable<T>, work: (item: T) => Promise<R>): AsyncGenerator<R> {
  let current: Promise<R> | undefined
  for await (const item of items) {
    const next = work(item)
    // Nobody waits for it when the reader leaves or an earlier item fails.
    next.catch(() => {})
    if (current !== undefined) yield await current
    current = next
  }
  if (current !== undefined) yield await current
}
