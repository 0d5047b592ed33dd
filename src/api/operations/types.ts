// Types that describe a row of the operation table.
import type { KeyString } from '../../lib/bytes.ts'
import type { KeyRange } from '../commands.ts'
import type { Codec } from '../codec/layout.ts'

/**
 * Reserved numbers that appear in place of an operation number. They introduce a read in a batch
 * (../codec/batch-reads.ts), the authorization stamp of a group (../auth-stamp.ts), and the annotation of the next
 * command (../change-metadata.ts).
 */
export const READ_NUMBER = 18
export const AUTH_STAMP_NUMBER = 23
export const ANNOTATION_NUMBER = 24

/** How a command accesses a key or a range. */
export interface KeyAccess {
  /**
   * The permissions that the client needs on the key. It needs `read` if it can learn anything about the value, from
   * the result or from another key that the command writes.
   */
  readonly requires: readonly ('read' | 'write')[]
  readonly writes: 'value' | 'deletion' | 'nothing'
  /** Apply needs the current values, not just their revisions. */
  readonly needsValues: boolean
  /** What the result reveals about the current state. Entries can be arbitrarily large. */
  readonly reveals: 'nothing' | 'a number' | 'entries'
  /** The range is searched for a single entry. */
  readonly selectsOne?: boolean
}

/** A visitor for the keys and ranges that a command accesses. */
export interface KeyVisitor {
  key(key: KeyString, use: KeyAccess): void
  /** `keysMax` is set if only that many keys at one end of the range are read. */
  range(range: KeyRange, use: KeyAccess, keysMax?: number): void
}

/** A command's effect on disk usage, not counting its temporary log entry. `removes` includes what deletes need. */
export type Growth = 'adds' | 'removes' | 'keeps'

export interface Operation<C> {
  /** The first byte of the encoded command. Numbers are never reused, and the reserved ones above are not available. */
  readonly number: number
  /** The lowest cluster version in which the operation may be proposed. */
  readonly since: number
  /**
   * Where the operation is allowed.
   * - `alone`: only as a top-level command.
   * - `inside`: only in a transaction.
   * - `anywhere`: in both positions.
   * - `leader`: only as a top-level command that the leader issues itself.
   */
  readonly usage: 'anywhere' | 'alone' | 'inside' | 'leader'
  readonly codec: Codec<C>
  /**
   * Visits every key and range that the command reads or writes. Permissions, prefetching, apply cost and transaction
   * validation are derived from it.
   */
  readonly touches: (command: C, touches: KeyVisitor) => void
  /** The command writes many keys, or keys that depend on the state, so apply executes it in a step of its own. */
  readonly isExclusive: boolean
  /** Apply cost in addition to that of the visited keys, in units of one value read. Ignored in a transaction. */
  readonly work: number
  /** A small command can make apply write a whole stored value. Such operations cost more, also in a transaction. */
  readonly countsAsAppend: boolean
  /** `by-keys` means `adds` if the command writes a value, and `removes` otherwise. */
  readonly growth: Growth | 'by-keys'
}

/** The apply cost of scanning a range. One entry has room for four scans. */
export const SCAN = 16

/** What most rows have in common. `touches` is absent, because every row must state its keys. */
export const ROW_DEFAULTS = {
  usage: 'anywhere',
  isExclusive: false,
  work: 0,
  countsAsAppend: false,
  growth: 'by-keys',
} as const
