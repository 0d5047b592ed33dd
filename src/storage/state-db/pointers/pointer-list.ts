// A sorted list of keys with their stored pointers, in one buffer outside the JavaScript heap. Names are front-coded.
// An entry starts with three lengths of 16 bits: the prefix that it shares with the previous name, the rest of its
// name, and its pointer. The rest of the name and the pointer's payload follow.
//
// The highest bit of the second length marks a _new_ entry, whose key may not be on disk yet.
import { assert } from '../../../lib/assert.ts'
import { ByteReader, putLatin1, type KeyString } from '../../../lib/bytes.ts'
import type { Revision } from '../../../kv/types.ts'
import type { PointerBytes } from '../cache/cache.ts'
import type { ScannedKey } from '../format/known-key.ts'
import { isTombstoneAt, readPointer, revisionOfPointerAt } from '../format/record-codec.ts'

const HEADER_BYTES = 6
const IS_NEW = 0x8000
const NAME_BYTES_MAX = IS_NEW - 1
const POINTER_BYTES_MAX = 0xffff
/** Up to this length, a loop copies a name faster than a native function. */
const LOOPED_BYTES_MAX = 64
/** A buffer doubles up to this size, and then grows in steps of it. */
const GROWTH_BYTES = 1_024
const CAPACITY_MIN = 128
/** Heap memory of a list and its buffer. */
const LIST_OVERHEAD_BYTES = 280
const NO_BYTES = Buffer.alloc(0)

export interface ListEntry extends PointerBytes {
  readonly isNew: boolean
}

/** The first entry at or above a key. */
interface Position {
  readonly at: number
  readonly isExact: boolean
  /** The lengths of the prefixes that the key shares with the previous entry, and with the entry at `at`. */
  readonly sharedBefore: number
  readonly sharedAfter: number
}

const lengthAt = (bytes: Buffer, at: number): number => bytes[at]! | (bytes[at + 1]! << 8)
const restLengthAt = (bytes: Buffer, at: number): number => lengthAt(bytes, at + 2) & ~IS_NEW
const isNewAt = (bytes: Buffer, at: number): boolean => lengthAt(bytes, at + 2) >= IS_NEW
const pointerOffset = (bytes: Buffer, at: number): number => at + HEADER_BYTES + restLengthAt(bytes, at)
const entryEnd = (bytes: Buffer, at: number): number => pointerOffset(bytes, at) + lengthAt(bytes, at + 4)

/** The entry that was written last, in any list. Imports and range deletions write the next key right after it. */
const written = { list: undefined as PointerList | undefined, key: '', end: 0 }

function sharedLength(a: KeyString, b: KeyString): number {
  let shared = 0
  while (shared < a.length && a.charCodeAt(shared) === b.charCodeAt(shared)) shared++
  return shared
}

export class PointerList {
  bytes: Buffer = NO_BYTES
  /** The length of all entries in bytes. */
  end = 0
  count = 0
  /** The number of entries that are not tombstones. */
  live = 0
  /**
   * Bounds for the revisions of the entries. They are not tightened when an entry is replaced or removed. `oldest` is 0
   * unless all entries are new.
   */
  oldest: Revision = Number.MAX_SAFE_INTEGER
  newest: Revision = 0

  get deleted(): number {
    return this.count - this.live
  }

  get sizeBytes(): number {
    return this.bytes.length === 0 ? 0 : LIST_OVERHEAD_BYTES + this.bytes.length
  }

  seek(key: KeyString): Position {
    const { bytes, end } = this
    const follows = written.list === this && key > written.key
    let matched = follows ? sharedLength(written.key, key) : 0
    for (let at = follows ? written.end : 0; at < end; at = entryEnd(bytes, at)) {
      const shared = lengthAt(bytes, at)
      // The previous name is below the key. A name that shares more with it than the key does is also below the key.
      if (shared > matched) continue
      if (shared < matched) return { at, isExact: false, sharedBefore: matched, sharedAfter: shared }
      const length = shared + restLengthAt(bytes, at)
      const nameAt = at + HEADER_BYTES - shared
      const common = Math.min(length, key.length)
      let nth = matched
      while (nth < common && bytes[nameAt + nth] === key.charCodeAt(nth)) nth++
      if (nth < common ? bytes[nameAt + nth]! > key.charCodeAt(nth) : nth === key.length)
        return { at, isExact: nth === length && nth === key.length, sharedBefore: matched, sharedAfter: nth }
      matched = nth
    }
    return { at: end, isExact: false, sharedBefore: matched, sharedAfter: 0 }
  }

  /** The result is valid until the list changes. */
  find(key: KeyString): PointerBytes | undefined {
    const { bytes } = this
    const { at, isExact } = this.seek(key)
    return isExact ? { bytes, pointerAt: pointerOffset(bytes, at), pointerEnd: entryEnd(bytes, at) } : undefined
  }

