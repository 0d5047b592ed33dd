// The documents that report the progress of purges on each member.
import { count, flag, list, Mismatch, object, oneOf, optional, orNull, parseShape, text, type Infer } from './shape.ts'

export interface MemberPurgeStatus extends Infer<typeof memberStatus> {}
const memberStatus = object({
  /** The name of the member. */
  name: text,
  /**
   * - `erased`: no file on the member contains a purged value.
   * - `erasing`: the member is rewriting its files, or has not applied the purge yet.
   * - `failing`: the last attempt failed and will be retried.
   * - `unreachable`: the member did not respond, so its progress is unknown.
   */
  state: oneOf('erased', 'erasing', 'failing', 'unreachable'),
  /** The reason, when the state is `failing`. */
  error: optional(text),
})

/** A copy of a store that a machine set aside after a move or a restore. A purge does not erase it. */
export interface PreviousCopy extends Infer<typeof previousCopy> {}
const previousCopy = object({
  /** The name of the store, or null if the copy is too damaged to identify. */
  store: orNull(text),
  /** The name of the machine that has the copy. */
  machine: text,
  /** The directory on that machine. */
  path: text,
})

export interface PurgeStatus extends Infer<typeof PurgeStatusAnswer> {}
export const PurgeStatusAnswer = object({
  /** True when every member has erased the values of all purges so far. */
  complete: flag,
  /** The progress of each member. */
  members: list<MemberPurgeStatus>(memberStatus),
  /**
   * Old copies of a store that a purge does not erase, or absent if there are none. Each machine that responded lists
   * up to 100. `main` reports the copies of all stores, and any other store only its own. They do not affect
   * `complete`.
   */
  previousCopies: optional(list<PreviousCopy>(previousCopy)),
  /**
   * The machines that may have a previous copy, or absent if there are none. They did not respond, or have data of the
   * store that they have not set aside yet. They do not affect `complete`, and `main` never reports any.
   */
  uncheckedMachines: optional(list(text)),
})

/** The outcome of a search for previous copies on all machines. */
export type CopySearch = Required<Pick<PurgeStatus, 'previousCopies' | 'uncheckedMachines'>>

export interface PurgeResult extends Infer<typeof PurgeAnswer> {}
export const PurgeAnswer = object({
  /** The store revision, which a purge does not change. */
  revision: count,
  /**
   * The revision at which the key's current value was written. A purge keeps that value. Null if the key does not
   * exist.
   */
  currentRevision: orNull(count),
  ...PurgeStatusAnswer.properties,
})

export const isPreviousCopy = (copy: unknown): copy is PreviousCopy =>
  !(parseShape(previousCopy, copy) instanceof Mismatch)

/** Whether the status can still improve without operator intervention. */
export const isErasing = ({ members }: PurgeStatus): boolean => members.some(({ state }) => state === 'erasing')
