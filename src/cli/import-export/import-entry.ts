// The types that all import formats share.
import type { Key } from '../../client/index.ts'

export interface ImportedEntry {
  readonly key: Key
  readonly value: Uint8Array
  /** Normalized, so that it can be compared with that of a stored entry. Undefined for the default. */
  readonly contentType?: string | undefined
  readonly ttlMs?: number | undefined
  /** Whether the key had a lease. If `ttlMs` is undefined, the input does not include its TTL. */
  readonly hasLease: boolean
  /** Describes the corruption if the exporting tool has corrupted the entry. */
  readonly damage?: string | undefined
}

/** What cannot be detected from the content. */
export interface InputFormat {
  readonly nested?: true
  /** The paths of the nested objects that are stored in one key each. */
  readonly keepObject?: readonly string[]
}

/** The members that `--nested` has converted, by their paths in the file. */
export interface Flattening {
  /** The objects that became prefixes. */
  readonly split: readonly string[]
  /** The strings that are stored as JSON. */
  readonly quoted: readonly string[]
}

/** Parses chunks of input into entries. */
export interface EntryReader {
  /** Returns the entries that this chunk completes. Throws an {@link InputError} for invalid input. */
  push(chunk: Buffer): readonly ImportedEntry[]
  /** Signals the end of the input. */
  end(): InputEnd
}

export interface InputEnd {
  /** The entries that the end of the input completes. */
  readonly entries: readonly ImportedEntry[]
  /** Set if the input is incomplete. The text continues a sentence that starts with the input's name. */
  readonly incompleteness?: string | undefined
  /** Set if the input is valid, but may not mean what its author intended. */
  readonly warning?: string | undefined
  readonly flattening?: Flattening | undefined
}

/** The input is malformed. The message gives the position and the reason. */
export class InputError extends Error {
  override readonly name = 'InputError'
}
