// Types that report the progress of purges on each member.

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

export interface PurgeStatus {
  /** True when every member has erased the values of all purges so far. */
  readonly complete: boolean
  readonly members: readonly MemberPurgeStatus[]
}

/** Whether the status can still improve without operator intervention. */
export const isErasing = ({ members }: PurgeStatus): boolean => members.some(({ state }) => state === 'erasing')
