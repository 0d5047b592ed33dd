// Locates the fields of a stored record or pointer without allocating. record-codec.ts defines their layout. The bytes
// have been decoded or verified before, so no bounds are checked.
import type { StoredEntry } from '../../../api/codec/entry-format.ts'
import type { Revision } from '../../../kv/types.ts'
import { METADATA_FLAG, POINTER_FLAG, RECORD_FLAG } from './record-codec.ts'

class Span {
  at = 0
  end = 0
}

/** Each call replaces the previous entry. */
export class EntryParser implements StoredEntry {
  bytes: Buffer = Buffer.alloc(0)
  readonly key = new Span()
  value: StoredEntry['value']
  readonly contentType = new Span()
  createRevision = 0
  modRevision = 0
  version = 0
  origin: StoredEntry['origin']
  readonly #value = new Span()
  readonly #origin = { atMs: 0, account: new Span(), client: new Span(), note: new Span() }
  #at = 0

  /** Parses an entry without its value. Returns false if that needs the record. */
  parsePointer(
    pointer: { readonly bytes: Buffer; readonly pointerAt: number },
    { name, nameLength }: { readonly name: Buffer; readonly nameLength: number },
  ): boolean {
    this.bytes = pointer.bytes
    this.#at = pointer.pointerAt
    if ((this.#byte() & POINTER_FLAG.plain) === 0) return false
    this.modRevision = this.#varint()
    this.#skip(1)
    this.createRevision = this.#varint()
    this.version = this.#varint()
    this.bytes = name
    this.key.at = this.contentType.at = this.contentType.end = 0
    this.key.end = nameLength
    this.value = this.origin = undefined
    return true
  }

  /** Parses a live key's record. Returns false if it has a lease, or a content type that is not ASCII. */
  parseRecord({ bytes, at, end }: { bytes: Buffer } & Span, modRevision: Revision, keysOnly: boolean): boolean {
    this.bytes = bytes
    this.#at = at
    const flags = this.#byte()
    if ((flags & RECORD_FLAG.lease) !== 0) return false
    this.modRevision = modRevision
    this.createRevision = this.#varint()
    this.version = this.#varint()
    this.#text(this.key, true)
    if ((flags & RECORD_FLAG.predecessor) !== 0) this.#skip(2)
    if ((flags & RECORD_FLAG.skip) !== 0) this.#skip(2)
    const hasOrigin = (flags & RECORD_FLAG.origin) !== 0
    if (hasOrigin) this.#parseOrigin()
    if ((flags & RECORD_FLAG.retentionStep) !== 0) this.#skip(2 * Math.floor(this.#varint() / 2))
    this.#text(this.contentType, (flags & RECORD_FLAG.contentType) !== 0)
    for (let nth = this.contentType.at; nth < this.contentType.end; nth++) if (bytes[nth]! >= 0x80) return false
    this.#value.at = this.#at
    this.#value.end = end
    this.value = keysOnly ? undefined : this.#value
    this.origin = keysOnly || !hasOrigin ? undefined : this.#origin
    return true
  }

  #parseOrigin(): void {
    const origin = this.#origin
    origin.atMs = this.#varint()
    const flags = this.#byte()
    this.#text(origin.account, (flags & METADATA_FLAG.account) !== 0)
    this.#text(origin.client, (flags & METADATA_FLAG.client) !== 0)
    this.#text(origin.note, (flags & METADATA_FLAG.note) !== 0)
  }

  #text(span: Span, isPresent: boolean): void {
    const length = isPresent ? this.#varint() : 0
    span.at = this.#at
    span.end = this.#at += length
  }

  #byte(): number {
    return this.bytes[this.#at++]!
  }

  #varint(): number {
    let byte = this.#byte()
    let value = byte & 0x7f
    for (let scale = 128; byte >= 0x80; scale *= 128) {
      byte = this.#byte()
      value += (byte & 0x7f) * scale
    }
    return value
  }

  #skip(varints: number): void {
    for (let left = varints; left > 0;) if (this.#byte() < 0x80) left--
  }
}
