// Entries: a key with its value and revisions, as calls return them.
import type { KeyEntry } from '../../api/command-results.ts'
import { keyOfString } from './key-path.ts'
import type { Key } from './key-path.ts'

export interface EntryFacts {
  readonly key: Key
  readonly value: Uint8Array
  readonly contentType: string
  readonly revision: number
  readonly createRevision: number
  readonly version: number
  readonly lease?: string | undefined
  readonly ttlMs?: number | undefined
  readonly modifiedAt?: Date | undefined
  readonly modifiedBy?: string | undefined
  readonly note?: string | undefined
}

/** A key with its value, as the store held it at the time of the read. */
export class Entry implements EntryFacts {
  /** The key as the caller gave it. In listings and events: a string if its bytes are UTF-8, otherwise the bytes. */
  readonly key: Key
  readonly value: Uint8Array
  /** Media type given by the write. Default: `application/octet-stream`. */
  readonly contentType: string
  /** Store revision of the latest change to this key. Pass it as `ifRevision` to write only if nothing has changed since. */
  readonly revision: number
  /** Store revision of the change that created the key. */
  readonly createRevision: number
  /** 1 when the key is created, plus 1 for each change since. */
  readonly version: number
  /** Id of the lease whose end deletes the key, if any. */
  readonly lease: string | undefined
  /** Remaining time of that lease when the entry was read, if the answer contains it. Milliseconds. */
  readonly ttlMs: number | undefined
  /** When the latest change was made. Known for `get`, listings, watches and differences, if the change has a time. */
  readonly modifiedAt: Date | undefined
  /** Known as `modifiedAt` is: the account that made the change, or the `name` that a client without an account gave. */
  readonly modifiedBy: string | undefined
  /** Why, if the change has a note. Known as `modifiedAt` is. */
  readonly note: string | undefined

  constructor(facts: EntryFacts) {
    this.key = facts.key
    this.value = facts.value
    this.contentType = facts.contentType
    this.revision = facts.revision
    this.createRevision = facts.createRevision
    this.version = facts.version
    this.lease = facts.lease
    this.ttlMs = facts.ttlMs
    this.modifiedAt = facts.modifiedAt
    this.modifiedBy = facts.modifiedBy
    this.note = facts.note
  }

  /** The value as text. Throws a TypeError if the bytes are not UTF-8. */
  text(): string {
    return decodeText(this.value)
  }

  /** The value parsed as JSON. Throws a SyntaxError if it is not JSON. The result is `unknown`: check its type before use. */
  json(): unknown {
    return JSON.parse(this.text()) as unknown
  }
}

/** The result of `get`: an entry and the store revision it was read at. */
export class GetResult extends Entry {
  /** Store revision of the state that was read. */
  readonly storeRevision: number
  /** Stale reads only: upper bound of the answer's lag, if the node knows it. Milliseconds. */
  readonly stalenessMs: number | undefined

  constructor(facts: EntryFacts, read: { storeRevision: number; stalenessMs: number | undefined }) {
    super(facts)
    this.storeRevision = read.storeRevision
    this.stalenessMs = read.stalenessMs
  }
}

/** Converts an entry of a command's result. `key`: the key as the caller gave it, if the command names one. */
export const entryOfResult = (entry: KeyEntry, key: Key = keyOfString(entry.key)): Entry =>
  new Entry({
    key,
    value: entry.value,
    contentType: entry.contentType === '' ? OCTET_STREAM : entry.contentType,
    revision: entry.modRevision,
    createRevision: entry.createRevision,
    version: entry.version,
    lease: entry.lease === '' ? undefined : entry.lease,
  })

/** The content type of entries that have none. */
export const OCTET_STREAM = 'application/octet-stream'

const STRICT_UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Throws a TypeError if the bytes are not UTF-8. */
export const decodeText = (bytes: Uint8Array): string => STRICT_UTF8.decode(bytes)
