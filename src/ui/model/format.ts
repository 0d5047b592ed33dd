// Formats numbers, durations and cluster states for display.
import prettyBytes from 'pretty-bytes'
import prettyMs from 'pretty-ms'
import type { BackupStatus, MemberStatus } from '../../api/json/status.ts'

const grouped = new Intl.NumberFormat('en-US')

export const count = (value: number): string => grouped.format(value)

export const plural = (value: number, word: string): string => `${count(value)} ${word}${value === 1 ? '' : 's'}`

/** A shorter form of `size`, for table columns. */
export const shortSize = (bytes: number): string => prettyBytes(bytes, { binary: true })

export const size = (bytes: number): string => (bytes < 1_024 ? plural(bytes, 'byte') : shortSize(bytes))

/** Formats a duration with its largest units, such as `2h 5m`. */
export const duration = (ms: number, unitCount = 2): string =>
  prettyMs(ms, { unitCount, secondsDecimalDigits: 0, hideYear: true })

/** Formats an age with its largest unit only, for table columns. */
export const age = (ms: number): string => (ms < 60_000 ? 'now' : duration(ms, 1))

export type HealthLevel = 'good' | 'warning' | 'bad'

interface Summary {
  readonly health: HealthLevel
  readonly text: string
}

/**
 * Formats a pending membership change as a sentence. The trailing CLI command is removed, because the UI shows a button
 * instead. The status of released nodes has both in one text.
 */
export function changeText(change: string): string {
  const text = change.replace(/\. [^.]*quorate member cancel.*$/, '')
  return `${text.slice(0, 1).toUpperCase()}${text.slice(1)}.`
}

/** Returns an owner name without the 16 random hexadecimal digits that the TypeScript client appends. */
export const holderOf = (owner: string): string => owner.replace(/\/[0-9a-f]{16}$/, '')

/** Returns the role that labels a member's card. */
export function roleOf({ kind, role, standby, reachable }: MemberStatus): 'Leader' | 'Voter' | 'Standby' | 'Learner' {
  if (role === 'leader' && reachable !== false) return 'Leader'
  if (kind === 'voter') return 'Voter'
  return standby === true ? 'Standby' : 'Learner'
}

/** A node knows the release of a member only while they are connected. */
export const isDisconnected = ({ version }: Pick<MemberStatus, 'version'>): boolean => version === null

/** Describes a member's replication state, or what it is waiting for. */
export function stateOf(
  { kind, role, reachable, stalled, behind, snapshotBytes, lowSpace, standby, waitsFor, version }: MemberStatus,
  hasLeader: boolean,
): Summary {
  if (reachable === false) return { health: 'bad', text: 'Unreachable' }
  if (stalled === true) return { health: 'bad', text: 'Responds, but stores no entries' }
  if (lowSpace === true) return { health: 'warning', text: 'Low on disk space' }
  if (!hasLeader && isDisconnected({ version })) return { health: 'bad', text: 'Unreachable from this node' }
  if (!hasLeader) return { health: 'warning', text: 'Waiting for a leader' }
  if (role === 'leader') return { health: 'good', text: 'Leads the cluster' }
  if (kind === 'learner' && waitsFor !== null) return { health: standby === true ? 'good' : 'warning', text: waitsFor }
  if (reachable === null) return { health: 'warning', text: 'Status unknown' }
  if (behind === true)
    return { health: 'warning', text: snapshotBytes === undefined ? 'Behind the leader' : 'Receiving a snapshot' }
  return { health: 'good', text: 'Follows the leader' }
}

export function backupText({ logAgeMs, gapAgeMs, conflict }: BackupStatus): string {
  if (conflict !== undefined)
    return 'Scheduled backups have stopped, because their destination may hold the data of another copy of this cluster. Set a new --backup-to.'
  const coverage =
    logAgeMs === null
      ? 'Scheduled backups are not confirmed to include the latest writes yet.'
      : `Scheduled backups include all writes up to ${duration(logAgeMs)} ago.`
  return gapAgeMs === undefined
    ? coverage
    : `${coverage} A part of them was found missing or damaged ${duration(gapAgeMs)} ago.`
}
