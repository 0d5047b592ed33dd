// The resolver of this thread. Discovery and the transport share it, so that neither repeats the other's lookups.
import type { LookupFunction } from 'node:net'
import { HostResolver } from '../lib/host-resolver.ts'
import { systemClock } from '../system-clock.ts'
import { lookUpHost } from '../platform/host-lookup.ts'

export const systemResolver = new HostResolver(systemClock, lookUpHost)

/** The `lookup` option for `net.connect`. */
export const sharedLookup: LookupFunction = (host, { all }, done) => {
  systemResolver.resolve(host, (resolution) =>
    process.nextTick(() => {
      if (resolution instanceof Error) done(resolution, [])
      else if (all === true) done(null, [...resolution])
      else done(null, resolution[0]!.address, resolution[0]!.family)
    }),
  )
}
