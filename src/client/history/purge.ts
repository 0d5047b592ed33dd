// Purges the earlier values of a key, and waits until the members have erased them from their files.
import { isObject } from '../../lib/objects.ts'
import {
  isErasing,
  isPreviousCopy,
  PURGE_STATES,
  type MemberPurgeStatus,
  type PurgeStatus,
} from '../../api/json/purge.ts'
import type { ClientCore } from '../core.ts'
import { successfulJson, unexpected } from '../connection/responses.ts'
import { pause } from '../connection/pause.ts'
import { readRequest } from '../connection/requests.ts'
import type { TransportResponse } from '../connection/transport.ts'
import { ClientError } from '../errors/client-error.ts'
import { keyString, type Key } from '../entries/keys.ts'
import type { CallOptions } from '../options/options.ts'
import { unexpectedResultError } from '../errors/result-errors.ts'

const POLL_MS = { first: 50, max: 1_000 }

export interface PurgeResult extends PurgeStatus {
  /** The store revision, which a purge does not change. */
  readonly revision: number
  /** The `modRevision` of the current value, which is kept. Null if the key does not exist. */
  readonly currentRevision: number | null
}

export async function purge(core: ClientCore, key: Key, options: CallOptions): Promise<PurgeResult> {
  const result = await core.write({ op: 'purge', purgedKey: keyString(key) }, { ...options, name: 'purge' })
  if (result.kind !== 'purged') throw unexpectedResultError('purge', result)
  const { revision, currentRevision } = result
  const status = await whileErasing(core, options).catch(progressUnknown)
  return { revision, currentRevision: currentRevision === 0 ? null : currentRevision, ...status }
}

export const purgeStatus = (core: ClientCore, options: CallOptions): Promise<PurgeStatus> =>
  core.run(readRequest('purgeStatus', '/v1/purge', parseStatus), options)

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

function parseStatus(response: TransportResponse): PurgeStatus {
  const { complete, members, previousCopies } = successfulJson(response)
  if (typeof complete !== 'boolean' || !Array.isArray(members) || !members.every(isMemberStatus))
    throw unexpected(response, 'the body is not a purge status')
  return {
    complete,
    members,
    ...(Array.isArray(previousCopies) && { previousCopies: previousCopies.filter(isPreviousCopy) }),
  }
}

const isMemberStatus = (member: unknown): member is MemberPurgeStatus =>
  isObject(member) &&
  typeof member['name'] === 'string' &&
  PURGE_STATES.some((state) => state === member['state']) &&
  ['string', 'undefined'].includes(typeof member['error'])
