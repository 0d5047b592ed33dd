// Rejects a lock, a leadership or a lease that is used in a store other than the one that issued it. A store cannot
// detect a foreign fence itself, because the tokens of every store start at 1.
import type { ClientCore } from '../core.ts'
import { readRequest } from '../network/requests.ts'
import { storeIdentityOf } from '../network/store-tracking.ts'
import { isOtherStore, issuerOf } from '../values/store-identity.ts'
import type { StoreIdentity } from '../values/store-identity.ts'
import { argumentError } from '../values/client-error.ts'
import type { CallOptions } from '../values/options.ts'

interface IssuedObjects extends CallOptions {
  readonly fence?: unknown
  readonly lease?: unknown
}

/**
 * Returns undefined if the write may proceed. Otherwise asks a node, because the client's knowledge may be missing or
 * outdated. The codes are those that the store would return.
 */
export function checkIssuers(
  core: ClientCore,
  options: IssuedObjects,
  leases?: readonly unknown[],
): Promise<void> | undefined {
  const { fence, lease } = options
  if (fence === undefined && lease === undefined && leases === undefined) return undefined
  const { store, endpoints } = core.context
  // A restored store keeps its leases, so only the name counts for them. Their IDs are unique anyway.
  const ofLeases = (leases ?? [lease]).flatMap((one) => issuerOf(one) ?? []).map(({ name }) => ({ name }))
  const ofFence = issuerOf(fence)
  // Without keep-alives, the client may not have noticed that its store was replaced.
  const isEnded = (fence as { readonly signal?: AbortSignal } | undefined)?.signal?.aborted === true
  const isUnknown = isEnded || (store.identity === undefined && endpoints.responses === 0)
  const isSuspect = (issuer: StoreIdentity | undefined): boolean =>
    issuer !== undefined && (isUnknown || isOtherStore(issuer, store.identity))
  if (!isSuspect(ofFence) && !ofLeases.some(isSuspect)) return undefined
  return rejectForeign(core, options, ofFence, ofLeases)
}

async function rejectForeign(
  core: ClientCore,
  options: CallOptions,
  ofFence: StoreIdentity | undefined,
  ofLeases: readonly StoreIdentity[],
): Promise<void> {
  const request = readRequest('identifying the store', '/version', storeIdentityOf, { takesTimeout: false })
  const own = (await core.run(request, options)) ?? core.context.store.identity
  if (isOtherStore(ofFence, own)) throw argumentError('PRECONDITION_FAILED', mismatch('fence', ofFence!, own!))
  const foreign = ofLeases.find((issuer) => isOtherStore(issuer, own))
  if (foreign !== undefined) throw argumentError('LEASE_NOT_FOUND', mismatch('lease', foreign, own!))
}

const mismatch = (what: string, issuer: StoreIdentity, own: StoreIdentity): string =>
  issuer.name === own.name
    ? `the ${what} belongs to another store named ${own.name}: of another cluster, or from before it was restored or created again`
    : `the ${what} belongs to the store ${issuer.name} and is not valid in the store ${own.name}`
