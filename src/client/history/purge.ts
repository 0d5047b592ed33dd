// Purges the earlier values of a key, and waits until the members have erased them from their files.
import { isErasing, PurgeStatusAnswer, type PurgeStatus, type PurgeResult } from '../../api/json/purge.ts'
import type { ClientCore } from '../core.ts'
import { parserOf } from '../connection/responses.ts'
import { pause } from '../connection/pause.ts'
import { readRequest } from '../connection/requests.ts'
import { ClientError } from '../errors/client-error.ts'
import { setIssuer } from '../errors/issuer.ts'
import { keyString, type Key } from '../entries/keys.ts'
import type { CallOptions } from '../options/options.ts'
import { unexpectedResultError } from '../errors/result-errors.ts'

const POLL_MS = { first: 50, max: 1_000 }

export async function purge(core: ClientCore, key: Key, options: CallOptions): Promise<PurgeResult> {
  const result = await core.write({ op: 'purge', purgedKey: keyString(key) }, { ...options, name: 'purge' })
  if (result.kind !== 'purged') throw unexpectedResultError('purge', result)
  const { revision, currentRevision } = result
  const status = await whileErasing(core, options).catch(progressUnknown)
  const purged = { revision, currentRevision: currentRevision === 0 ? null : currentRevision, ...status }
  return setIssuer(purged, core.context.store.identity)
}

export async function purgeStatus(core: ClientCore, options: CallOptions): Promise<PurgeStatus> {
  const status = await core.run(readRequest('purgeStatus', '/v1/purge', parserOf(PurgeStatusAnswer)), options)
  return setIssuer(status, core.context.store.identity)
}

async function whileErasing(core: ClientCore, options: CallOptions): Promise<PurgeStatus> {
  for (let delayMs = POLL_MS.first; ; delayMs = Math.min(2 * delayMs, POLL_MS.max)) {
    const status = await purgeStatus(core, options)
    if (!isErasing(status)) return status
    await pause(core.context, delayMs, options.signal)
  }
}

/** The command has taken effect, so the error must not say `not-applied`. */
function progressUnknown(error: unknown): never {
  if (!(error instanceof ClientError)) throw error
  const message = `the purge was accepted and the members continue to erase, but waiting for them failed: ${error.message}`
  throw new ClientError(error.code, message, { outcome: 'unknown', retryable: error.retryable, cause: error })
}
