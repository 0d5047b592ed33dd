// Detects that a clock was set back in the parts of an archive that a restore does not replay. The same time can then
// denote several states.
import { BackupError, isUnreadableObject } from '../backup/format/errors.ts'
import type { Preamble } from '../backup/format/preamble.ts'
import type { Archive } from '../backup/schedule/archive.ts'
import { timeOfEntry, timeText } from './recovery-target.ts'
import { CLOCK_CHECK_MS, type RestorePlan } from './restore-plan.ts'

const CLOCK_SKEW_MS_MAX = 60_000

export async function clockWarnings(archive: Archive, plan: RestorePlan, atMs: number): Promise<string[]> {
  const bases = (await archive.bases(plan.cluster)).map(({ preamble }) => preamble)
  const step = stepBetween(bases) ?? (await stepBeforeBase(archive, plan, atMs))
  if (step === undefined) return []
  return [
    `a clock was wrong while the backups were written: it went back ${step}, so --at may select a different point in time. ` +
      'Check the restored data, or use --revision',
  ]
}

/**
 * Cluster time never runs faster than real time, so between two backups the wall clock must advance at least as much as
 * cluster time.
 */
function stepBetween(bases: readonly Preamble[]): string | undefined {
  let before: { readonly takenAtMs: number; readonly clusterTimeMs: number } | undefined
  for (const { takenAtMs, clusterTimeMs } of bases) {
    if (clusterTimeMs === undefined) continue
    const lostMs = before === undefined ? 0 : clusterTimeMs - before.clusterTimeMs - (takenAtMs - before.takenAtMs)
    if (before !== undefined && lostMs > CLOCK_SKEW_MS_MAX)
      return `between ${timeText(before.takenAtMs)} and ${timeText(takenAtMs)} by ${Math.round(lostMs / 60_000)} min or more`
    before = { takenAtMs, clusterTimeMs }
  }
  return undefined
}

/** Looks for an entry that the base backup includes although its time is after the target. */
async function stepBeforeBase(
  archive: Archive,
  { cluster, base }: RestorePlan,
  atMs: number,
): Promise<string | undefined> {
  const { index, takenAtMs, clusterTimeMs } = base.preamble
  if (clusterTimeMs === undefined || atMs > takenAtMs + CLOCK_CHECK_MS) return undefined
  const sinceMs = clusterTimeMs + (atMs - takenAtMs) - CLOCK_CHECK_MS
  for (const name of (await archive.logs(cluster)).filter(({ first }) => first <= index).toReversed()) {
    const segment = await archive.readLog(name).catch(ignoreUnreadable)
    for (const entry of segment?.entries.toReversed() ?? []) {
      const time = entry.index <= index ? timeOfEntry(entry, segment!.preamble) : undefined
      if (time === undefined) continue
      if (time.isEstimated || time.clusterTimeMs < sinceMs) return undefined
      if (time.atMs > atMs) return `from ${timeText(time.atMs)}`
    }
  }
  return undefined
}

/** The restore does not need these segments, so they may be damaged, be in cold storage, or have another key. */
function ignoreUnreadable(error: unknown): undefined {
  if (error instanceof BackupError || isUnreadableObject(error)) return undefined
  throw error
}
