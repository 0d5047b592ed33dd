// What the state knows of the time before the compact revision, while an entry is applied. Before cluster version 5 pasts are not kept: then all that
// compaction leaves behind is forgotten.
import type { KeyString } from '../lib/bytes.ts'
import { DeletionIndex } from './deletion-index.ts'
import { tombstoneWeightOf } from './past.ts'
import type { Change, KeyPointer, PastMarks, Revision } from './types.ts'

/** The marks of a state that keeps no pasts. */
export const marksWithoutPasts = (compactRevision: Revision): PastMarks => ({
  forgottenBelow: compactRevision,
  deletionsFrom: compactRevision,
  lastDeletion: 0,
  weight: 0,
  weighedFrom: 0,
})

export class RunningMarks {
  #marks: PastMarks
  #weight: number
  #lastDeletion: Revision
  /** Created on first use, because most entries delete nothing. */
  #deletions: DeletionIndex | undefined

  constructor(marks: PastMarks) {
    this.#marks = marks
    this.#weight = marks.weight
    this.#lastDeletion = marks.lastDeletion
  }

  /** Of all pasts together. */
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
    return (this.#deletions ??= new DeletionIndex(this.#marks.deletions))
  }

  /** `last`: the key's previous pointer. `retainsDeletions`: the cluster version is 6 or later. */
  add(change: Change, last: KeyPointer | undefined, retainsDeletions: boolean): void {
    const { pointer, record } = change
    if (last?.past !== undefined && last.at.revision > this.#marks.weighedFrom) this.#weight -= last.past.weight
    if (pointer.past !== undefined) this.#weight += pointer.past.weight
    if (retainsDeletions) this.#updateIndex(change, last)
    else if (record.value === undefined && record.lease === '') this.#lastDeletion = record.at.revision
  }

  #updateIndex({ pointer, record }: Change, last: KeyPointer | undefined): void {
    if (last === undefined) return
    const { key, at, pastStep } = record
    if (last.isTombstone && last.past !== undefined && last.at.revision > this.#marks.weighedFrom)
      this.#index.addWeight(key, -(last.past.weight + tombstoneWeightOf(key)))
    if (pointer.isTombstone) {
      if (pointer.past !== undefined) this.#index.addWeight(key, pointer.past.weight + tombstoneWeightOf(key))
      else if (record.lease === '') this.#index.noteLost(key, at.revision, at.revision)
    }
    // A version from before the key was last created is a deleted value or its tombstone.
    const oldestDropped = pastStep?.left[0]?.revision ?? Infinity
    const { createRevision } = pointer.isTombstone ? last : pointer
    if (oldestDropped < createRevision) this.#index.noteLost(key, oldestDropped, createRevision)
  }

  /** History is compacted, and pasts stay. */
  spare(compactRevision: Revision): void {
    const { deletionsFrom } = this.#marks
    // If the latest deletion is still in the history, others may have left it.
    const deletion = this.#lastDeletion < compactRevision ? this.#lastDeletion : compactRevision
    this.#marks = { ...this.#marks, deletionsFrom: Math.max(deletionsFrom, deletion) }
  }

  /**
   * Forgets the values that were replaced up to `revision`. `now`: the latest revision if the history begins at `revision`, so that the pasts have
   * nothing else.
   */
  forget(revision: Revision, now: Revision | undefined): void {
    const { deletionsFrom, weighedFrom } = this.#marks
    if (now !== undefined) this.#weight = 0
    this.#index.forget(revision, now !== undefined)
    this.#marks = {
      ...this.#marks,
      forgottenBelow: revision,
      deletionsFrom: Math.max(deletionsFrom, revision),
      // No change has the revision 1.
      weighedFrom: now ?? Math.max(weighedFrom, 1),
    }
  }

  finish(): PastMarks {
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
