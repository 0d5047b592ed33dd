// The editing state of one key. It loads, saves and deletes the key, detects concurrent changes, and preserves unsaved
// edits.
import { messageOf } from '../../lib/errors.ts'
import { now } from '../components/clock.ts'
import { confirmAction, notify } from '../components/notifications.ts'
import { Observable } from '../components/store.ts'
import type { JsonSyntaxError } from '../model/json-text.ts'
import { labelOf, type UiKey } from '../model/key-names.ts'
import { disappearanceOf } from '../model/lifetime.ts'
import {
  readMetadata,
  deleteKey,
  leaseExists,
  readKey,
  saveKey,
  type LoadedKey,
  type StoredMetadata,
} from '../api-client/keys.ts'
import { nodeNow, RequestError } from '../api-client/request.ts'
import { recreateKey } from './recreate-key.ts'
import type { ValueHandle } from './value-editor.ts'

type Bytes = Uint8Array<ArrayBuffer>

/** The content of the editor. A new `id` creates a new editor. */
export interface EditorContent {
  readonly id: number
  /** The last known stored entry. Undefined if the key does not exist. */
  readonly entry: LoadedKey | undefined
  /** An unsaved value, from an uploaded file, from earlier edits, or from a conflict. */
  readonly draft?: Bytes | undefined
  /** Whether the draft replaces JSON. A draft with a syntax error does not show that itself. */
  readonly isJson?: boolean | undefined
  /** Whether another client saved `entry` while the user was editing. */
  readonly isConflict?: boolean
}

interface KeyState {
  /** Undefined until the key is loaded. */
  readonly shown: EditorContent | undefined
  readonly isEdited: boolean
  /** Whether another client has made a change that was not loaded because the user is editing. */
  readonly isNewer: boolean
  /** Why the key no longer exists. Empty if it exists, or was never seen. */
  readonly disappearance: string
  /** Remaining TTL of the key's lease, if it has one. */
  readonly ttlMs: number | undefined
  /** The status of a write in progress. Empty if there is none. */
  readonly waiting: string
  /** The error that prevented loading the key. */
  readonly failure: string
}

interface Draft {
  readonly value: Bytes
  /** The revision on which the edits are based. */
  readonly replaces: number
  readonly lastSeen: StoredMetadata | undefined
  readonly isJson: boolean
}

const EMPTY = new Uint8Array(0)
/** Unsaved edits of keys that are not open. The draft of a new key is stored under `NEW`, which is not a valid key. */
const drafts = new Map<UiKey, Draft>()
const NEW = ''
const open = new Set<KeySession>()

addEventListener('beforeunload', (event) => {
  if (drafts.size > 0 || [...open].some(({ state }) => state.value.isEdited)) event.preventDefault()
})

export const hasUnsavedEdits = (key: UiKey): boolean =>
  drafts.has(key) || [...open].some(({ name, state }) => name === key && state.value.isEdited)

function takeDraft(key: UiKey): Draft | undefined {
  const draft = drafts.get(key)
  drafts.delete(key)
  return draft
}

const LOADING: KeyState = {
  shown: undefined,
  isEdited: false,
  isNewer: false,
  disappearance: '',
  ttlMs: undefined,
  waiting: '',
  failure: '',
}

export class KeySession {
  /** The name of the key. Undefined for a new key. */
  readonly name: UiKey | undefined
  readonly state: Observable<KeyState>
  /** The handle of the current editor. */
  handle: ValueHandle | undefined
  /** The key as it was last seen to exist. If it disappears, a save restores its content type and lifetime. */
  #lastSeen: StoredMetadata | undefined

  constructor(name: UiKey | undefined) {
    this.name = name
    this.state = new Observable<KeyState>(LOADING)
    if (name !== undefined) return
    const draft = takeDraft(NEW)
    this.show({ entry: undefined, draft: draft?.value, isJson: draft?.isJson })
  }

