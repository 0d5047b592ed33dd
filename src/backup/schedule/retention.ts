// Removes backups that are no longer needed for a restore. It never uses a wall clock, because a wrong clock would
// delete good backups.
import type { Logger } from '../../node/ports.ts'
import { isComplete, type Archive, type ListedBaseBackup } from './archive.ts'

const KEPT_MIN = 2
/** An incomplete base backup that has not grown for this long was interrupted. */
const STALLED_MS = 3_600_000

/**
 * Keeps every point in the last `keepMs` restorable, and always keeps the last two complete base backups with the log
 * after them. Ages are measured in cluster time, which advances while the cluster has a leader.
 */
export async function removeOutdated(archive: Archive, cluster: string, keepMs: number, logger: Logger): Promise<void> {
  const bases = await archive.listBases(cluster)
  const complete = bases.filter(isComplete)
  const times = latestTimes(
    complete,
    new Map((await archive.bases(cluster)).map(({ name, preamble }) => [name, preamble.clusterTimeMs])),
  )
  const nowMs = times.at(-1) ?? Infinity
  if (nowMs === Infinity) return
  // Restoring to the start of the retention window requires the last base backup before that time.
  const needed = times.findLastIndex((timeMs) => timeMs <= nowMs - keepMs)
  const outdated = complete.slice(0, Math.max(0, Math.min(needed, complete.length - KEPT_MIN)))
  const oldest = complete[outdated.length]
  if (outdated.length === 0 || oldest === undefined) return
  await removeAll(archive, namesThrough(oldest.index), logger)

  async function* namesThrough(index: number): AsyncGenerator<string> {
    yield* outdated.flatMap(namesOf)
    for await (const { name, last } of archive.eachLog(cluster)) {
      if (last > index) return
      yield name
    }
  }
}

/**
 * Returns an upper bound for the cluster time of each base backup. Older releases did not record that time, and
 * restarting all nodes can set it back. However, a base backup is always older than the next one.
 */
function latestTimes(bases: readonly ListedBaseBackup[], recorded: ReadonlyMap<string, number | undefined>): number[] {
  let latest = Infinity
  return bases
    .toReversed()
    .map(({ name }) => (latest = Math.min(latest, recorded.get(name) ?? Infinity)))
    .toReversed()
}

/** Tracks incomplete base backups to find those that have stopped growing because their writer is gone. */
export class IncompleteBaseTracker {
  readonly #seen = new Map<string, { readonly parts: number; readonly sinceMs: number }>()

  /** @param nowMs Monotonic time. */
  async removeStalled(archive: Archive, cluster: string, nowMs: number, logger: Logger): Promise<void> {
    const bases = (await archive.listBases(cluster)).filter((base) => !isComplete(base))
    const stalled = bases.filter(({ name, parts }) => {
      const seen = this.#seen.get(name)
      if (seen?.parts !== parts.length) this.#seen.set(name, { parts: parts.length, sinceMs: nowMs })
      return seen?.parts === parts.length && nowMs - seen.sinceMs >= STALLED_MS
    })
    for (const name of this.#seen.keys()) if (bases.every((base) => base.name !== name)) this.#seen.delete(name)
    await removeAll(archive, stalled.flatMap(namesOf), logger)
  }
}

async function removeAll(
  archive: Archive,
  names: Iterable<string> | AsyncIterable<string>,
  logger: Logger,
): Promise<void> {
  for await (const name of names) {
    if (await archive.remove(name)) continue
    logger.info(
      { name },
      `${archive.backend.name} does not allow this node to delete old backups; use a lifecycle rule to remove them`,
    )
    return
  }
}

/** Lists `done` first, so that an interrupted removal leaves an incomplete backup rather than a damaged one. */
const namesOf = ({ name, parts }: ListedBaseBackup): string[] =>
  [...parts].sort((a) => (a === 'done' ? -1 : 1)).map((part) => `${name}/${part}`)
