// Adapts the client URL of a member to the network of the client that asks for it.
import type { MemberStatus } from './json/status.ts'
import { parseUrl } from '../lib/url.ts'
import { isLoopbackUrl } from '../lib/loopback.ts'

/** How a request reached this node. */
export interface RequestAddress {
  /** The `Host` or `:authority` header. */
  readonly authority: string | undefined
  /** The scheme, address and port of the socket that accepted the request. */
  readonly localUrl: string
}

/**
 * Returns the URL to report for a member: normally the advertised one.
 *
 * A container that publishes its port on the host's loopback interface advertises a loopback URL, which is wrong for
 * clients in the container network. These clients get the host of the member's peer address instead, with the port on
 * which they reached this node. A client counts as being in the container network if neither its `Host` header nor the
 * local address of its connection is a loopback address.
 */
export function memberUrl({ url, peer }: Pick<MemberStatus, 'url' | 'peer'>, request: RequestAddress): string | null {
  const advertised = parseUrl(url ?? '')
  if (advertised === undefined || !isLocal(advertised)) return url
  const local = parseUrl(request.localUrl)
  const named = parseUrl(`http://${request.authority ?? ''}`)
  const member = parseUrl(`http://${peer}`)
  if (local === undefined || named === undefined || member === undefined) return url
  if ([local, named, member].some(isLocal)) return url
  return `${local.protocol}//${member.hostname}${local.port === '' ? '' : `:${local.port}`}`
}

/** Browsers and many resolvers also map every name under `localhost` to a loopback address. */
const isLocal = ({ href, hostname }: URL): boolean => isLoopbackUrl(href) || hostname.endsWith('.localhost')
