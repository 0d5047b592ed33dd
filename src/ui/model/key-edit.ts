// The states of editing one key, without DOM. An edit has three values:
//
//   base     the entry on which the text is based        r7 "red"
//   text     what the editor holds                          "green"
//   stored   the latest entry that the node has returned r9 "blue"
//
// The text is a draft while it differs from the base. Without a draft, the base follows the stored entry. With one, it
// stays, and a save requires it, so `save` can never replace r9. Only `overwrite` can, once `compare` has shown r9.
import { messageOf } from '../../lib/errors.ts'
import type { ClockReading } from './clock-reading.ts'
import type { Attribution } from './history.ts'
import type { UiKey } from './key-names.ts'
import { disappearanceOf, type KeyLifetime } from './lifetime.ts'

type Bytes = Uint8Array<ArrayBuffer>

export interface StoredMetadata extends KeyLifetime {
  readonly revision: number
  readonly version: number
  /** The stored content type, or an empty string if there is none. */
  readonly contentType: string
  readonly origin: Omit<Attribution, 'note'>
}

/** A key at one revision. */
export interface LoadedKey extends StoredMetadata {
  readonly key: UiKey
  readonly value: Bytes
}

/** The requests and questions of an edit. A write rejects with the code PRECONDITION_FAILED if the key has changed. */
export interface EditPorts {
  readonly read: (key: UiKey) => Promise<LoadedKey | undefined>
  /** The revision is 0 if the key does not exist. */
  readonly readMetadata: (key: UiKey) => Promise<StoredMetadata>
  /**
   * Replaces `entry`, or creates the key. `former` is the key as it was last seen to exist. Resolves with the new
   * revision, or with undefined if the user cancels.
   */
  readonly write: (
    key: UiKey,
    content: { readonly value: Bytes; readonly note: string },
    known: { readonly entry: LoadedKey | undefined; readonly former: LoadedKey | undefined },
  ) => Promise<number | undefined>
  readonly remove: (entry: LoadedKey) => Promise<void>
  /** Asks whether the action may discard the draft. */
  readonly confirmDiscard: (action: 'Delete' | 'Upload') => Promise<boolean>
  readonly now: () => ClockReading
  readonly onChange: (state: EditState) => void
}

export interface EditState {
  readonly key: UiKey
  /** True until the first save of a new key, whose name can change until then. */
  readonly isNew: boolean
  readonly base: LoadedKey | undefined
  readonly text: Bytes
  readonly stored: LoadedKey | undefined
  /** Changes when the editor must be replaced. It is 0 until the key is loaded. */
  readonly editorId: number
  /** The entry against which the editor shows a diff. */
  readonly compared: LoadedKey | undefined
  readonly isWriting: boolean
  /** Why the key no longer exists. Empty if it exists, or was never seen. */
  readonly disappearance: string
  /** The error of the last read. Empty if there was none. */
  readonly failure: string
}

export type EditOutcome = 'done' | 'conflict' | 'skipped'

const EMPTY = new Uint8Array(0)
const isSame = (a: Bytes, b: Bytes): boolean =>
  a === b || (a.length === b.length && a.every((byte, at) => byte === b[at]))

export const hasDraft = ({ text, base }: EditState): boolean => !isSame(text, base?.value ?? EMPTY)
export const hasConflict = ({ base, stored }: EditState): boolean => base?.revision !== stored?.revision
/** Whether the user can see what an overwrite would replace. A deleted key has nothing to show. */
export const isCompared = (state: EditState): boolean =>
  hasConflict(state) && (state.stored === undefined || state.compared?.revision === state.stored.revision)
export const canSave = (state: EditState): boolean =>
  state.editorId > 0 && !state.isWriting && !isCompared(state) && (hasDraft(state) || state.base === undefined)

export class KeyEdit {
  readonly #ports: EditPorts
  #state: EditState
  #former: LoadedKey | undefined
  /** Counts the reads and writes that have started. The result of a read is outdated once another has. */
  #turn = 0

  constructor(key: UiKey, isNew: boolean, ports: EditPorts) {
    this.#ports = ports
    const entries = { base: undefined, stored: undefined, compared: undefined }
    const idle = { isWriting: false, disappearance: '', failure: '' }
    this.#state = { key, isNew, text: EMPTY, editorId: isNew ? 1 : 0, ...entries, ...idle }
  }

  get state(): EditState {
    return this.#state
  }

