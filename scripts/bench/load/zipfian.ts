// The key distribution and operation mix of the YCSB core workloads. Ranks are Zipfian, and a hash maps each rank to a
// key, so that the popular keys are spread over the key space.
import { randomFrom } from './requests.ts'

export const ZIPFIAN_CONSTANT = 0.99
/** Ranks are drawn from a range that is much larger than the key space, so the skew does not depend on its size. */
const RANKS = 1e10
/** The sum of `1 / rank ** ZIPFIAN_CONSTANT` over all ranks. */
const ZETA = 26.46902820178302
const ZETA_OF_TWO = 1 + 0.5 ** ZIPFIAN_CONSTANT
const ETA = (1 - (2 / RANKS) ** (1 - ZIPFIAN_CONSTANT)) / (1 - ZETA_OF_TWO / ZETA)

const FNV_OFFSET = 0xcbf29ce484222325n
const FNV_PRIME = 0x100000001b3n

/**
 * Maps a uniform number in [0, 1) to a rank, of which 0 is the most popular. The method is from Gray et al., "Quickly
 * Generating Billion-Record Synthetic Databases": exact for the first two ranks, and approximate for the others.
 */
export function zipfianRank(uniform: number): number {
  if (uniform * ZETA < 1) return 0
  if (uniform * ZETA < ZETA_OF_TWO) return 1
  return Math.floor(RANKS * (ETA * uniform - ETA + 1) ** (1 / (1 - ZIPFIAN_CONSTANT)))
}

/** Returns the absolute value of the signed 64-bit FNV-1a hash of the rank's eight bytes, lowest byte first. */
export function scramble(rank: number): bigint {
  let hash = FNV_OFFSET
  for (let rest = rank, at = 0; at < 8; at++, rest = Math.floor(rest / 256))
    hash = BigInt.asIntN(64, (hash ^ BigInt(rest % 256)) * FNV_PRIME)
  return hash < 0n ? -hash : hash
}

export interface SequenceOptions {
  readonly length: number
  readonly keys: number
  /** The fraction of operations that are reads. The others are updates. */
  readonly readShare: number
  readonly seed: number
}

/**
 * Returns operations in the encoding that both wrk's script and the Go generator read: `n` reads key number `n`, and
 * `keys + n` updates it.
 */
export function operationSequence({ length, keys, readShare, seed }: SequenceOptions): number[] {
  const random = randomFrom(seed)
  return Array.from({ length }, () => {
    const key = Number(scramble(zipfianRank(random())) % BigInt(keys))
    return random() < readShare ? key : keys + key
  })
}
