// Records that a state was distrusted because it is corrupt or differs from the majority's. The node sets it aside and
// receives a snapshot. A second occurrence within a day suggests faulty memory or a faulty disk, so the node stops.
import type { Distrust } from '../../../node/ports.ts'
import { StateDirectoryError } from '../format/errors.ts'

const DAY_MS = 86_400_000

/** The directory in `groups/0` to which a distrusted state is moved, and the file in it that holds the reason. */
export const SET_ASIDE = { directory: 'state-distrusted', reasonFile: 'reason' } as const

export const LAST_RESORT =
  'If no member has a usable state, stop all nodes and run "quorate recover" with their data directories'

export interface DistrustRecord extends Distrust {
  /** The number of the state. If it is still current, the next start replaces it. */
  readonly state: number
  /** Unix time in milliseconds. */
  readonly atMs: number
  /** The previous occurrence. It is unknown if the pointer file was lost. */
  readonly earlier: { readonly atMs: number } | 'none' | 'unknown'
}

export const distrusted = (state: number, { kind, reason }: Distrust, earlier?: DistrustRecord): DistrustRecord => ({
  kind,
  reason,
  state,
  atMs: Date.now(),
  earlier: earlier === undefined ? 'none' : { atMs: earlier.atMs },
})

/** Returns true if the previous state was distrusted less than a day before this one. */
export const isRepeated = ({ atMs, earlier }: DistrustRecord): boolean =>
  typeof earlier === 'object' && atMs - earlier.atMs < DAY_MS

/**
 * Throws if two states were distrusted within a day of each other, and the second occurrence is less than a day old.
 */
export function checkNotRepeated(found: DistrustRecord): void {
  if (isRepeated(found) && Date.now() - found.atMs < DAY_MS) throw repeatedCorruptionError(found)
}

export const repeatedCorruptionError = ({ reason, atMs }: DistrustRecord): StateDirectoryError =>
  new StateDirectoryError(
    'DISTRUSTED',
    `the state of this member was corrupt twice within 24 hours, so its memory or disk is probably faulty. ` +
      `Latest error: ${reason}. Check the hardware. Then run "quorate member replace NAME" on any machine and start ` +
      'the replacement with an empty --data-dir, or restart this node unchanged after ' +
      `${new Date(atMs + DAY_MS).toISOString()}. ${LAST_RESORT}`,
  )
