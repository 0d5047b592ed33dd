// One file on the simulated disk: its visible content, its durable content, and the unsynced writes, any part of which
// may survive a crash. The only guarantee is that a 512-byte sector is written atomically.
import type { Prng } from '../lib/prng.ts'

const SECTOR_BYTES = 512

/** Which unsynced data survives a crash: all, none, a random subset, or all except the end of the last write. */
export type Survival =
  | { readonly keep: 'all' }
  | { readonly keep: 'none' }
  | { readonly keep: 'random'; readonly prng: Prng }
  | { readonly keep: 'torn'; readonly bytesOfLastWrite: number }

interface UnsyncedChange {
  readonly number: number
  readonly position: number
  /** Undefined for a truncation to `position`. */
  readonly bytes: Uint8Array | undefined
}

export class SimulatedFile {
  #content: Buffer
  #durable: Buffer
  #unsynced: UnsyncedChange[] = []
  #changes = 0

  constructor(content: Buffer = Buffer.alloc(0)) {
    this.#content = content
    this.#durable = Buffer.from(content)
  }

  get content(): Buffer {
    return this.#content
  }

  get lastWriteNumber(): number {
    return this.#changes
  }

  clone(): SimulatedFile {
    return new SimulatedFile(Buffer.from(this.#content))
  }

  read(target: Uint8Array, position: number): number {
    return this.#content.copy(target, 0, position, Math.min(this.#content.length, position + target.length))
  }

  /** The write is visible immediately and durable after a sync. Returns its change number. */
  write(bytes: Uint8Array, position: number): number {
    const change = { number: ++this.#changes, position, bytes: new Uint8Array(bytes) }
    this.#unsynced.push(change)
    this.#content = applied(this.#content, change)
    return change.number
  }

  truncate(sizeBytes: number): void {
    const change = { number: ++this.#changes, position: sizeBytes, bytes: undefined }
    this.#unsynced.push(change)
    this.#content = applied(this.#content, change)
  }

  flipBit(byte: number, bit: number): void {
    for (const copy of new Set([this.#content, this.#durable])) if (byte < copy.length) copy[byte]! ^= 1 << bit
  }

  /** Makes one write durable. Others may still be in progress. */
  syncWrite(number: number): void {
    const change = this.#unsynced.find((candidate) => candidate.number === number)
    if (change === undefined) return
    this.#durable = applied(this.#durable, change)
    this.#unsynced = this.#unsynced.filter((candidate) => candidate !== change)
  }

  /** Makes all changes up to this number durable. */
  syncUpTo(number: number): void {
    for (const change of this.#unsynced) {
      if (change.number <= number) this.#durable = applied(this.#durable, change)
    }
    this.#unsynced = this.#unsynced.filter((change) => change.number > number)
  }

  /**
   * Returns the file as it is after a crash. `hadLastWrite` is true if this file received the disk's last write, which
   * the mode `torn` truncates.
   */
  survivor(survival: Survival, hadLastWrite: boolean): SimulatedFile {
    let content: Buffer = Buffer.from(this.#durable)
    const last = this.#unsynced.at(-1)
    for (const change of this.#unsynced) {
      switch (survival.keep) {
        case 'none':
          break
        case 'all':
          content = applied(content, change)
          break
        case 'random':
          for (const piece of sectors(change)) if (survival.prng.chance(1, 2)) content = applied(content, piece)
          break
        case 'torn': {
          const isTorn = hadLastWrite && change === last && change.bytes !== undefined
          const bytes = isTorn ? change.bytes.subarray(0, survival.bytesOfLastWrite) : change.bytes
          content = applied(content, { ...change, bytes })
          break
        }
      }
    }
    return new SimulatedFile(content)
  }
}

/** Applies a change. Reuses the buffer unless the file is truncated or grows. */
function applied(content: Buffer, change: UnsyncedChange): Buffer {
  if (change.bytes === undefined) return resized(content, change.position)
  const end = change.position + change.bytes.length
  const target = end > content.length ? extended(content, end) : content
  target.set(change.bytes, change.position)
  return target
}

/** Allocations that belong to one file, and contain only zeros after its end. */
const RESERVED = new WeakSet<ArrayBufferLike>()

/** Reserves twice the space, so that a file that grows in small steps is not copied each time. */
function extended(content: Buffer, length: number): Buffer {
  const hasRoom = RESERVED.has(content.buffer) && length <= content.buffer.byteLength
  const { buffer } = hasRoom ? content : resized(content, 2 * length)
  RESERVED.add(buffer)
  return Buffer.from(buffer, 0, length)
}

function resized(content: Buffer, length: number): Buffer {
  const target = Buffer.alloc(length)
  content.copy(target, 0, 0, Math.min(content.length, length))
  return target
}

/** Splits a change at sector boundaries. */
function sectors(change: UnsyncedChange): UnsyncedChange[] {
  const { bytes, position } = change
  if (bytes === undefined || bytes.length === 0) return [change]
  const pieces: UnsyncedChange[] = []
  for (let at = 0; at < bytes.length;) {
    const length = Math.min(SECTOR_BYTES - ((position + at) % SECTOR_BYTES), bytes.length - at)
    pieces.push({ number: change.number, position: position + at, bytes: bytes.subarray(at, at + length) })
    at += length
  }
  return pieces
}
