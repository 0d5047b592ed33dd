// Types of log entry payloads. An entry holds the commands from one turn of the leader's event loop, grouped by the
// process that submitted them.
import type { Command } from './commands.ts'
import type { AuthStamp } from './auth-stamp.ts'

/** Identifies the process that submitted a group, so that the process recognizes its own group during apply. */
export interface GroupTag {
  /** 16 hex digits. */
  readonly member: string
  readonly boot: number
  /** The sequence number of the group within this boot. 0 marks commands that the leader issued itself. */
  readonly number: number
}

export interface CommandGroup {
  readonly tag: GroupTag
  /** Undefined while auth is off, and for commands that the leader issued itself. */
  readonly authStamp: AuthStamp | undefined
  readonly commands: readonly Command[]
}

/** The decoded payload of a `normal` entry. */
export interface EntryBatch {
  readonly clusterTimeMs: number
  /** The leader's wall-clock time in Unix milliseconds. Present from cluster version 5. */
  readonly wallMs?: number | undefined
  readonly groups: readonly CommandGroup[]
}
