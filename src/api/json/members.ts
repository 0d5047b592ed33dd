// Types of membership requests and their response.
import { count, object, type Infer } from './shape.ts'

/** With `replace`, the next new member named `by` replaces the lost member. */
export type MemberChange =
  | { readonly action: 'remove' | 'promote' | 'demote'; readonly names: readonly string[] }
  | { readonly action: 'replace'; readonly names: readonly [string]; readonly by: string }

/**
 * `distrust` makes the member discard its state and fetch a snapshot from the leader. `cancel` withdraws the voter
 * change that is in progress.
 */
export type MemberRequest =
  | MemberChange
  | { readonly action: 'distrust'; readonly names: readonly [string] }
  | { readonly action: 'cancel'; readonly names: readonly [] }

export interface MembersAnswer extends Infer<typeof MembersAnswer> {}
export const MembersAnswer = object({
  /** The number of voters after the request. */
  voters: count,
  /** The number of additional voters that can fail without losing quorum. */
  tolerance: count,
})