  /**
   * Replaces the pointer of a key. Returns false, without effect, if the key has no entry. A new entry stays new if its
   * previous revision is above `settled`.
   */
  replace(key: KeyString, pointer: PointerBytes, settled: Revision): boolean {
    const { bytes } = this
    const { at, isExact } = this.seek(key)
    if (!isExact) return false
    const isNew = isNewAt(bytes, at) && revisionOfPointerAt(bytes, pointerOffset(bytes, at)) > settled
    this.#overwrite(at, key, pointer, isNew)
    return true
  }

  /** Gives a key a new entry. Returns whether it was added after all others. */
  create(key: KeyString, pointer: PointerBytes): boolean {
    const { at, isExact, sharedBefore, sharedAfter } = this.seek(key)
    const isLast = at === this.end
    if (isExact) this.#overwrite(at, key, pointer, true)
    else if (isLast) this.append(key, sharedBefore, pointer, true)
    else this.#insert(at, key, pointer, sharedBefore, sharedAfter)
    return isLast
  }

  #overwrite(at: number, key: KeyString, pointer: PointerBytes, isNew: boolean): void {
    const pointerAt = pointerOffset(this.bytes, at)
    this.#uncount(pointerAt)
    this.#splice(pointerAt, lengthAt(this.bytes, at + 4), pointer.pointerEnd - pointer.pointerAt)
    this.#write(at, key, lengthAt(this.bytes, at), pointer, isNew)
  }

  #insert(at: number, key: KeyString, pointer: PointerBytes, sharedBefore: number, sharedAfter: number): void {
    // The next entry may share more with the new name than with its previous one.
    const saved = sharedAfter - lengthAt(this.bytes, at)
    const [restLength, pointerLength] = [lengthAt(this.bytes, at + 2), lengthAt(this.bytes, at + 4)]
    const size = sizeOf(key, sharedBefore, pointer)
    this.#splice(at, HEADER_BYTES + saved, size + HEADER_BYTES)
    this.#writeHeader(at + size, sharedAfter, restLength - saved, pointerLength)
    this.#write(at, key, sharedBefore, pointer, true)
  }

  /** Adds a key above all others. `shared` is the length of its common prefix with the last one. */
  append(key: KeyString, shared: number, pointer: PointerBytes, isNew: boolean): void {
    const at = this.end
    this.#splice(at, 0, sizeOf(key, shared, pointer))
    this.#write(at, key, shared, pointer, isNew)
  }

  /** The key must have an entry. */
  remove(key: KeyString): void {
    const { bytes } = this
    const { at } = this.seek(key)
    const next = entryEnd(bytes, at)
    written.list = undefined
    this.#uncount(pointerOffset(bytes, at))
    if (next === this.end) return this.#splice(at, next - at, 0)
    // The next entry keeps the part of this name that it shares, which is already in place.
    const kept = Math.max(0, lengthAt(bytes, next) - lengthAt(bytes, at))
    this.#writeHeader(at, lengthAt(bytes, next) - kept, lengthAt(bytes, next + 2) + kept, lengthAt(bytes, next + 4))
    this.#splice(at + HEADER_BYTES + kept, next - at - kept, 0)
  }

  /** Moves the entries to a new list without spare room, and keeps the buffer. */
  take(): PointerList {
    const list = new PointerList()
    if (this.end > 0) list.bytes = this.#copy(this.end)
    list.end = this.end
    list.count = this.count
    list.live = this.live
    list.oldest = this.oldest
    list.newest = this.newest
    written.list = undefined
    this.end = this.count = this.live = this.newest = 0
    this.oldest = Number.MAX_SAFE_INTEGER
    return list
  }

  #uncount(pointerAt: number): void {
    this.count--
    if (!isTombstoneAt(this.bytes, pointerAt)) this.live--
  }

  /** Replaces `removed` bytes at an offset by room for `added` bytes. */
  #splice(at: number, removed: number, added: number): void {
    if (removed === added) return
    const end = this.end + added - removed
    if (end > this.bytes.length) this.bytes = this.#copy(capacityFor(end))
    if (at + removed < this.end) this.bytes.copyWithin(at + added, at + removed, this.end)
    this.end = end
  }

  /** The buffer is not from the pool, because a list would keep the other buffers of its slab alive. */
  #copy(capacity: number): Buffer {
    const bytes = Buffer.allocUnsafeSlow(capacity)
    this.bytes.copy(bytes, 0, 0, this.end)
    return bytes
  }

  /** `restLength` includes the flag. */
  #writeHeader(at: number, shared: number, restLength: number, pointerLength: number): void {
    const { bytes } = this
    bytes[at] = shared
    bytes[at + 1] = shared >> 8
    bytes[at + 2] = restLength
    bytes[at + 3] = restLength >> 8
    bytes[at + 4] = pointerLength
    bytes[at + 5] = pointerLength >> 8
  }

  #write(start: number, key: KeyString, shared: number, pointer: PointerBytes, isNew: boolean): void {
    const { bytes: source, pointerAt, pointerEnd } = pointer
    if (key.length > NAME_BYTES_MAX || pointerEnd - pointerAt > POINTER_BYTES_MAX) assert(false, 'an entry is too long')
    const { bytes } = this
    this.#writeHeader(start, shared, key.length - shared + (isNew ? IS_NEW : 0), pointerEnd - pointerAt)
    let at = start + HEADER_BYTES
    if (key.length - shared > LOOPED_BYTES_MAX) at = putLatin1(bytes, at, key.slice(shared))
    else for (let nth = shared; nth < key.length; nth++) bytes[at++] = key.charCodeAt(nth)
    for (let from = pointerAt; from < pointerEnd; from++) bytes[at++] = source[from]!
    written.list = this
    written.key = key
    written.end = at
    const revision = revisionOfPointerAt(source, pointerAt)
    this.oldest = isNew ? Math.min(this.oldest, revision) : 0
    if (revision > this.newest) this.newest = revision
    this.count++
    if (!isTombstoneAt(source, pointerAt)) this.live++
  }
}

