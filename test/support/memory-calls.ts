// Long requests to the node in memory (watches, locks, observers), which the test answers.
import type { LockCommand, LockKind } from '../../src/api/commands.ts'
import type { CommandResult } from '../../src/api/command-results.ts'
import type { QuorateError } from '../../src/api/errors.ts'
import type { KeyString } from '../../src/lib/bytes.ts'
import type { LockQueueEntry, NodeWatchRequest, WatchSink } from '../../src/node/facade.ts'

/** A watch whose sink the test may call. */
export interface MemoryWatch {
  readonly request: NodeWatchRequest
  readonly sink: WatchSink
  resumed: number
  isCancelled: boolean
}

export interface MemoryAcquisition {
  readonly command: LockCommand
  readonly timeoutMs: number
  readonly done: (outcome: CommandResult | QuorateError) => void
  isAbandoned: boolean
}

export interface MemoryObservation {
  readonly kind: LockKind
  readonly name: KeyString
  readonly onHolder: (holder: LockQueueEntry | undefined, revision: number) => void
  isCancelled: boolean
}
