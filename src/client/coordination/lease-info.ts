// Reads the remaining TTL and the keys of leases.
import { isObject } from '../../lib/objects.ts'
import { successfulJson, unexpected } from '../connection/responses.ts'
import type { ClientCore } from '../core.ts'
import { isCount, isStringArray, keyOfJson } from '../entries/json.ts'
import type { Key } from '../entries/keys.ts'
import { readRequest, type ClientRequest } from '../connection/requests.ts'
import type { CallOptions } from '../options/options.ts'
import type { TransportResponse } from '../connection/transport.ts'

export interface LeaseSummary {
  readonly id: string
  /** The granted TTL in milliseconds. */
  readonly ttlMs: number
  /** Milliseconds until the lease expires unless it is renewed, according to the node. */
  readonly remainingMs: number
  /** Number of keys attached to the lease. */
  readonly keyCount: number
}

export interface LeaseInfo extends LeaseSummary {
  readonly keys: readonly Key[]
}

interface LeasePage {
  readonly leases: readonly LeaseSummary[]
  readonly cursor: string | undefined
}

/** Reads all pages. Leases that are granted or removed during the listing may or may not be included. */
export async function allLeases(core: ClientCore, options: CallOptions): Promise<readonly LeaseSummary[]> {
  const found: LeaseSummary[] = []
  let cursor: string | undefined
  do {
    const page: LeasePage = await core.run(pageRequest(cursor), options)
    found.push(...page.leases)
    cursor = page.cursor
  } while (cursor !== undefined)
  return found
}

function pageRequest(after: string | undefined): ClientRequest<LeasePage> {
  const query = after === undefined ? [] : [`cursor=${encodeURIComponent(after)}`]
  return readRequest('lease', '/v1/leases', (response) => parsePage(response, after), { query })
}

function parsePage(response: TransportResponse, after: string | undefined): LeasePage {
  const { leases, more = false, cursor } = successfulJson(response)
  if (!Array.isArray(leases)) throw unexpected(response, 'the body has no "leases"')
  if (more === true && (typeof cursor !== 'string' || cursor === after))
    throw unexpected(response, 'the body has no "cursor" for the next page')
  const page = (leases as readonly unknown[]).map((lease) => summaryOf(response, lease))
  return { leases: page, cursor: more === true ? (cursor as string) : undefined }
}

export const leaseRequest = (id: string): ClientRequest<LeaseInfo> =>
  readRequest('lease', `/v1/leases/${id}`, (response) => {
    const body = successfulJson(response)
    const { keys, keys64 = [] } = body
    if (!isStringArray(keys) || !isStringArray(keys64)) throw unexpected(response, 'the body has no "keys"')
    const others = keys64.flatMap((key64) => keyOfJson({ key64 }) ?? [])
    return { ...summaryOf(response, body), keys: [...keys, ...others] }
  })

function summaryOf(response: TransportResponse, value: unknown): LeaseSummary {
  if (isObject(value)) {
    const { id, ttlMs, remainingMs, keyCount } = value
    if (typeof id === 'string' && isCount(ttlMs) && isCount(remainingMs) && isCount(keyCount))
      return { id, ttlMs, remainingMs, keyCount }
  }
  throw unexpected(response, 'a lease lacks a field')
}
