// The polling loop of every command that waits for the cluster. It gives up when nothing has improved for too long.
// Only a new best value counts, so that a node that merely runs, keeps up with writes, or restarts its copy again and
// again cannot extend the wait forever.
import { setTimeout as sleep } from 'node:timers/promises'
import { ClientError } from '../../client/index.ts'
import type { CommandContext } from './run-command.ts'
import { withConnection } from './suggested-command.ts'
import { WaitLine } from './wait-line.ts'

const POLL_MS = 250
const STALLED_MS = 60_000

class WaitProgress {
  /** When a measure last improved. */
  atMs = performance.now()
  readonly #best = new Map<string, number>()

  /** Higher values are better. Without a value, it records that a step has been reached. */
  record(measure: string, value = 0): void {
    if (value <= (this.#best.get(measure) ?? -Infinity)) return
    this.#best.set(measure, value)
    this.atMs = performance.now()
  }

  /** A new leader starts a copy again, so `copy` must identify the leader. The lag grows until the copy is complete. */
  recordCopy(copy: string, snapshotBytes = 0, lagEntries?: number): void {
    if (snapshotBytes > 0) this.record(copy, snapshotBytes)
    if (lagEntries !== undefined) this.record(`${copy} after ${this.#best.get(copy)}`, -lagEntries)
  }
}

export interface Waiting {
  /** Starts with `waiting for`. */
  readonly text: string
  readonly problems?: readonly string[]
  /** How long to wait without progress. The default is a minute. */
  readonly limitMs?: number
}

/** Polls until there is a result. Rejects with TIMEOUT if the wait has stalled. */
export async function waitWithProgress<T>(
  { io, connection, signal }: CommandContext,
  json: true | undefined,
  poll: (progress: WaitProgress) => Promise<{ readonly result: T } | Waiting>,
): Promise<T> {
  const [line, progress] = [new WaitLine(io.stderr, json), new WaitProgress()]
  try {
    for (;;) {
      const state = await poll(progress)
      if ('result' in state) return state.result
      const { text, problems = [], limitMs = STALLED_MS } = state
      if (performance.now() - progress.atMs > limitMs) {
        const message = [`gave up ${text} after ${limitMs / 1_000} s without progress.`, ...problems].join(' ')
        throw new ClientError('TIMEOUT', message, { outcome: 'unknown', retryable: true })
      }
      await line.show(problems.length === 0 ? text : `${text}: ${withConnection(connection, problems.join(' '))}`)
      // After an abort, the next poll rejects.
      await sleep(POLL_MS, undefined, { signal }).catch(() => {})
    }
  } finally {
    await line.end()
  }
}

/** Resolves with undefined if the request fails in a way that the next poll may not. */
export const unlessRetryable = <T>(request: Promise<T>): Promise<T | undefined> =>
  request.catch((error: unknown) => {
    if (error instanceof ClientError && error.retryable) return undefined
    throw error
  })
