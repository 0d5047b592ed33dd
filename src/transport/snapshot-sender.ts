// Sends a snapshot to a peer on a dedicated connection, as fast as the peer consumes it.
import { messageOf } from '../lib/errors.ts'
import { AssertionError } from '../lib/assert.ts'
import type { MemberInfo, StateSnapshot } from '../node/ports.ts'
import type { Term } from '../raft/types.ts'
import type { PeerConnection, FrameHandler } from './connection.ts'
import { dial, type DialAttempt } from './dial.ts'
import type { TransportEnvironment } from './environment.ts'
import { FRAME, type Frame } from './frame.ts'
import {
  decodeSnapshotDone,
  encodeSnapshotAbort,
  encodeSnapshotBegin,
  encodeSnapshotChunk,
  encodeSnapshotEnd,
  rejectFrame,
} from './link-codec.ts'

export class SnapshotSender {
  readonly #environment: TransportEnvironment
  readonly #member: MemberInfo
  /** The result of the current transfer: the peer's response, or the failure that ended the transfer. */
  #outcome: PromiseWithResolvers<void> | undefined
  #attempt: DialAttempt | undefined

  constructor(environment: TransportEnvironment, member: MemberInfo) {
    this.#environment = environment
    this.#member = member
  }

  /** Sends the snapshot. The caller remains responsible for closing it. */
  async send(term: Term, snapshot: StateSnapshot): Promise<void> {
    const { counters } = this.#environment
    if (this.#outcome !== undefined)
      throw new Error(`a snapshot transfer to ${this.#member.name} is already in progress`)
    const outcome = Promise.withResolvers<void>()
    this.#outcome = outcome
    // Avoids an unhandled rejection if the promise is rejected before it is awaited.
    outcome.promise.catch(() => {})
    try {
      const connection = await this.#connect(outcome)
      await this.#stream(connection, term, snapshot, outcome)
      counters.add('snapshots_sent')
    } catch (error) {
      counters.add('snapshots_failed')
      throw error
    } finally {
      this.#outcome = undefined
      this.#attempt?.close('the snapshot transfer has ended')
      this.#attempt = undefined
    }
  }

  close(reason: string): void {
    this.#outcome?.reject(new Error(reason))
    this.#attempt?.close(reason)
  }

  async #connect(outcome: PromiseWithResolvers<void>): Promise<PeerConnection> {
    const up = Promise.withResolvers<PeerConnection>()
    const name = this.#member.name
    this.#attempt = dial(this.#environment, this.#member, 'snapshot', {
      onAccepted: ({ connection }) => {
        up.resolve(connection)
        return this.#handler(outcome)
      },
      onRejected: (rejected) =>
        up.reject(
          new Error(`${rejected.by === 'us' ? 'this node rejected' : 'rejected by'} ${name}: ${rejected.detail}`),
        ),
      onFailed: (reason) => up.reject(new Error(`cannot reach ${name}: ${reason}`)),
    })
    return up.promise
  }

  #handler(outcome: PromiseWithResolvers<void>): FrameHandler {
    const name = this.#member.name
    const received = (frame: Frame): void => {
      if (frame.type !== FRAME.snapshotDone) rejectFrame(frame, 'snapshot')
      const failure = decodeSnapshotDone(frame)
      if (failure === undefined) outcome.resolve()
      else outcome.reject(new Error(`${name} could not install the snapshot: ${failure}`))
    }
    return {
      onFrame: received,
      onClose: (reason) => outcome.reject(new Error(`the connection to ${name} was lost: ${reason}`)),
    }
  }

  /** The peer may respond before the stream ends, if it has failed or no longer needs the snapshot. */
  async #stream(
    connection: PeerConnection,
    term: Term,
    snapshot: StateSnapshot,
    outcome: PromiseWithResolvers<void>,
  ): Promise<void> {
    let isSettled = false
    const settled = outcome.promise.then(
      () => (isSettled = true),
      () => (isSettled = true),
    )
    const { limits } = this.#environment
    const idle = this.#watchIdle(connection)
    try {
      connection.send(encodeSnapshotBegin(term))
      let sequence = 0
      for await (const chunk of snapshot.chunks()) {
        if (isSettled) break
        const frame = encodeSnapshotChunk(sequence, chunk)
        if (frame.bytes > limits.frameBytesMax)
          throw new RangeError(
            `a snapshot chunk of ${chunk.length} bytes does not fit into a frame of ${limits.frameBytesMax}`,
          )
        sequence++
        connection.send(frame)
        await Promise.race([settled, connection.room(limits.snapshotQueueBytesMax)])
        idle.moved()
      }
      idle.stop()
      if (!isSettled) connection.send(encodeSnapshotEnd(sequence))
      await outcome.promise
    } catch (error) {
      if (error instanceof AssertionError || isSettled) throw error
      await this.#abort(connection, messageOf(error), settled)
      throw new Error(`the snapshot to ${this.#member.name} failed: ${messageOf(error)}`, { cause: error })
    } finally {
      idle.stop()
    }
  }

  /** Sends the reason, and waits until the peer responds or `lastFrameMsMax` has passed. */
  async #abort(connection: PeerConnection, reason: string, settled: Promise<unknown>): Promise<void> {
    connection.send(encodeSnapshotAbort(reason))
    const { limits, clock } = this.#environment
    const late = Promise.withResolvers<void>()
    const timer = clock.after(limits.lastFrameMsMax, () => late.resolve())
    await Promise.race([settled, late.promise])
    timer.cancel()
  }

  /**
   * Closes the connection if the peer stops consuming chunks, because an open snapshot holds resources. The timer is
   * stopped after the last chunk.
   */
  #watchIdle(connection: PeerConnection): { moved(): void; stop(): void } {
    const { limits, clock } = this.#environment
    const watch = (): { cancel(): void } =>
      clock.after(limits.snapshotIdleMsMax, () =>
        connection.close(`the snapshot transfer made no progress for ${limits.snapshotIdleMsMax} ms`),
      )
    let timer = watch()
    return {
      moved: () => {
        timer.cancel()
        timer = watch()
      },
      stop: () => timer.cancel(),
    }
  }
}
