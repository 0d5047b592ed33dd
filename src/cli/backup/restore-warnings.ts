// Warnings for a restore from scheduled backups. The backups may end before the requested point, contain a gap, or have
// been written with a wrong clock.
import type { Archive } from '../../backup/schedule/archive.ts'
import type { Preamble } from '../../backup/format/preamble.ts'
import type { RecoveryTarget, RestorePlan } from '../../server/restore/from-archive.ts'

export const timeText = (ms: number): string => new Date(ms).toISOString()

export async function restoreWarnings(
  archive: Archive,
  { cluster, base, logs }: RestorePlan,
  goal: RecoveryTarget,
): Promise<string[]> {
  const { atMs = Infinity, revision = Infinity } = goal
  const log = logs.at(-1)
  const last = log === undefined ? base.preamble : await archive.logPreamble(log)
  const warnings =
    atMs === Infinity ? [] : clockWarnings((await archive.bases(cluster)).map(({ preamble }) => preamble))
  if (last.takenAtMs >= atMs || (last.digest !== '' && last.revision >= revision)) return warnings
  const end = `the backups end at ${timeText(last.takenAtMs)}, at revision ${last.revision}`
  if (atMs !== Infinity)
    warnings.push(
      `${end}, which is before --at. Any later writes are missing. If this is unexpected, check the clocks with "quorate doctor"`,
    )
  if (revision !== Infinity) warnings.push(`${end}, which is before --revision`)
  const gap = await gapWarning(archive, cluster, last.index)
  return gap === undefined ? warnings : [...warnings, gap]
}

const CLOCK_SKEW_MS_MAX = 60_000

/**
 * Detects a wrong clock. Cluster time never runs faster than real time, so between two backups the wall clock must
 * advance at least as much as cluster time.
 */
function clockWarnings(preambles: readonly Preamble[]): string[] {
  let before: { readonly takenAtMs: number; readonly clusterTimeMs: number } | undefined
  for (const { takenAtMs, clusterTimeMs } of preambles) {
    if (clusterTimeMs === undefined) continue
    const lostMs = before === undefined ? 0 : clusterTimeMs - before.clusterTimeMs - (takenAtMs - before.takenAtMs)
    if (before !== undefined && lostMs > CLOCK_SKEW_MS_MAX)
      return [
        `a clock was wrong while the backups were written: it went back between ${timeText(before.takenAtMs)} and ${timeText(takenAtMs)} by ` +
          `${Math.round(lostMs / 60_000)} min or more, so --at may select a different point in time. Check the restored data, or use --revision`,
      ]
    before = { takenAtMs, clusterTimeMs }
  }
  return []
}

/** Warns about log segments that are unreachable because of a gap after `index`, the end of the contiguous chain. */
export async function gapWarning(archive: Archive, cluster: string, index: number): Promise<string | undefined> {
  const later = await archive.logs(cluster, index)
  const end = later.at(-1)
  if (end === undefined) return undefined
  const first = Math.min(...later.map((log) => log.first))
  // A running cluster may have extended the chain since the caller listed it.
  if (first <= index + 1) return undefined
  const { takenAtMs, revision } = await archive.logPreamble(end)
  return (
    `later log segments, up to ${timeText(takenAtMs)} and revision ${revision}, cannot be restored: ` +
    `entries ${index + 1} to ${first - 1} are missing`
  )
}
