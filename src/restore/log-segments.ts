// Reads the log segments of an archive in order.
import { isBackupDamage } from '../backup/format/errors.ts'
import { chainFrom, type Archive, type LogSegment } from '../backup/schedule/archive.ts'
import type { LogSegmentName } from '../backup/schedule/names.ts'
import { prefetchMap } from '../lib/prefetch.ts'

export type NamedLogSegment = LogSegment & { readonly name: LogSegmentName }

/** Log segments to fetch beyond the current one. They are small, and a bucket may have high latency. */
export const READ_AHEAD = 7

export const readSegments = (archive: Archive, names: readonly LogSegmentName[]): AsyncGenerator<NamedLogSegment> =>
  prefetchMap(names, async (name) => ({ name, ...(await archive.readLog(name)) }), READ_AHEAD)

/**
 * Reads the segments that continue the state at `index`, up to the first gap. A damaged segment is reported and left
 * out. It causes a gap unless a second writer has archived the same entries.
 */
export async function* readChain(
  archive: Archive,
  index: number,
  names: readonly LogSegmentName[],
  onDamage: (error: Error, name: LogSegmentName) => void,
): AsyncGenerator<NamedLogSegment> {
  const chain = chainFrom(index, names)
  let count = 0
  try {
    for await (const segment of readSegments(archive, chain)) {
      count++
      yield segment
    }
  } catch (error) {
    if (!isBackupDamage(error)) throw error
    onDamage(error, chain[count]!)
    const others = names.filter((name) => name !== chain[count])
    yield* readChain(archive, chain[count - 1]?.last ?? index, others, onDamage)
  }
}
