// Finds the endpoints of a store or of its shards. A store's port on every machine is that of `main` plus an offset.
import type { ShardsLocation, StoreLocation } from '../../api/json/stores.ts'
import { MAIN_STORE } from '../../api/stores.ts'
import type { ClientCore } from '../core.ts'
import { withPortOffset } from '../connection/endpoint-address.ts'
import { pause } from '../connection/pause.ts'
import { ExpectedStore } from '../connection/store-tracking.ts'
import type { StoreIdentity } from '../../api/store-identity.ts'
import { argumentError, ClientError } from '../errors/client-error.ts'
import type { CallOptions } from '../options/options.ts'
import { ClientStores, locationsOf } from './client-stores.ts'

const POLL_MS = 200

interface WantedStore {
  readonly name: string
  readonly isSharded: boolean
  /** The client is that of an embedded node. */
  readonly isEmbedded: boolean
}

/** Returns each shard, or the single store. Waits while any of them is bootstrapping. */
export async function findStores(
  core: ClientCore,
  configured: readonly string[],
  { name, isSharded, isEmbedded }: WantedStore,
  { timeoutMs, signal }: CallOptions,
): Promise<readonly ExpectedStore[]> {
  const { timing, endpoints, store } = core.context
  const stores = new ClientStores(core)
  const deadline = timing.deadline(timeoutMs)
  // The store's options may add `tls`, so it may need HTTPS at an address where the client of `main` uses HTTP.
  const forStore = (url: string): string => {
    const secure = url.replace(/^http:/, 'https:')
    return configured.includes(secure) || configured.every((each) => each.startsWith('https:')) ? secure : url
  }
  do {
    const locations = locationsOf(await stores.locate(name, { timeoutMs: deadline.stepMs, signal }))
    checkSharding(name, locations, isSharded)
    if (isEmbedded && name !== MAIN_STORE)
      throw argumentError(
        'BAD_PARAMETER',
        `an embedded node serves only the store main; use new Client({ endpoints }).${isSharded ? 'shards' : 'store'}('${name}'), with the URLs of members that run quorate serve`,
      )
    if (locations.every(({ phase }) => phase === 'running')) {
      // A client never verifies or removes its configured endpoints, so discovered addresses are passed on only if all
      // configured ones are failing.
      const isUsable = endpoints.all.some((one) => one.failuresInRow === 0 && configured.includes(forStore(one.url)))
      const urls = isUsable ? configured : endpoints.all.map(({ url }) => forStore(url))
      // Nodes of 0.4.0 do not name their store, but only `main` can locate others.
      store.identity ??= { name: MAIN_STORE }
      const known = name === MAIN_STORE ? store.identity : undefined
      return locations.map((location) => expectedStore(location, urls, () => stores.locate(location.name), known))
    }
    await pause(core.context, POLL_MS, signal)
  } while (deadline.leftMs >= POLL_MS)
  const message = `the store ${name} is still bootstrapping after ${deadline.timeoutMs} ms; all its machines must be running`
  throw new ClientError('NOT_READY', message, { outcome: 'not-applied', retryable: true })
}

/** `urls` are those of `main`, and `locate` asks it for the store again. */
export function expectedStore(
  location: StoreLocation,
  urls: readonly string[],
  locate: () => Promise<StoreLocation | ShardsLocation>,
  identity = identityOf(location),
): ExpectedStore {
  const endpoints = urls.map((url) => withPortOffset(url, location.offset))
  return new ExpectedStore(identity, endpoints, async () => identityOf(locationsOf(await locate())[0]!))
}

/** The id in the location of `main` is not the one that its nodes report. */
const identityOf = ({ name, id }: StoreLocation): StoreIdentity => (name === MAIN_STORE ? { name } : { name, id })

function checkSharding(name: string, locations: readonly StoreLocation[], isExpected: boolean): void {
  const isSharded = locations[0]!.name !== name
  if (isSharded === isExpected) return
  throw argumentError(
    'BAD_PARAMETER',
    isSharded
      ? `the store ${name} is sharded; use client.shards('${name}'), or client.store('${name}.0') for one shard`
      : `the store ${name} is not sharded; use client.store('${name}')`,
  )
}
