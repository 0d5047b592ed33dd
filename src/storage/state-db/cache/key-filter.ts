// A blocked Bloom filter (Bloom 1970; Putze, Sanders and Singler 2007) of the keys in the database, outside the
// JavaScript heap. All bits of a key are in one cache line. A key that is not in the filter does not exist, which saves
// a disk lookup. A single key cannot be removed, so the filter counts its obsolete keys, and is rebuilt when there are
// too many (filter-rebuilder.ts).

/** A block has 256 bits, so one byte of the hash selects one bit. */
const BLOCK_WORDS = 8
const BITS_PER_KEY = 4
/**
 * A rebuild is due when the obsolete keys reach both limits. One key per byte causes about 3% of false positives. The
 * share of the last scan's keys amortizes the cost, even if the existing keys alone fill the filter.
 */
const OBSOLETE_KEYS_MAX = { perByte: 1, perScannedKey: 1 / 2 }

export class KeyFilter {
  readonly #words: Int32Array
  /** True until all keys on disk have been added. */
  #isPartial = true
  /** The pointers removed since the last scan began. */
  #obsoleteKeys = 0
  #obsoleteKeysMax = 0

  constructor(bytes: number) {
    this.#words = new Int32Array(Math.ceil(bytes / (4 * BLOCK_WORDS)) * BLOCK_WORDS)
  }

  get sizeBytes(): number {
    return this.#words.byteLength
  }

  add(hash: number): void {
    const words = this.#words
    const block = this.#blockOf(hash)
    for (let nth = 0, bits = mixed(hash); nth < BITS_PER_KEY; nth++, bits >>>= 8)
      words[block + ((bits >>> 5) & 7)]! |= 1 << (bits & 31)
  }

  /** Call once all keys on disk have been added. New keys must be added as they are written. */
  complete(scannedKeys: number): void {
    const { perByte, perScannedKey } = OBSOLETE_KEYS_MAX
    this.#obsoleteKeysMax = Math.max(this.sizeBytes * perByte, scannedKeys * perScannedKey)
    this.#isPartial = false
  }

  /** Call when keys lose their pointers. A deleted key keeps its pointer until its history is removed. */
  countObsolete(keys: number): void {
    this.#obsoleteKeys += keys
  }

  /** False while a scan fills the filter. Two scans must not overlap, or the first would complete the second's work. */
  get needsRebuild(): boolean {
    return !this.#isPartial && this.#obsoleteKeys >= this.#obsoleteKeysMax
  }

  /** The filter then excludes nothing until it is complete again. */
  clear(): void {
    this.#isPartial = true
    this.#obsoleteKeys = 0
    this.#words.fill(0)
  }

  mayContain(hash: number): boolean {
    if (this.#isPartial) return true
    const words = this.#words
    const block = this.#blockOf(hash)
    for (let nth = 0, bits = mixed(hash); nth < BITS_PER_KEY; nth++, bits >>>= 8)
      if ((words[block + ((bits >>> 5) & 7)]! & (1 << (bits & 31))) === 0) return false
    return true
  }

  #blockOf(hash: number): number {
    return Math.floor(((hash >>> 0) / 2 ** 32) * (this.#words.length / BLOCK_WORDS)) * BLOCK_WORDS
  }
}

/** Derives a second hash for the bits within a block, because the first hash selects the block. */
function mixed(hash: number): number {
  const product = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d)
  return product ^ (product >>> 12)
}
