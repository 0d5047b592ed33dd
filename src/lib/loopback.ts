// Recognizes loopback hosts. A node that listens on one may run without accounts, so the definition is strict: the only
// name that counts is `localhost`.
import { BlockList, isIP, isIPv6 } from 'node:net'
import { parseUrl } from './url.ts'

/** Whether only this machine can reach the host. */
export function isLoopback(host: string): boolean {
  if (!isIPv6(host)) return host === 'localhost' || (isIP(host) === 4 && host.startsWith('127.'))
  // This recognizes every notation, and IPv4-mapped addresses.
  const loopback = new BlockList()
  loopback.addAddress('::1', 'ipv6')
  loopback.addSubnet('127.0.0.0', 8)
  return loopback.check(host, 'ipv6')
}

export const isLoopbackUrl = (url: string): boolean =>
  isLoopback(parseUrl(url)?.hostname.replaceAll(/[[\]]/g, '') ?? '')
