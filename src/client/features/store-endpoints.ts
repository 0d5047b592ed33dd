// Finds the endpoints of a store or of its shards. A store's port on every machine is that of `main` plus an offset.
import type { StoreLocation } from '../../api/json/stores.ts'
import type { ClientCore } from '../core.ts'
import { withPortOffset } from '../network/endpoint-address.ts'
import { pause } from '../network/pause.ts'
import { argumentError, ClientError } from '../values/client-error.ts'
import type { CallOptions } from '../values/options.ts'
import { ClientStores, locationsOf } from './client-stores.ts'

const POLL_MS = 200

/** Returns the endpoints of each shard, or of the single store. Waits while any of them is bootstrapping. */
export async function storeEndpoints(
  core: ClientCore,
  configured: readonly string[],
  { name, isSharded }: { readonly name: string; readonly isSharded: boolean },
  { timeoutMs = core.timeoutMs, signal }: CallOptions,
): Promise<readonly (readonly string[])[]> {
  const { clock, endpoints } = core.context
  const deadlineMs = clock.now() + timeoutMs
  for (let leftMs = timeoutMs; leftMs >= Math.min(timeoutMs, POLL_MS); leftMs = Math.floor(deadlineMs - clock.now())) {
    const locations = locationsOf(await new ClientStores(core).locate(name, { timeoutMs: leftMs, signal }))
    checkSharding(name, locations, isSharded)
    if (locations.every(({ phase }) => phase === 'running')) {
      // A client never verifies or removes its configured endpoints, so discovered addresses are passed on only if all
      // configured ones are failing.
      const isUsable = endpoints.all.some(({ url, failuresInRow }) => failuresInRow === 0 && configured.includes(url))
      const urls = isUsable ? configured : endpoints.all.map(({ url }) => url)
      return locations.map(({ offset }) => urls.map((url) => withPortOffset(url, offset)))
    }
    await pause(core.context, POLL_MS, signal)
  }
  const message = `the store ${name} is still bootstrapping after ${timeoutMs} ms; all its machines must be running`
  throw new ClientError('NOT_READY', message, { outcome: 'not-applied', retryable: true })
}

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
