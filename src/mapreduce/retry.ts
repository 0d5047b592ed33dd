// Retries calls to the store indefinitely, so that a temporary loss of the leader does not fail a long-running job.
import { setTimeout as sleep } from 'node:timers/promises'
import { ClientError } from '../client/index.ts'

const PAUSE_MS = 500

/** Another store may reject the token while the pool's own cluster is down. */
export const mayRecover = ({ retryable, details }: ClientError): boolean =>
  retryable || details['reason'] === 'other-store'

/**
 * Retries the call until it succeeds. The call must be idempotent, because an attempt may take effect although its
 * response is lost. Throws on a permanent error, or when the signal is aborted.
 */
export async function retryUntilDone<T>(signal: AbortSignal, call: () => Promise<T>): Promise<T> {
  for (;;) {
    signal.throwIfAborted()
    try {
      return await call()
    } catch (error) {
      if (!(error instanceof ClientError) || error.code === 'CLOSED') throw error
      // LOCKED means that the maximum wait for a lock expired, so wait again.
      if (!mayRecover(error) && error.outcome !== 'unknown' && error.code !== 'LOCKED') throw error
      await sleep(PAUSE_MS, undefined, { signal })
    }
  }
}
