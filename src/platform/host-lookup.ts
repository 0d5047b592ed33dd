// Resolves a host name in the same way as `net.connect`.
import dns, { type LookupAddress } from 'node:dns'
import { IS_WINDOWS } from './os.ts'

/** For an IP address, it calls back in the next tick and uses no thread. */
export const lookUpHost = (host: string, done: (error: Error | null, addresses: LookupAddress[]) => void): void =>
  dns.lookup(host, { all: true, hints: IS_WINDOWS ? 0 : dns.ADDRCONFIG }, done)
