// The point to which an archive is restored, and the time of a change.
//
// A change has the time that the leader stamped on its log entry. Apply stores that stamp with the change, where reads
// and the history find it (`revisionAt` in node/reads/history.ts). The time at which a backup was written comes from
// another clock, and can be hours later. It never decides whether a stamped change is restored.
import { timesOf } from '../api/codec/command-codec.ts'
import type { Preamble } from '../backup/format/preamble.ts'
import { writtenAtOrBefore } from '../kv/history/revision-gaps.ts'
import type { StateStore } from '../node/ports.ts'
import type { LogEntry } from '../raft/index.ts'

/** Where to stop replaying. With neither a time nor a revision, the whole log is replayed. */
export interface RecoveryTarget {
  readonly atMs?: number | undefined
  readonly revision?: number | undefined
  /** If changes before the target are missing, restores those that precede them instead of failing. */
  readonly acceptsLoss?: boolean | undefined
  /** Fails if the backups show that some access was withdrawn after the restored point. */
  readonly checksAccess?: boolean
}

/** The point in time and revision that a restore reached. */
export interface RecoveryPoint {
  readonly revision: number
  /** Time of the last restored change. If that has no stamp, the time of the last entry or of the base backup. */
  readonly atMs: number
}

export interface EntryTime {
  readonly atMs: number
  readonly clusterTimeMs: number
  /** True for entries before cluster version 5, which have no stamp. */
  readonly isEstimated: boolean
}

/** Returns the time of an entry's changes, or undefined if it has no commands. */
export function timeOfEntry({ kind, data }: LogEntry, { takenAtMs, log }: Preamble): EntryTime | undefined {
  const times = kind === 'normal' ? timesOf(data) : undefined
  if (times === undefined) return undefined
  const { wallMs, clusterTimeMs } = times
  if (wallMs !== undefined) return { atMs: wallMs, clusterTimeMs, isEstimated: false }
  // This estimate is late by any time that the cluster spent without a leader before the segment was written.
  const ageMs = Math.max(0, (log?.clusterTimeMs ?? clusterTimeMs) - clusterTimeMs)
  return { atMs: takenAtMs - ageMs, clusterTimeMs, isEstimated: true }
}

/** Returns the time of the last change in a state, or undefined if that change has no stamp. */
export async function timeOfLastChange(store: StateStore): Promise<number | undefined> {
  const { advance, revision } = store.meta
  return (await store.recordFrom(writtenAtOrBefore(advance, revision)))?.origin?.atMs
}

export const timeText = (ms: number): string => new Date(ms).toISOString()