  #set(change: Partial<EditState>): void {
    this.#state = { ...this.#state, ...change }
    this.#ports.onChange(this.#state)
  }

  #replaceEditor(change: Partial<EditState>): void {
    this.#set({ ...change, editorId: this.#state.editorId + 1 })
  }

  rename(key: UiKey): void {
    if (this.#state.isNew) this.#set({ key })
  }

  /** An editor that has been replaced holds text of another base. */
  type(editorId: number, text: Bytes): void {
    if (editorId === this.#state.editorId) this.#set({ text })
  }

  async upload(text: Bytes): Promise<void> {
    if (!hasDraft(this.#state) || (await this.#ports.confirmDiscard('Upload'))) this.#replaceEditor({ text })
  }

  discard(): void {
    const { stored } = this.#state
    this.#replaceEditor({ base: stored, text: stored?.value ?? EMPTY, compared: undefined })
  }

  compare(): void {
    if (hasConflict(this.#state) && !isCompared(this.#state)) this.#replaceEditor({ compared: this.#state.stored })
  }

  /** Loads the key, or learns of changes to it. Call it periodically. */
  async refresh(): Promise<void> {
    if (!this.#state.isNew && !this.#state.isWriting) await this.#read()
  }

  async #read(): Promise<void> {
    const { key, stored, editorId } = this.#state
    const turn = ++this.#turn
    try {
      const metadata = editorId === 0 ? undefined : await this.#ports.readMetadata(key)
      const isUnchanged = metadata?.revision === (stored?.revision ?? 0)
      const entry = isUnchanged ? stored && { ...stored, ...metadata } : await this.#ports.read(key)
      if (turn === this.#turn) this.#receive(entry)
    } catch (error) {
      if (turn === this.#turn) this.#set({ failure: messageOf(error) })
    }
  }

  #receive(stored: LoadedKey | undefined): void {
    this.#former = stored ?? this.#former
    const gone = stored === undefined ? this.#former : undefined
    const disappearance = gone ? this.#state.disappearance || disappearanceOf(gone, this.#ports.now()) : ''
    this.#set({ stored, disappearance, failure: '' })
    const state = this.#state
    const isRedundant = !hasDraft(state) || (stored !== undefined && isSame(state.text, stored.value))
    if (state.editorId === 0 || (hasConflict(state) && isRedundant)) this.discard()
    else if (!hasConflict(state) && state.compared !== undefined) this.#replaceEditor({ compared: undefined })
  }

  /** Stores the text unless the key has changed. Otherwise it shows the difference. */
  async save(note: string): Promise<EditOutcome> {
    if (!canSave(this.#state)) return 'skipped'
    if (!hasConflict(this.#state)) return this.#put(note)
    this.compare()
    return 'conflict'
  }

  /** Replaces the change that the editor showed when the user chose to, but no later one. */
  async overwrite(note: string, chosen: EditState = this.#state): Promise<EditOutcome> {
    if (chosen.stored?.revision === this.#state.stored?.revision)
      return isCompared(this.#state) && !this.#state.isWriting ? this.#put(note) : this.save(note)
    this.compare()
    return 'conflict'
  }

  #put(note: string): Promise<EditOutcome> {
    const { key, text: value, stored: entry } = this.#state
    const former = this.#former
    return this.#write(async () => {
      const revision = await this.#ports.write(key, { value, note }, { entry, former })
      if (revision === undefined) return 'skipped'
      // The next read completes the metadata. Text that was typed during the write remains a draft.
      const lifetime = { lease: undefined, ttlMs: undefined, readAt: this.#ports.now() }
      const metadata = { ...lifetime, contentType: '', ...former, version: (entry?.version ?? 0) + 1 }
      const saved = { ...metadata, key, value, revision, origin: { atMs: undefined, by: '' } }
      this.#set({ key, isNew: false, base: saved })
      this.#receive(saved)
      return 'done'
    })
  }

  /** Deletes the value that the editor shows, but no later one. */
  async remove(): Promise<EditOutcome> {
    const { text, stored: entry, isWriting } = this.#state
    if (entry === undefined || isWriting) return 'skipped'
    const isUnseen = hasConflict(this.#state) && !isCompared(this.#state)
    return this.#write(async () => {
      if (isUnseen) return 'conflict'
      if (hasDraft(this.#state) && !(await this.#ports.confirmDiscard('Delete'))) return 'skipped'
      await this.#ports.remove(entry)
      this.#set({ stored: undefined, disappearance: 'This key was deleted' })
      if (this.#state.text === text) this.discard()
      return 'done'
    })
  }

  async #write(work: () => Promise<EditOutcome>): Promise<EditOutcome> {
    this.#turn++
    this.#set({ isWriting: true })
    try {
      const outcome = await work().catch((error: unknown) => {
        if ((error as { code?: unknown }).code === 'PRECONDITION_FAILED') return 'conflict' as const
        throw error
      })
      if (outcome === 'conflict' && !this.#state.isNew) {
        await this.#read()
        this.compare()
      }
      return outcome
    } finally {
      this.#set({ isWriting: false })
      void this.refresh()
    }
  }
}
