// The past of a key: its last values before the current one. They stay readable when history is compacted, whatever other keys do. The pointer has
// their places, so a change decides without a read which value enters the past and which one leaves it. All inputs are in the log: the pasts of all
// nodes are equal.
import { ByteReader, ByteWriter } from '../lib/bytes.ts'
import type { KeyString } from '../lib/bytes.ts'
import { KV_LIMITS } from './limits.ts'
import type { KeyPointer, KeyRecord, PastMarks, Revision, RevisionId } from './types.ts'

export interface Past {
  readonly count: number
  /** What its values count together. */
  readonly weight: number
  /** Revision of the oldest value. */
  readonly from: Revision
  /** The revision that replaced the newest value. */
  readonly end: Revision
  /** The values, oldest first. Each has its weight, how long it stood in revisions, and if they are not zero, the revisions since the one before, and its sub. */
  readonly bytes: Uint8Array
}

/** A value was current from its revision up to `end`, exclusive. */
export interface PastValue {
  readonly at: RevisionId
  readonly end: Revision
  readonly weight: number
}

/** What a change does to the past of its key. */
export interface PastStep {
  /** The value that the change replaces enters the past. */
  readonly keepsReplaced: boolean
  /** Values that leave it, oldest first. */
  readonly left: readonly RevisionId[]
}

const HAS_SUB = 1
const HAS_GAP = 2

/** Reads the values of a past, oldest first. */
class PastReader {
  readonly #reader: ByteReader
  #next: Revision
  #isFirst = true

  constructor({ bytes, from }: Past) {
    this.#reader = new ByteReader(bytes)
    this.#next = from
  }

  /** Position of the next value in the bytes. */
  get offset(): number {
    return this.#reader.offset
  }

  next(): PastValue | undefined {
    const reader = this.#reader
    if (reader.remaining === 0) return undefined
    const head = reader.varint()
    const gap = (head & HAS_GAP) === 0 ? 0 : reader.varint()
    // The value before the oldest one has left, so its distance means nothing any more.
    const revision = this.#isFirst ? this.#next : this.#next + gap
    this.#isFirst = false
    const end = revision + reader.varint()
    this.#next = end
    return { at: { revision, sub: (head & HAS_SUB) === 0 ? 0 : reader.varint() }, end, weight: Math.floor(head / 4) }
  }
}

/** Oldest first. */
export function valuesOf(past: Past | undefined): readonly PastValue[] {
  if (past === undefined) return []
  const values: PastValue[] = []
  const reader = new PastReader(past)
  for (let value = reader.next(); value !== undefined; value = reader.next()) values.push(value)
  return values
}

/** What a value counts towards the limits: its bytes and those around it, in units. */
export const weightOf = ({ key, value, contentType }: Pick<KeyRecord, 'key' | 'value' | 'contentType'>): number =>
  Math.ceil((KV_LIMITS.pastValueBytes + key.length + contentType.length + (value?.length ?? 0)) / UNIT_BYTES)

/** The unit of weights. */
export const UNIT_BYTES = 256
const WEIGHT_MAX = KV_LIMITS.pastBytesMax / UNIT_BYTES
const BRIEF_WEIGHT_MAX = KV_LIMITS.pastBriefBytesMax / UNIT_BYTES

/** About how many values the pasts of all keys have, if they are short. */
export const valuesIn = ({ weight }: PastMarks): number => Math.floor((weight * UNIT_BYTES) / KV_LIMITS.pastValueBytes)

/** The weight of a value from before cluster version 5, whose size is unknown. */
const WEIGHT_UNKNOWN = 16

const EMPTY: readonly RevisionId[] = []
const NOTHING_LEFT: PastStep = { keepsReplaced: true, left: EMPTY }

export interface Room {
  /** The weight of all pasts. */
  readonly weight: number
  /** Cluster time in seconds. */
  readonly nowS: number
}

/** The past after a change, and what the change does to it. Undefined as step: the replaced value does not enter, and none leaves. */
export interface PastChange {
  readonly past: Past | undefined
  readonly step: PastStep | undefined
}

export const NO_PAST: PastChange = { past: undefined, step: undefined }

/**
 * A change at `revision` replaces the value of `last`; the past of the key is `before`.
 *
 * A past grows only while its weight is below what is free of the limit of all pasts. So the pasts that grow share the limit evenly, and some of it
 * is always free for others. Beyond that, a value takes the place of the oldest ones. This costs a few percent of a write. So the values of busy keys
 * soon stay out.
 */
