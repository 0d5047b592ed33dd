// Updates the retention marks while an entry is applied. The marks record what is still known about revisions below the
// compact revision. Before cluster version 5 no versions are retained, so compaction discards everything.
import type { KeyString } from '../../lib/bytes.ts'
import { DeletionIndex } from './deletion-index.ts'
import { tombstoneWeightOf } from './retained-versions.ts'
import type { KeyChange, KeyPointer, RetentionMarks, Revision } from '../types.ts'

/** The marks of a state that retains no versions. */
export const marksWithoutVersions = (compactRevision: Revision): RetentionMarks => ({
  forgottenBelow: compactRevision,
  deletionsFrom: compactRevision,
  lastDeletion: 0,
  weight: 0,
  weighedFrom: 0,
})

export class RetentionMarksBuilder {
  readonly #clusterVersion: number
  #marks: RetentionMarks
  #weight: number
  #lastDeletion: Revision
  /** Created on first use, because most entries delete nothing. */
  #deletions: DeletionIndex | undefined

  /** `clusterVersion` is the version before the entry. It selects the rules of the deletion index. */
  constructor(marks: RetentionMarks, clusterVersion: number) {
    this.#clusterVersion = clusterVersion
    this.#marks = marks
    this.#weight = marks.weight
    this.#lastDeletion = marks.lastDeletion
  }

  /** Total weight of the retained versions of all keys. */
  get weight(): number {
    return this.#weight
  }

  get forgottenBelow(): Revision {
    return this.#marks.forgottenBelow
  }

  hasRoomForDeletion(key: KeyString, weight: number, isBrief: boolean): boolean {
    return this.#index.hasRoomFor(key, weight, isBrief)
  }

  noteLostDeletion(key: KeyString, revision: Revision): void {
    this.#index.noteLost(key, revision, revision)
  }

  get #index(): DeletionIndex {
    return (this.#deletions ??= new DeletionIndex(this.#clusterVersion, this.#marks.deletions))
  }

  /** `last` is the key's previous pointer. `retainsDeletions` is true from cluster version 6. */
  add(change: KeyChange, last: KeyPointer | undefined, retainsDeletions: boolean): void {
    const { pointer, record } = change
    if (last?.retained !== undefined && last.at.revision > this.#marks.weighedFrom) this.#weight -= last.retained.weight
    if (pointer.retained !== undefined) this.#weight += pointer.retained.weight
    if (retainsDeletions) this.#updateIndex(change, last)
    else if (record.value === undefined && record.lease === '') this.#lastDeletion = record.at.revision
  }

  #updateIndex({ pointer, record }: KeyChange, last: KeyPointer | undefined): void {
    if (last === undefined) return
    const { key, at, retentionStep } = record
    if (last.isTombstone && last.retained !== undefined && last.at.revision > this.#marks.weighedFrom)
      this.#index.addWeight(key, -(last.retained.weight + tombstoneWeightOf(key)))
    if (pointer.isTombstone) {
      if (pointer.retained !== undefined) this.#index.addWeight(key, pointer.retained.weight + tombstoneWeightOf(key))
      else if (record.lease === '') this.#index.noteLost(key, at.revision, at.revision)
    }
    // A version older than the key's latest creation is either a deleted value or its tombstone.
    const oldestDropped = retentionStep?.left[0]?.revision ?? Infinity
    const { createRevision } = pointer.isTombstone ? last : pointer
    if (oldestDropped < createRevision) this.#index.noteLost(key, oldestDropped, createRevision)
  }

  /** Records a compaction that keeps the retained versions. */
  spare(compactRevision: Revision): void {
    const { deletionsFrom } = this.#marks
    // Only the latest deletion is tracked. If it is at or above the compact revision, assume that there were other
    // deletions up to the compact revision.
    const deletion = this.#lastDeletion < compactRevision ? this.#lastDeletion : compactRevision
    this.#marks = { ...this.#marks, deletionsFrom: Math.max(deletionsFrom, deletion) }
  }

  /**
   * Discards the versions that were replaced up to `revision`. If `revision` is also the new compact revision, the
   * caller passes the store's latest revision as `now`. No older versions remain in that case, so the weights are reset
   * to zero.
   */
  forget(revision: Revision, now: Revision | undefined): void {
    const { deletionsFrom, weighedFrom } = this.#marks
    if (now !== undefined) this.#weight = 0
    this.#index.forget(revision, now !== undefined)
    this.#marks = {
      ...this.#marks,
      forgottenBelow: revision,
      deletionsFrom: Math.max(deletionsFrom, revision),
      // Use at least 1, because 0 means that no version was ever discarded. The value 1 excludes no key from the total
      // weight, because the first change has revision 2.
      weighedFrom: now ?? Math.max(weighedFrom, 1),
    }
  }

  finish(): RetentionMarks {
    const weight = this.#weight
    const lastDeletion = this.#lastDeletion
    const marks = this.#marks
    const groups = this.#deletions?.groups
    if (groups !== undefined)
      return { ...marks, lastDeletion, weight, deletions: groups.length > 0 ? groups : undefined }
    if (weight === marks.weight && lastDeletion === marks.lastDeletion) return marks
    return { ...marks, lastDeletion, weight }
  }
}