const sizeOf = (key: KeyString, shared: number, { pointerAt, pointerEnd }: PointerBytes): number =>
  HEADER_BYTES + key.length - shared + pointerEnd - pointerAt

const capacityFor = (bytes: number): number =>
  bytes > GROWTH_BYTES
    ? Math.ceil(bytes / GROWTH_BYTES) * GROWTH_BYTES
    : Math.max(CAPACITY_MIN, 2 ** (32 - Math.clz32(bytes - 1)))

/** Builds lists from ascending keys, in a buffer that it reuses. */
export class ListBuilder {
  readonly #list = new PointerList()
  #previous: KeyString = ''

  get end(): number {
    return this.#list.end
  }

  get count(): number {
    return this.#list.count
  }

  /** The shortest bound that is above all keys so far, and not above `key`. */
  boundBefore(key: KeyString): KeyString {
    return key.slice(0, sharedLength(this.#previous, key) + 1)
  }

  add(key: KeyString, entry: ListEntry): void {
    this.#list.append(key, sharedLength(this.#previous, key), entry, entry.isNew)
    this.#previous = key
  }

  /** Returns the list, and starts the next one. */
  finish(): PointerList {
    this.#previous = ''
    return this.#list.take()
  }
}

const NAME = Buffer.alloc(NAME_BYTES_MAX)
const NAME_VIEW = new DataView(NAME.buffer, NAME.byteOffset, NAME.length)

/**
 * Visits the entries of a list without allocating. All cursors share the buffer for the current name, so only the
 * latest one is valid, and only until its list changes.
 */
export class ListCursor implements ListEntry {
  readonly bytes: Buffer
  readonly name = NAME
  readonly nameView = NAME_VIEW
  nameLength = 0
  isNew = false
  pointerAt = 0
  pointerEnd = 0
  readonly #end: number

  /** Visits the keys from `from` up to, but not including, `to`. */
  constructor(list: PointerList, from?: KeyString, to?: KeyString) {
    this.bytes = list.bytes
    this.#end = to === undefined ? list.end : list.seek(to).at
    if (from === undefined) return
    const { at, sharedBefore } = list.seek(from)
    this.pointerEnd = at
    // `from` lies between the first name and its predecessor, so it starts with their common prefix.
    putLatin1(NAME, 0, from.slice(0, sharedBefore))
  }

  /** Moves to the next entry. Returns false if there is none. */
  next(): boolean {
    const { bytes, pointerEnd: at } = this
    if (at >= this.#end) return false
    const pointerAt = pointerOffset(bytes, at)
    let length = lengthAt(bytes, at)
    if (pointerAt - at > LOOPED_BYTES_MAX) length += bytes.copy(NAME, length, at + HEADER_BYTES, pointerAt)
    else for (let from = at + HEADER_BYTES; from < pointerAt; from++) NAME[length++] = bytes[from]!
    this.isNew = isNewAt(bytes, at)
    this.nameLength = length
    this.pointerAt = pointerAt
    this.pointerEnd = pointerAt + lengthAt(bytes, at + 4)
    return true
  }

  /** Like `next`, but skips the keys that were deleted at or before `revision`, without copying their names. */
  nextAt(revision: Revision): boolean {
    const { bytes } = this
    const end = this.#end
    let at = this.pointerEnd
    while (at < end) {
      const pointerAt = pointerOffset(bytes, at)
      if (!isTombstoneAt(bytes, pointerAt) || revisionOfPointerAt(bytes, pointerAt) > revision) break
      const next = pointerAt + lengthAt(bytes, at + 4)
      // Only the part that the next name shares is needed.
      const needed = next < end ? lengthAt(bytes, next) : 0
      for (let nth = lengthAt(bytes, at), from = at + HEADER_BYTES; nth < needed; nth++) NAME[nth] = bytes[from++]!
      at = next
    }
    this.pointerEnd = at
    return this.next()
  }

  get isTombstone(): boolean {
    return isTombstoneAt(this.bytes, this.pointerAt)
  }

  get revision(): Revision {
    return revisionOfPointerAt(this.bytes, this.pointerAt)
  }

  key(): KeyString {
    return NAME.toString('latin1', 0, this.nameLength)
  }

  decode(): ScannedKey {
    const pointer = readPointer(new ByteReader(this.bytes, this.pointerAt, this.pointerEnd))
    return { key: this.key(), known: { pointer, record: undefined } }
  }
}
