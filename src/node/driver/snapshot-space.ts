// Remembers that a snapshot did not fit on this node's disk. The leader offers the next one after an election timeout.
// Accepting each would fill the disk again and again, and keep the link busy, so the node pauses between attempts.
import { isOutOfSpace } from '../../lib/errors.ts'
import { SNAPSHOT_SPARE_BYTES } from '../../api/limits.ts'
import type { Prng } from '../../lib/prng.ts'
import type { LogIndex, RaftNode } from '../../raft/index.ts'
import type { Clock, DiskSpace, Logger, StateStorage } from '../ports.ts'

export interface SnapshotSpaceDeps {
  readonly states: StateStorage
  readonly diskSpace: DiskSpace
  readonly clock: Clock
  readonly prng: Prng
  readonly logger: Logger
}

interface SpaceFailure {
  readonly reason: string
  /** The end of the log at the time. Once the state is beyond it, the node has caught up without a snapshot. */
  readonly lastIndex: LogIndex
  /** The free space at the start of the attempt. */
  readonly freeBytes: number
  readonly retryAtMs: number
}

/** The pause ends even without more free space, because the leader's state may have shrunk. */
const PAUSE_MS_MIN = 60_000

export class SnapshotSpace {
  readonly #deps: SnapshotSpaceDeps
  readonly #raft: RaftNode
  #failure: SpaceFailure | undefined

  constructor(deps: SnapshotSpaceDeps, raft: RaftNode) {
    this.#deps = deps
    this.#raft = raft
  }

  /** Describes the failure until a snapshot has fit, or the node has caught up without one. */
  get fault(): string | undefined {
    const failure = this.#failure
    return failure !== undefined && this.#deps.states.current.meta.index <= failure.lastIndex
      ? failure.reason
      : undefined
  }

  /** Runs `receive`, which must delete its partial copy if it fails. During a pause, it rejects instead. */
  async attempt<T>(receive: () => Promise<T>): Promise<T> {
    const { diskSpace, clock, prng, logger } = this.#deps
    const [failure, startedAtMs, freeBytes] = [this.#failure, clock.now(), await diskSpace.freeBytes()]
    if (
      failure !== undefined &&
      startedAtMs < failure.retryAtMs &&
      freeBytes < failure.freeBytes + SNAPSHOT_SPARE_BYTES
    )
      throw new Error(failure.reason)
    try {
      const received = await receive()
      this.#failure = undefined
      return received
    } catch (error) {
      if (!isOutOfSpace(error)) throw error
      const reason = `the snapshot does not fit into the ${Math.floor(freeBytes / 1_048_576)} MiB of free disk space`
      // Stores that share a disk may fit one at a time. The random part keeps them from failing together again.
      const pauseMs = PAUSE_MS_MIN + prng.between(0, Math.ceil(4 * (clock.now() - startedAtMs)))
      this.#failure = { reason, lastIndex: this.#raft.lastIndex, freeBytes, retryAtMs: clock.now() + pauseMs }
      logger.warn(
        { reason, pauseMs },
        'aborted a snapshot before the disk was full: free up space, or use a larger disk',
      )
      throw new Error(reason, { cause: error })
    }
  }
}
