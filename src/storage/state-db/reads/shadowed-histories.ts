// Preserves key histories that compaction would hide from open views. A key deleted below the compact revision is
// treated as if it had never existed, so writing it again starts a new history with no link to the old one. A view
// opened before the deletion still needs the old history, so the overwritten pointer is kept here while such a view is
// open.
import type { KeyPointer, Revision, RevisionId } from '../../../kv/types.ts'

/** The maximum number of pointers kept. Each takes about 200 bytes. */
export const SHADOWED_MAX = 50_000

export class ShadowedHistories {
  /** The overwritten pointers, keyed by the change that replaced them. */
  readonly #pointers = new Map<string, KeyPointer>()
  #isFull = false

  /** True if pointers were discarded, which makes views from before the compact revision incomplete. */
  get isFull(): boolean {
    return this.#isFull
  }

  /** Records that the change `at` starts a new history for a key whose previous pointer was `tombstone`. */
  add(at: RevisionId, tombstone: KeyPointer): void {
    if (this.#pointers.size >= SHADOWED_MAX) this.#isFull = true
    else this.#pointers.set(nameOf(at), tombstone)
  }

  /** Returns the pointer to the history that the change `at` shadows. */
  below(at: RevisionId): KeyPointer | undefined {
    return this.#pointers.get(nameOf(at))
  }

  /**
   * Drops pointers that no view needs. `oldest` is the lowest revision of any open view, or Infinity if none is open.
   */
  forget(oldest: Revision): void {
    for (const [name, { at }] of this.#pointers) if (at.revision <= oldest) this.#pointers.delete(name)
    if (oldest === Infinity) this.#isFull = false
  }
}

const nameOf = ({ revision, sub }: RevisionId): string => `${revision}/${sub}`