export function pastAfter(before: Past | undefined, last: KeyPointer, revision: Revision, room: Room): PastChange {
  const weight = last.weight ?? WEIGHT_UNKNOWN
  const isBrief = last.sinceS !== undefined && room.nowS - last.sinceS < KV_LIMITS.pastBriefS
  const own = before?.weight ?? 0
  const free = (isBrief ? BRIEF_WEIGHT_MAX : WEIGHT_MAX) - room.weight
  if (isBrief && last.changes > KV_LIMITS.pastBriefChangesMax) return before === undefined ? NO_PAST : fading(before)
  const most = isBrief ? free : Math.max(own, free)
  // A value that was replaced in its own revision was never to be seen.
  const isLeftOut = weight > most || (isBrief && own + weight > most) || last.at.revision === revision
  if (isLeftOut) return before === undefined ? NO_PAST : { past: before, step: undefined }
  if (before === undefined || (before.count < KV_LIMITS.pastValuesMax && own + weight <= most))
    return { past: joined(before, last.at, revision, weight), step: NOTHING_LEFT }
  const { rest, left } = shortened(before, KV_LIMITS.pastValuesMax - 1, most - weight)
  return { past: joined(rest, last.at, revision, weight), step: { keepsReplaced: true, left } }
}

function fading(past: Past): PastChange {
  const { rest, left } = shortened(past, past.count - 1, past.weight)
  return { past: rest, step: { keepsReplaced: false, left } }
}

/** Removes the oldest values until there are so few, which weigh so little. */
function shortened(
  past: Past,
  countMax: number,
  weightMax: number,
): { rest: Past | undefined; left: readonly RevisionId[] } {
  const reader = new PastReader(past)
  const left: RevisionId[] = []
  let { count, weight } = past
  while (count > countMax || weight > weightMax) {
    const value = reader.next()!
    left.push(value.at)
    count--
    weight -= value.weight
  }
  if (count === 0) return { rest: undefined, left }
  const { offset } = reader
  const from = reader.next()!.at.revision
  return { rest: { count, weight, from, end: past.end, bytes: past.bytes.subarray(offset) }, left }
}

/** Adds the value that was at `at` until `end`. */
function joined(past: Past | undefined, { revision, sub }: RevisionId, end: Revision, weight: number): Past {
  const gap = past === undefined ? 0 : revision - past.end
  const length = past?.bytes.length ?? 0
  const writer = new ByteWriter(length + 16)
  if (past !== undefined) writer.bytes(past.bytes)
  writer.varint(weight * 4 + (gap === 0 ? 0 : HAS_GAP) + (sub === 0 ? 0 : HAS_SUB))
  if (gap !== 0) writer.varint(gap)
  writer.varint(end - revision)
  if (sub !== 0) writer.varint(sub)
  return {
    count: (past?.count ?? 0) + 1,
    weight: (past?.weight ?? 0) + weight,
    from: past?.from ?? revision,
    end,
    bytes: writer.finish(),
  }
}

/** The weight of a tombstone record. */
export const tombstoneWeightOf = (key: KeyString): number => weightOf({ key, value: undefined, contentType: '' })

/**
 * The retained versions after a change that must keep what it replaces: a retained deletion keeps the deleted value,
 * and the next change of that key keeps the tombstone.
 */
export function pastKeeping(
  before: Past | undefined,
  last: KeyPointer,
  revision: Revision,
  weight: number,
): PastChange {
  if (before === undefined) return { past: joined(undefined, last.at, revision, weight), step: NOTHING_LEFT }
  const { rest, left } = shortened(before, KV_LIMITS.pastValuesMax - 1, Infinity)
  return { past: joined(rest, last.at, revision, weight), step: { keepsReplaced: true, left } }
}

/**
 * The retained versions after the deletion of `last`, and whether the key was short-lived. Undefined if the deletion
 * cannot be retained, because the key is busy or all retained versions together have reached their limit.
 */
export function pastAfterDeletion(
  before: Past | undefined,
  last: KeyPointer,
  revision: Revision,
  room: Room,
): (PastChange & { readonly isBrief: boolean }) | undefined {
  const weight = last.weight ?? WEIGHT_UNKNOWN
  const isBrief = last.sinceS !== undefined && room.nowS - last.sinceS < KV_LIMITS.pastBriefS
  const isBusy = isBrief && last.changes > KV_LIMITS.pastBriefChangesMax
  if (isBusy || room.weight + weight > WEIGHT_MAX || last.at.revision === revision) return undefined
  const { past, step } = pastKeeping(before, last, revision, weight)
  return { past, step, isBrief: isBrief && before === undefined }
}

/** Whether a record is the tombstone of a retained deletion. */
export const isRetainedDeletion = ({ value, pastStep }: KeyRecord): boolean =>
  value === undefined && pastStep?.keepsReplaced === true

/** A deletion that is not retained ends the past of its key. */
export const endOfPast = (past: Past): PastStep => ({
  keepsReplaced: false,
  left: valuesOf(past).map(({ at }) => at),
})
