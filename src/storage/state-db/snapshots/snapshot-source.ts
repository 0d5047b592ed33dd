// What snapshots and scrubs need from the store that they read.
import type { Clock } from '../../../node/ports.ts'
import type { Engine } from '../disk/engine.ts'
import type { DigestShares } from './state-check.ts'

/** An immutable copy of a state. */
export interface CopiedState {
  readonly engine: Engine
  /** The location of the copy, for use in messages. */
  readonly where: string
  /** Closes and removes the copy. */
  dispose(): Promise<void>
}

export interface SnapshotSource extends DigestShares {
  /** The location of the state, for use in messages. */
  readonly where: string
  /**
   * Copies the state as of the last batch. An error does not mark the store as failed, because the disk may just be
   * full.
   */
  readonly copy: () => Promise<CopiedState>
  /** Runs an engine call. Any error marks the store as failed. */
  readonly run: <T>(call: () => Promise<T>) => Promise<T>
  /** Counts foreground operations; see disk/foreground-activity.ts. */
  readonly operationCount: () => number
  readonly clock: Clock
}
