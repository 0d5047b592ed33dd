// Reassembles etcd watch responses into complete revisions. A response can contain many revisions, and a large revision
// can span many responses.
import { EVENT_TYPE, type EtcdEvent, type KeyValue, type WatchResponse } from '../../server/etcd/messages.ts'

/** A put or delete of an etcd key. */
export interface EtcdKeyChange {
  readonly kv: KeyValue
  readonly isDeleted: boolean
}

/** The changes of one transaction. */
export interface EtcdRevision {
  readonly revision: number
  readonly changes: readonly EtcdKeyChange[]
}

export interface RevisionBatch {
  /** The revisions that changed keys under the prefix. */
  readonly revisions: readonly EtcdRevision[]
  /** All changes up to this revision have arrived. */
  readonly through: number
}

export class RevisionReader {
  readonly #prefix: Buffer
  #through: number
  #delivered: number
  #complete: EtcdRevision[] = []
  /** The current revision, which may continue in the next response. */
  #open: { readonly revision: number; readonly changes: EtcdKeyChange[] } | undefined

  /** `after` is the last known revision. Events up to and including it are ignored. */
  constructor(after: number, prefix: Buffer) {
    this.#prefix = prefix
    this.#through = after
    this.#delivered = after
  }

  take({ events, fragment, created, header }: WatchResponse): void {
    for (const event of events) this.#add(event)
    if (fragment) return
    this.#close()
    // A response without events is a progress notification. The header of any other response carries etcd's latest
    // revision, whose events may not have arrived yet.
    if (events.length === 0 && !created && header !== undefined)
      this.#through = Math.max(this.#through, header.revision)
  }

  /** Returns the revisions completed since the last call, or undefined if there was no progress. */
  delivery(): RevisionBatch | undefined {
    if (this.#through === this.#delivered) return undefined
    const revisions = this.#complete
    this.#complete = []
    this.#delivered = this.#through
    return { revisions, through: this.#through }
  }

  #add({ type, kv }: EtcdEvent): void {
    if (kv === undefined || kv.mod_revision <= this.#through) return
    if (kv.mod_revision !== this.#open?.revision) {
      this.#close()
      this.#open = { revision: kv.mod_revision, changes: [] }
    }
    if (!this.#prefix.equals(kv.key.subarray(0, this.#prefix.length))) return
    this.#open.changes.push({ kv, isDeleted: type === EVENT_TYPE.delete })
  }

  #close(): void {
    if (this.#open === undefined) return
    this.#through = this.#open.revision
    if (this.#open.changes.length > 0) this.#complete.push(this.#open)
    this.#open = undefined
  }
}
