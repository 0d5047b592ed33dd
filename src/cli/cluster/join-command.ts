// Builds the `quorate serve` command line for a new member from the addresses of the existing members.
import { hasZones } from '../../api/zones.ts'
import type { ClusterStatus, MemberStatus } from '../../client/index.ts'
import { parseAddress, type Address } from '../../server/config/addresses.ts'
import { shellQuote } from '../../platform/shell.ts'
import { usageError } from '../shared/output.ts'
import { parseUrl } from '../../lib/url.ts'
import { isLoopback } from '../../lib/loopback.ts'
import { isHttps, type MemberSecurity } from './member-security.ts'

/** Placeholder for the address of the new machine if --host is not given. */
export const UNKNOWN_HOST = 'HOST'
/** Placeholder for the zone of the new machine. It is not a valid name, so that it cannot become a zone by mistake. */
export const UNKNOWN_ZONE = '<ZONE>'

export interface NewMember {
  readonly name: string
  /** The address of the new member's machine. */
  readonly host: string | undefined
  /** The lost member that the new member replaces, if any. */
  readonly lost: MemberStatus | undefined
}

export interface JoinCommand {
  readonly words: readonly string[]
  /** True if all members use loopback addresses. */
  readonly isLocal: boolean
  /** The client address of the new member if it has its own machine, as host:port. */
  readonly address: string
  /** Whether the new member needs `--open-access` to become ready. Undefined if that is unknown. */
  readonly isOpen: boolean | undefined
  /** True if the TLS flags could not be taken from the members. */
  readonly assumesTls: boolean
  /** The value of `--zone`. Undefined if the members have no zones. */
  readonly zone: string | undefined
}

export const commandText = (words: readonly string[]): string => words.map(shellQuote).join(' ')

export function joinCommand(
  cluster: ClusterStatus,
  { name, host, lost }: NewMember,
  security: MemberSecurity,
): JoinCommand {
  const others = cluster.members.filter(({ id }) => id !== lost?.id)
  const isLocal = others.every((member) => isLoopback(peerOf(member).host))
  if (isLocal && host !== undefined && !isLoopback(host))
    throw usageError(
      `${host} cannot reach the members, because they use loopback addresses; omit --host to add a member on this machine`,
    )
  const remote = addressesOn(host ?? UNKNOWN_HOST, others)
  const listen = isLocal ? localAddresses(others, lost) : remote
  const isClosed = isLocal || (security.isRequired && security.hasClientCa) || security.enforcesAccounts
  const zone = hasZones(cluster.members) ? (lost?.zone ?? UNKNOWN_ZONE) : undefined
  const words = [
    'quorate',
    'serve',
    '--name',
    name,
    '--data-dir',
    isLocal ? `./data/${name}` : '/var/lib/quorate',
    '--listen',
    listen.http,
    '--peer-listen',
    listen.peer,
    '--join',
    others.map(({ peer }) => peer).join(','),
    ...(zone === undefined ? [] : ['--zone', zone]),
    ...(security.leaderZones === undefined ? [] : ['--leader-zones', security.leaderZones]),
    ...(security.hasCertificate ? tlsFlags(security, isLocal ? './data/tls' : '/etc/quorate/tls') : []),
    ...(security.acceptsJwts ? ['--jwt-issuers-file', `${isLocal ? '.' : '/etc/quorate'}/jwt-issuers.json`] : []),
    ...(others.some(({ url }) => isHttps(url)) ? ['--advertise', `https://${listen.http}`] : []),
  ]
  // The local paths are those of `quorate dev`.
  if (!isLocal || security.hasPeerSecret)
    words.push('--peer-secret-file', isLocal ? './data/secret/peer-secret' : '/etc/quorate/peer-secret')
  return {
    isLocal,
    address: remote.http,
    isOpen: isClosed === undefined ? undefined : !isClosed,
    zone,
    assumesTls: security.hasCertificate && security.isAssumed,
    words,
  }
}

const tlsFlags = (security: MemberSecurity, directory: string): readonly string[] =>
  [
    ['--tls-cert', `${directory}/cert.pem`, '--tls-key', `${directory}/key.pem`],
    security.isRequired ? ['--tls', 'require'] : [],
    security.hasClientCa ? ['--tls-client-ca', `${directory}/client-ca.pem`] : [],
    security.logsInByCertificate ? ['--tls-client-account', 'common-name'] : [],
  ].flat()

interface Addresses {
  readonly http: string
  readonly peer: string
}

/** Uses the same ports as the existing members. */
function addressesOn(host: string, others: readonly MemberStatus[]): Addresses {
  const address = host.includes(':') ? `[${host}]` : host
  const [http = 7700] = others.flatMap(httpPorts)
  const [peer = 7701] = others.map(peerPort)
  return { http: `${address}:${http}`, peer: `${address}:${peer}` }
}

/**
 * Reuses the ports of the replaced member where possible, and otherwise takes the next ports in the numbering of
 * `quorate dev`.
 */
function localAddresses(others: readonly MemberStatus[], lost: MemberStatus | undefined): Addresses {
  const taken = [...others.map(peerPort), ...others.flatMap(httpPorts)]
  const free = (Math.floor(Math.max(...taken, lost === undefined ? 0 : peerPort(lost)) / 10) + 1) * 10
  const peer = lost === undefined ? free + 1 : peerPort(lost)
  const http = taken.includes(peer - 1) ? free : peer - 1
  return { http: `127.0.0.1:${http}`, peer: `127.0.0.1:${peer}` }
}

const peerOf = ({ peer }: MemberStatus): Address => parseAddress(peer, { allowsPortZero: false })
const peerPort = (member: MemberStatus): number => peerOf(member).port

/** Returns the member's HTTP port as a list, which is empty if the member's URL is unknown or has no port. */
const httpPorts = ({ url }: MemberStatus): readonly number[] =>
  url !== null && parseUrl(url) !== undefined && new URL(url).port !== '' ? [Number(new URL(url).port)] : []
