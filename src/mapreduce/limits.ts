// Size limits of a job, in bytes unless stated otherwise.

export const LIMITS = {
  /** Input size of a map task. It is increased if the job would otherwise exceed `mapTasksMax`. */
  splitBytes: 16 * 1_048_576,
  /** Maximum input size of a map task. The input plus the longest line must fit in a V8 string. */
  splitBytesMax: 256 * 1_048_576,
  /** A job has about five keys per task. They are deleted in one operation, which the store limits to 50,000 keys. */
  mapTasksMax: 8_000,
  reducersMax: 1_000,
  /** Number of files in one map task. Their names are stored in a single value. */
  piecesMax: 1_000,
  /** Total length of the file names in one map task, in characters. */
  planTextMax: 262_144,
  lineBytesMax: 32 * 1_048_576,
  /** Estimated size of the pairs that a map task buffers before spilling them to disk. */
  collectedMax: 64 * 1_048_576,
  /** Number of sorted runs merged in one pass. */
  mergedMax: 128,
  /** Total size of the read buffers in one merge pass. */
  mergeBuffers: 32 * 1_048_576,
} as const
