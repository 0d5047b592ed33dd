// Parses addresses: `host:port`, `[::1]:7700`, base URLs, origins, and the list of initial members.
import { isIP, isIPv6 } from 'node:net'
import { hostAndPort, isIPv6Wildcard } from '../../lib/dual-stack.ts'
import { MEMBER_NAME } from '../../lib/identifiers.ts'
import { withoutSecrets } from '../../lib/secrets.ts'
import { parseUrl } from '../../lib/url.ts'

export interface Address {
  /** A host name or IP address. An IPv6 address has no brackets. */
  readonly host: string
  /** With 0, the system assigns a port to listen on. */
  readonly port: number
}

/** A member listed in `--initial-cluster`. */
export interface InitialMember {
  /** The member's `--name`. */
  readonly name: string
  /** Normalized peer address, as host:port. */
  readonly peer: string
}

/** An invalid address. The message completes a sentence that starts with the setting's name. */
export class AddressError extends Error {
  override readonly name = 'AddressError'
}

const HOST_NAME = /^(?=.{1,253}$)[A-Za-z0-9_]([A-Za-z0-9_-]{0,62})(\.[A-Za-z0-9_]([A-Za-z0-9_-]{0,62}))*\.?$/

/** Parses `host:port`. Port 0 (any free port) is valid only for listening. */
export function parseAddress(text: string, options: { allowsPortZero: boolean }): Address {
  const match = /^(?:\[([^\]]*)\]|([^:[\]]*)):(\d{1,5})$/.exec(text)
  if (match === null) {
    if (isIPv6(text)) throw new AddressError(`needs brackets and a port, such as [${text}]:7700, not ${quote(text)}`)
    throw new AddressError(`must be host:port, such as 127.0.0.1:7700 or [::1]:7700, not ${quote(text)}`)
  }
  const [, bracketed, plain, digits] = match
  const host = bracketed ?? plain ?? ''
  if (host === '') throw new AddressError(`has no host; use [::]:${digits} to listen on all interfaces`)
  if (bracketed !== undefined ? !isIPv6(host) : isIP(host) === 0 && !isHostName(host)) {
    throw new AddressError(`has the host ${quote(host)}, which is neither a host name nor an IP address`)
  }
  const port = Number(digits)
  if (port > 65_535) throw new AddressError(`has port ${port}; the maximum is 65535`)
  if (port === 0 && !options.allowsPortZero) throw new AddressError('has port 0, which other nodes cannot connect to')
  return { host: host.toLowerCase(), port }
}

/** Parses `host:port,host:port` into normalized addresses without duplicates. */
export function parseAddresses(text: string): readonly string[] {
  const parts = text.split(',').map((part) => part.trim())
  return [...new Set(parts.map((part) => formatAddress(parseAddress(part, { allowsPortZero: false }))))]
}

export const formatAddress = ({ host, port }: Address): string => hostAndPort(host, port)

/** A string of only digits and dots is a mistyped IPv4 address, not a host name. */
const isHostName = (host: string): boolean => HOST_NAME.test(host) && !/^[\d.]+$/.test(host)

/** Whether the host stands for all interfaces, and so cannot be connected to. */
export const isWildcard = (host: string): boolean => host === '0.0.0.0' || isIPv6Wildcard(host)

/** Parses a base URL, which must have no path, query, fragment or credentials. The result has no trailing slash. */
export function parseBaseUrl(text: string): string {
  let url: URL
  try {
    url = new URL(text)
  } catch {
    throw new AddressError(`must be a URL such as http://10.0.0.1:7700, not ${quote(text)}`)
  }
  if (url.protocol !== 'http:' && url.protocol !== 'https:')
    throw new AddressError(`must begin with http:// or https://, not ${quote(text)}`)
  if (url.username !== '' || url.password !== '') throw new AddressError('must not contain a user name or password')
  if (url.pathname !== '/' || url.search !== '' || url.hash !== '') {
    throw new AddressError(`must end after the port (no path, query or fragment), not ${quote(text)}`)
  }
  if (isWildcard(url.hostname.replace(/^\[|\]$/g, ''))) {
    throw new AddressError(`must be an address that clients can connect to, not ${quote(text)}`)
  }
  return url.origin
}

