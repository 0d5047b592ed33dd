// Listening on `[::]`, which accepts both IPv6 and IPv4 connections. Node.js clears IPV6_V6ONLY on every such socket,
// so net.ipv6.bindv6only has no effect.

/** Whether the host is `::`, in any notation. */
export const isIPv6Wildcard = (host: string): boolean => host.includes(':') && /^[0:]+$/.test(host)

/**
 * Returns the options for every call of `listen`.
 * - With an empty host, Node.js listens on `::`, or on `0.0.0.0` if the system has no IPv6. Fastify would replace an
 *   undefined host with `localhost`.
 * - Without `exclusive`, the workers of `node:cluster` share a port, even port 0. One address would then lead to
 *   several independent nodes.
 */
export const listenOptions = (host: string, port: number) =>
  ({ host: isIPv6Wildcard(host) ? '' : host, port, exclusive: true }) as const

/** A socket on `::` reports the IPv4 address 10.0.0.1 as `::ffff:10.0.0.1`. This returns the IPv4 form. */
export const unmapped = (address: string): string => address.replace(/^::ffff:(?=\d+\.)/i, '')

/** Formats `host:port`, with brackets around an IPv6 address. */
export const hostAndPort = (host: string, port: number): string =>
  host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
