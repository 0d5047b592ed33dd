// Sums of hashes in BigInt arithmetic, as a reference that is independent of `HashSum`.
import type { Hash64 } from '../../src/lib/hash.ts'

export const toBigInt = ({ hi, lo }: Hash64): bigint => (BigInt(hi >>> 0) << 32n) | BigInt(lo >>> 0)
const toHash = (value: bigint): Hash64 => ({
  hi: Number(BigInt.asIntN(32, value >> 32n)),
  lo: Number(BigInt.asIntN(32, value)),
})

export const addHash = (a: Hash64, b: Hash64): Hash64 => toHash(toBigInt(a) + toBigInt(b))
export const subtractHash = (a: Hash64, b: Hash64): Hash64 => toHash(toBigInt(a) - toBigInt(b))
