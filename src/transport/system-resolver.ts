// The resolver of this thread. Discovery and the transport share it, so that neither repeats the other's lookups.
import dns from 'node:dns'
import type { LookupFunction } from 'node:net'
import { HostResolver } from '../lib/host-resolver.ts'
import { systemClock } from '../system-clock.ts'

/** For an IP address, `dns.lookup` calls back in the next tick and uses no thread. */
export const systemResolver = new HostResolver(systemClock, (host, done) =>
  // These are the hints that `net.connect` uses.
  dns.lookup(host, { all: true, hints: process.platform === 'win32' ? 0 : dns.ADDRCONFIG }, done),
)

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
