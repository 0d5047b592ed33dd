// Reads the remaining TTL and the keys of leases.
import { LeaseInfoAnswer, LeasesAnswer, type LeaseSummary } from '../../api/json/coordination.ts'
import { nextCursor, parseDocument, rejectField } from '../connection/responses.ts'
import type { ClientCore } from '../core.ts'
import { keyOfJson } from '../entries/json.ts'
import type { Key } from '../entries/keys.ts'
import { readRequest, type ClientRequest } from '../connection/requests.ts'
import type { CallOptions } from '../options/options.ts'
import type { TransportResponse } from '../connection/transport.ts'

export interface LeaseInfo extends LeaseSummary {
  /** The keys that are attached to the lease. */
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
  const page = parseDocument(LeasesAnswer, response)
  const cursor = nextCursor(response, page)
  if (cursor !== undefined && cursor === after) rejectField(response, 'cursor')
  return { leases: page.leases, cursor }
}

export const leaseRequest = (id: string): ClientRequest<LeaseInfo> =>
  readRequest('lease', `/v1/leases/${id}`, (response) => {
    const { keys, keys64 = [], ...summary } = parseDocument(LeaseInfoAnswer, response)
    return { ...summary, keys: [...keys, ...keys64.flatMap((key64) => keyOfJson({ key64 }) ?? [])] }
  })
