// Rejects a lock, a leadership or a lease that is used in a store other than the one that issued it. A store cannot
// detect a foreign fence itself, because the tokens of every store start at 1.
import type { WriteKind } from '../connection/call-host.ts'
import type { ClientCommand } from '../../api/commands.ts'
import type { AcceptedResult, ClientCore } from '../core.ts'
import { readRequest } from '../connection/requests.ts'
import { ResponseError, type AttemptFailure } from '../connection/responses.ts'
import type { TransportResponse } from '../connection/transport.ts'
import { storeIdentityOf } from '../connection/store-tracking.ts'
import { isOtherStore, lacksKnownId, type StoreIdentity } from '../../api/store-identity.ts'
import { fenceSignalOf, issuerOf, wrongIssuerError } from '../errors/issuer.ts'
import { leaseIdOf } from '../options/option-checks.ts'
import type { CallOptions, FenceOption, Lifetime, NotedOptions } from '../options/options.ts'

interface IssuedObjects extends NotedOptions {
  readonly fence?: FenceOption | undefined
  readonly lease?: Lifetime['lease']
}

interface TransactionContext {
  readonly leases?: readonly Lifetime['lease'][] | undefined
  readonly readFrom?: StoreIdentity | undefined
  readonly admitAs?: WriteKind
}

/**
 * Executes a write that may use a fence or leases. A fenced write is applied only in the store that issued the fence,
 * even if that store is replaced while the write is being retried. Otherwise `readFrom` can name its store.
 */
export function writeAsIssued(
  core: ClientCore,
  command: ClientCommand,
  name: string,
  options: IssuedObjects,
  { leases, readFrom, admitAs }: TransactionContext = {},
): Promise<AcceptedResult> {
  const { timeoutMs, signal, note, fence } = options
  const call = { name, timeoutMs, signal, note, admitAs, onlyIn: issuerOf(fence) ?? readFrom }
  const write = core.write(command, call, checkIssuers(core, options, leases))
  return beforeRelease(core, write, options, leases)
}

/** Makes the release of the write's fence or leases wait for it. */
export const beforeRelease = <T>(
  core: ClientCore,
  write: Promise<T>,
  { fence, lease }: IssuedObjects,
  leases: readonly Lifetime['lease'][] = [lease],
): Promise<T> => core.releases.track(write, [fence?.token, ...leases.map((one) => one && leaseIdOf(one))])

/**
 * Returns undefined if the write may proceed. Otherwise asks a node, because the client's knowledge may be missing or
 * outdated.
 */
export function checkIssuers(
  core: ClientCore,
  options: IssuedObjects,
  leases?: readonly Lifetime['lease'][],
): Promise<void> | undefined {
  const { fence, lease } = options
  if (fence === undefined && lease === undefined && leases === undefined) return undefined
  const { store, endpoints } = core.context
  // A restored store keeps its leases, so only the name counts for them. Their IDs are unique anyway.
  const ofLeases = (leases ?? [lease]).flatMap((one) => issuerOf(one) ?? []).map(({ name }) => ({ name }))
  const ofFence = issuerOf(fence)
  // The fence may be only the name and the token of a lock.
  const signal = fence && (fenceSignalOf(fence) ?? fenceSignalOf(core.runningLocks.get(fence.token)))
  // Without keep-alives, the client may not have noticed that its store was replaced.
  const isEnded = signal?.aborted === true
  const isUnknown = isEnded || store.isInDoubt || (store.identity === undefined && endpoints.responses === 0)
  const isSuspect = (issuer: StoreIdentity | undefined): boolean =>
    issuer !== undefined && (isUnknown || isOtherStore(issuer, store.identity))
  if (!isSuspect(ofFence) && !ofLeases.some(isSuspect)) return undefined
  return rejectForeign(core, options, ofFence, ofLeases)
}

const UNIDENTIFIED: AttemptFailure = {
  kind: 'NOT_READY',
  code: 'NOT_READY',
  outcome: 'not-applied',
  retryable: true,
  message: 'the node does not know the ID of its store yet, so it cannot tell whether that store issued the fence',
}

async function rejectForeign(
  core: ClientCore,
  options: CallOptions,
  ofFence: StoreIdentity | undefined,
  ofLeases: readonly StoreIdentity[],
): Promise<void> {
  const identify = (response: TransportResponse): StoreIdentity | undefined => {
    const seen = storeIdentityOf(response)
    if (lacksKnownId(seen, ofFence) && !isOtherStore(seen, ofFence)) throw new ResponseError(UNIDENTIFIED)
    return seen
  }
  const request = readRequest('identifying the store', '/version', identify, { takesTimeout: false })
  const own = (await core.run(request, options)) ?? core.context.store.identity
  if (isOtherStore(ofFence, own)) throw wrongIssuerError('fence', ofFence!, own!)
  const foreign = ofLeases.find((issuer) => isOtherStore(issuer, own))
  if (foreign !== undefined) throw wrongIssuerError('lease', foreign, own!)
}
