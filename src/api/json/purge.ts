// Types that report the progress of purges on each member.
import { isObject } from '../../lib/objects.ts'

/**
 * - `erased`: no file on the member contains a purged value.
 * - `erasing`: the member is rewriting its files, or has not applied the purge yet.
 * - `failing`: the last attempt failed and will be retried.
 * - `unreachable`: the member did not respond, so its progress is unknown.
 */
export const PURGE_STATES = ['erased', 'erasing', 'failing', 'unreachable'] as const

export interface MemberPurgeStatus {
  readonly name: string
  readonly state: (typeof PURGE_STATES)[number]
  /** The reason, when the state is `failing`. */
  readonly error?: string
}

/** A copy of a store that a machine set aside after a move or a restore. A purge does not erase it. */
export interface PreviousCopy {
  /** Null if the copy is too damaged to tell. */
  readonly store: string | null
  readonly machine: string
  /** The directory on that machine. */
  readonly path: string
}

export interface PurgeStatus {
  /** True when every member has erased the values of all purges so far. */
  readonly complete: boolean
  readonly members: readonly MemberPurgeStatus[]
  /**
   * The copies on the machines of the members that responded, or absent if there are none. A store reports its own
   * copies, and `main` those of all stores. They do not affect `complete`.
   */
  readonly previousCopies?: readonly PreviousCopy[]
}

export const isPreviousCopy = (copy: unknown): copy is PreviousCopy =>
  isObject(copy) &&
  (copy['store'] === null || typeof copy['store'] === 'string') &&
  typeof copy['machine'] === 'string' &&
  typeof copy['path'] === 'string'

/** Whether the status can still improve without operator intervention. */
export const isErasing = ({ members }: PurgeStatus): boolean => members.some(({ state }) => state === 'erasing')
