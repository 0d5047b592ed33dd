// The progress of purges on the members of the cluster.

/**
 * `erased`: no file of the member has a purged value. `erasing`: it is working on that, or has not applied the purge
 * yet. `failing`: its last attempt failed, and it retries. `unreachable`: it does not respond, so nothing is known.
 */
export const PURGE_STATES = ['erased', 'erasing', 'failing', 'unreachable'] as const

export interface MemberPurgeStatus {
  readonly name: string
  readonly state: (typeof PURGE_STATES)[number]
  /** With `failing`: the reason. */
  readonly error?: string
}

export interface PurgeStatus {
  /** Every member has erased the values of all purges so far. */
  readonly complete: boolean
  readonly members: readonly MemberPurgeStatus[]
}

/** Whether waiting can change the status without help from an operator. */
export const isErasing = ({ members }: PurgeStatus): boolean => members.some(({ state }) => state === 'erasing')