/** Parses `https://app.example,http://10.0.0.9:3000` into origins, in the form that browsers send in `Origin`. */
export function parseOrigins(text: string): readonly string[] {
  const parts = text.split(',').map((part) => part.trim())
  return [...new Set(parts.filter((part) => part !== '').map(parseOrigin))]
}

function parseOrigin(text: string): string {
  if (text.includes('*'))
    throw new AddressError('must list each origin explicitly: with *, any web page could read and modify the store')
  const url = parseUrl(text)
  const isWeb = url?.protocol === 'http:' || url?.protocol === 'https:'
  // An origin has no path, query or credentials. A trailing slash is ignored.
  if (!isWeb || !/^https?:\/\/[^/?#@]+\/?$/i.test(text)) {
    throw new AddressError(
      `must be a list of origins such as https://app.example,http://10.0.0.9:3000, not ${quote(text)}`,
    )
  }
  return url.origin
}

/** A range of IP addresses. */
export interface Subnet {
  /** An IPv4 or IPv6 address. */
  readonly address: string
  /** The length of the network prefix. */
  readonly bits: number
}

/** Parses `10.0.0.9,10.1.0.0/16,fd00::/8`. */
export function parseSubnets(text: string): readonly Subnet[] {
  return text.split(',').map((part) => {
    const [, address = '', prefix] = /^([^/%]+)(?:\/(\d+))?$/.exec(part.trim()) ?? []
    const bitsMax = isIPv6(address) ? 128 : 32
    const bits = Number(prefix ?? bitsMax)
    if (isIP(address) !== 0 && bits <= bitsMax) return { address, bits }
    throw new AddressError(`must be a list of IP addresses or ranges, such as 10.0.0.9,10.1.0.0/16, not ${quote(part)}`)
  })
}

/** Parses `n1=host:port,n2=host:port` and sorts the members by name. Names and addresses must be unique. */
export function parseInitialCluster(text: string): readonly InitialMember[] {
  const members = text.split(',').map(parseMember)
  const names = new Set<string>()
  const peers = new Map<string, string>()
  for (const { name, peer } of members) {
    if (names.has(name)) throw new AddressError(`lists ${name} twice`)
    const other = peers.get(peer)
    if (other !== undefined) throw new AddressError(`gives ${other} and ${name} the same address ${peer}`)
    names.add(name)
    peers.set(peer, name)
  }
  return members.sort((a, b) => (a.name < b.name ? -1 : 1))
}

function parseMember(text: string): InitialMember {
  const [, name, address] = /^([^=]*)=(.*)$/s.exec(text.trim()) ?? []
  if (name === undefined || address === undefined) {
    throw new AddressError(
      `must be a list such as n1=10.0.0.1:7701,n2=10.0.0.2:7701; ${quote(text)} is not name=host:port`,
    )
  }
  if (!MEMBER_NAME.test(name)) {
    throw new AddressError(
      `contains the name ${quote(name)}; names are 1 to 64 letters, digits, dots, underscores or dashes`,
    )
  }
  try {
    const parsed = parseAddress(address, { allowsPortZero: false })
    if (isWildcard(parsed.host)) throw new AddressError(`is ${quote(address)}, which the other nodes cannot connect to`)
    return { name, peer: formatAddress(parsed) }
  } catch (error) {
    if (error instanceof AddressError) throw new AddressError(`: the address of ${name} ${error.message}`)
    throw error
  }
}

/** Quotes the text without any secret, and escapes control characters. */
const quote = (text: string): string => JSON.stringify(withoutSecrets(text))
