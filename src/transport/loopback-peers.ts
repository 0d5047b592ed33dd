// Detects a loopback peer address in a cluster that spans several machines. The usual cause is a line in /etc/hosts
// that maps the machine's name to 127.0.1.1. It is only a warning, because a local proxy may forward the connections.
import { isIP } from 'node:net'
import { hostAndPort } from '../lib/dual-stack.ts'
import { isLoopback } from '../lib/loopback.ts'
import type { HostResolver, Resolution } from '../lib/host-resolver.ts'
import type { MemberInfo } from '../node/ports.ts'
import type { ListenAddress } from './peer-server.ts'
import { parseAddress } from './tcp-connect.ts'

export interface ResolvedMember extends Pick<MemberInfo, 'name' | 'peer'> {
  /** Empty if the lookup failed. */
  readonly addresses: readonly string[]
}

interface OwnAddresses {
  readonly listen: ListenAddress
  /** The IP address to which `listen` was resolved. */
  readonly bound: string
  /** The address that the other members dial. */
  readonly peer: string | undefined
}

export const resolveMembers = (resolver: HostResolver, members: readonly MemberInfo[]): Promise<ResolvedMember[]> =>
  Promise.all(
    members.map(async ({ name, peer }) => {
      const found = await new Promise<Resolution>((done) => void resolver.resolve(parseAddress(peer).host, done))
      return { name, peer, addresses: found instanceof Error ? [] : found.map(({ address }) => address) }
    }),
  )

const isLocal = ({ addresses }: ResolvedMember): boolean => addresses.length > 0 && addresses.every(isLoopback)
const isRemote = ({ addresses }: ResolvedMember): boolean => addresses.length > 0 && !addresses.some(isLoopback)

/** This node's own peer name is not resolved, because only its meaning on the other machines matters. */
export function loopbackWarnings({ listen, bound, peer }: OwnAddresses, others: readonly ResolvedMember[]): string[] {
  const remote = others.find(isRemote)
  if (remote === undefined) return []
  const unreachable = `so ${remote.name} at ${remote.addresses[0]} cannot connect to this node`
  const warnings = others
    .filter(isLocal)
    .map(
      (member) =>
        `${member.name}'s peer address ${loopbackText(member.peer, member.addresses[0]!)}, but that of ${remote.name} does not, ` +
        `so this node looks for ${member.name} on its own machine; ${remedyFor(member.peer, 'give that member another --peer-advertise')}`,
    )
  const listening = hostAndPort(listen.host, listen.port)
  if (isLoopback(bound))
    warnings.push(
      `--peer-listen ${loopbackText(listening, bound)}, ${unreachable}; ${remedyFor(listening, `listen on [::]:${listen.port}`)}`,
    )
  else if (peer !== undefined && isLoopback(hostOf(peer)))
    warnings.push(`this node's peer address ${peer} is a loopback address, ${unreachable}; change --peer-advertise`)
  return warnings
}

const hostOf = (address: string): string => address.replace(/^\[|\]?:\d+$/g, '')

const loopbackText = (address: string, resolved: string): string =>
  `${address} resolves to the loopback address ${resolved}`

/** A name other than `localhost` can be corrected where it is defined. */
function remedyFor(address: string, remedy: string): string {
  const host = hostOf(address)
  return isIP(host) !== 0 || isLoopback(host) ? remedy : `correct ${host} in /etc/hosts or DNS, or ${remedy}`
}