  get #entry(): LoadedKey | undefined {
    return this.state.value.shown?.entry
  }

  #set(change: Partial<KeyState>): void {
    this.state.set({ ...this.state.value, ...change })
  }

  /** Records the result of a read. */
  #observe(found: StoredMetadata | undefined): void {
    if (found !== undefined && found.revision !== 0) {
      this.#lastSeen = found
      this.#set({ disappearance: '' })
    } else if (this.#lastSeen !== undefined && this.state.value.disappearance === '')
      this.#set({ disappearance: disappearanceOf(this.#lastSeen, now()) })
  }

  /** Shows a value in a new editor. */
  show(next: Omit<EditorContent, 'id'>): void {
    const id = (this.state.value.shown?.id ?? 0) + 1
    const isEdited = next.draft !== undefined
    this.#set({ shown: { ...next, id }, isEdited, isNewer: false, ttlMs: next.entry?.ttlMs, failure: '' })
  }

  edited(isEdited: boolean): void {
    if (isEdited !== this.state.value.isEdited)
      this.#set({ isEdited: isEdited || this.state.value.shown?.draft !== undefined })
  }

  open(): void {
    open.add(this)
  }

  /** Keeps unsaved edits as a draft, which is restored when the key is opened again. */
  close(): void {
    open.delete(this)
    if (this.state.value.isEdited) this.#keepDraft(this.name ?? NEW, this.#entry?.revision ?? 0)
  }

  #keepDraft(key: UiKey, replaces: number): void {
    const { handle } = this
    if (handle !== undefined)
      drafts.set(key, { value: handle.bytes(), replaces, lastSeen: this.#lastSeen, isJson: handle.isJson })
  }

  /** Loads the key initially, and again when another client has changed it. Unsaved edits are never overwritten. */
  async follow(signal: AbortSignal): Promise<void> {
    const { shown } = this.state.value
    if (this.name === undefined) return
    if (shown === undefined) return this.load(signal)
    const metadata = await readMetadata(this.name, signal)
    const { revision, ttlMs } = metadata
    // The user may have saved while the request was in flight.
    if (this.state.value.shown !== shown || this.state.value.waiting !== '') return
    this.#observe(metadata)
    const isNewer = revision !== (shown.entry?.revision ?? 0)
    if (isNewer && !this.state.value.isEdited) await this.load(signal)
    else if (isNewer !== this.state.value.isNewer || ttlMs !== undefined) this.#set({ isNewer, ttlMs })
  }

  async load(signal?: AbortSignal): Promise<void> {
    if (this.name === undefined) return
    try {
      const wasEdited = this.state.value.isEdited
      const entry = await readKey(this.name, { signal })
      // The user may have started to type while the request was in flight.
      if (this.state.value.isEdited && !wasEdited) return
      const draft = takeDraft(this.name)
      this.#lastSeen ??= draft?.lastSeen
      this.#observe(entry)
      this.show({
        entry,
        draft: draft?.value,
        isJson: draft?.isJson,
        isConflict: draft !== undefined && draft.replaces !== (entry?.revision ?? 0),
      })
    } catch (error) {
      if (signal?.aborted !== true) this.#set({ failure: messageOf(error) })
    }
  }

  /** Shows a diff between the user's text and the currently stored value. */
  async compare(): Promise<void> {
    if (this.name === undefined) return
    try {
      const entry = await readKey(this.name)
      this.#observe(entry)
      this.show({ entry, draft: this.handle?.bytes() ?? EMPTY, isJson: this.handle?.isJson, isConflict: true })
    } catch (error) {
      notify(messageOf(error), { isError: true })
    }
  }

  /** Whether there is something to save. */
  get canSave(): boolean {
    const { waiting, isEdited, shown } = this.state.value
    return waiting === '' && shown !== undefined && (isEdited || shown.entry === undefined)
  }

  /** Resolves with true if the value was saved. `key` is passed in because the session of a new key has no name. */
  async save(key: UiKey, note: string): Promise<boolean> {
    const { handle } = this
    if (handle === undefined || key === '' || !this.canSave) return false
    const fault = handle.fault()
    if (fault !== undefined && !(await confirmAction(confirmationFor(fault)))) return false
    return this.#write(async () => {
      const value = handle.bytes()
      const entry = this.#entry
      const former = entry ?? this.#lastSeen
      const content = { value, contentType: former?.contentType ?? '', note }
      const revision = await (entry === undefined && former !== undefined
        ? recreateKey(key, content, former, this.#onWait)
        : saveKey(key, { ...content, replaces: entry?.revision ?? 0 }, this.#onWait))
      if (revision === undefined) return false
      await this.#saved(key, value, revision)
      notify(`Saved ${labelOf(key)}`)
      return true
    })
  }

  /**
   * Updates the state after a save. The editor keeps its cursor position and undo history, unless it showed a draft or
   * a diff. Text that was typed during the write remains unsaved.
   */
  async #saved(key: UiKey, value: Bytes, revision: number): Promise<void> {
    const { shown } = this.state.value
    const current = (open.has(this) ? this.handle?.bytes() : undefined) ?? value
    const isEdited = current.length !== value.length || current.some((byte, at) => byte !== value[at])
    if (shown?.entry === undefined || shown.draft !== undefined) {
      if (isEdited) this.#keepDraft(key, revision)
      this.#set({ isEdited: false, isNewer: false })
      return this.load()
    }
    const { version, origin } = shown.entry
    // A cluster that has not finished its upgrade does not record timestamps.
    const atMs = origin.atMs === undefined ? undefined : nodeNow()
    const entry = { ...shown.entry, value, revision, version: version + 1, origin: { atMs, by: '' } }
    this.#set({ shown: { ...shown, entry }, isEdited, isNewer: false })
  }

  /** Resolves with true if the key was deleted. The notification offers an undo. */
  async remove(): Promise<boolean> {
    const entry = this.#entry
    if (entry === undefined) return false
    return this.#write(async () => {
      const { key, lease } = entry
      // A renewal changes the remaining time, but not the revision.
      const { ttlMs, readAt } = this.#lastSeen ?? entry
      const hadLease = lease !== undefined && (await leaseExists(lease)) === true
      await deleteKey(key, entry.revision, this.#onWait)
      // A key's own TTL ends with the key, whereas the lease of an application outlives it.
      const isOwnTtl = hadLease && (await leaseExists(lease)) === false
      this.#set({ isEdited: false })
      const run = (): void => void undoDelete({ ...entry, ttlMs, readAt, isOwnTtl })
      notify(`Deleted ${labelOf(key)}`, { action: { name: 'Undo', run } })
      return true
    })
  }

  readonly #onWait = ({ message }: RequestError): void => this.#set({ waiting: `Retrying: ${message}` })

  async #write(work: () => Promise<boolean>): Promise<boolean> {
    this.#set({ waiting: 'Saving …' })
    try {
      return await work()
    } catch (error) {
      const isConflict = error instanceof RequestError && error.code === 'PRECONDITION_FAILED'
      if (isConflict && this.name !== undefined) await this.compare()
      else notify(isConflict ? 'This key already exists.' : messageOf(error), { isError: true })
      return false
    } finally {
      this.#set({ waiting: '' })
    }
  }
}

const confirmationFor = ({ line, reason }: JsonSyntaxError): Parameters<typeof confirmAction>[0] => ({
  title: 'This is not valid JSON',
  text: `Line ${line}: ${reason}. Save anyway?`,
  action: 'Save',
})

async function undoDelete(deleted: LoadedKey & { readonly isOwnTtl: boolean }): Promise<void> {
  const { key, value, contentType } = deleted
  try {
    if ((await recreateKey(key, { value, contentType }, deleted)) !== undefined)
      notify(`Reverted the deletion of ${labelOf(key)}`)
  } catch (error) {
    const isConflict = error instanceof RequestError && error.code === 'PRECONDITION_FAILED'
    notify(isConflict ? `${labelOf(key)} exists again, so it was left as it is.` : messageOf(error), { isError: true })
  }
}
