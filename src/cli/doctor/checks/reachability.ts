// Detects endpoints that are unreachable from this machine, and members that were not examined.
import {
  isSameEndpoint,
  note,
  problem,
  stoppingVoter,
  unexaminedOf,
  type DiagnosisInput,
  type DoctorCheck,
  type Finding,
} from '../check.ts'
import { certificates } from './certificates.ts'

const expiredOn = (endpoint: string, failure: string, report = problem): Finding =>
  report(
    `the certificate of ${endpoint} has expired`,
    failure,
    'replace its files; the node reloads them automatically',
  )

/** Explains why no node has responded. */
export function withoutAnyNode(view: Pick<DiagnosisInput, 'nodes' | 'nowMs' | 'ownCertificates'>): Finding[] {
  const { nodes, nowMs, ownCertificates = [] } = view
  const own = ownCertificates.filter(({ expiresAtMs }) => expiresAtMs <= nowMs)
  const expired = [
    ...certificates({ nodes, answering: [], cluster: undefined, nowMs, ownCertificates: own }),
    ...nodes.flatMap(({ endpoint, failure = '', hasExpiredCertificate }) =>
      hasExpiredCertificate ? expiredOn(endpoint, failure) : [],
    ),
  ]
  const others = nodes.filter(({ hasExpiredCertificate }) => !hasExpiredCertificate)
  if (others.length === 0) return expired
  return [
    ...expired,
    problem(
      others.length === nodes.length ? 'no node responds' : 'no other node responds',
      others.map(({ endpoint, failure }) => `${endpoint}: ${failure ?? 'no response'}`).join('; '),
      'start the nodes, or select other nodes with --endpoints; if they are running, they may be overloaded, so check their logs and CPU',
    ),
  ]
}

/** Skips members that the leader cannot reach either, because the `members` check reports them. */
export const reachability: DoctorCheck = ({ nodes, cluster }) =>
  nodes
    .filter(({ failure, refusal, endpoint }) => {
      const member = cluster?.members.find(({ url }) => isSameEndpoint(url, endpoint))
      return failure !== undefined && refusal === undefined && member?.reachable !== false
    })
    .map(({ endpoint, isAdvertised, hasExpiredCertificate, failure = '' }) => {
      const runs = cluster?.members.find(({ url, reachable }) => isSameEndpoint(url, endpoint) && reachable === true)
      // This is normal for a node in a container or behind a proxy.
      const isElsewhere = isAdvertised === true && runs !== undefined
      if (hasExpiredCertificate) return expiredOn(endpoint, failure, isElsewhere ? note : problem)
      if (isElsewhere)
        return stoppingVoter(
          note(
            `${runs.name} is running, but ${endpoint} is unreachable from this machine`,
            failure,
            `if clients run on this machine, start ${runs.name} with an --advertise URL that they can reach`,
          ),
        )
      return problem(
        `${endpoint} does not respond`,
        failure,
        'start the node; if it is running, check the network, because clients on this machine cannot reach it either',
      )
    })

/** The `members` check names unreachable voters. */
export const unexamined: DoctorCheck = ({ nodes }) => {
  const names = unexaminedOf(nodes)
    .filter(({ kind, reachable }) => kind !== 'voter' || reachable !== false)
    .map(({ name }) => name)
  if (names.length === 0) return []
  const [verb, its] = names.length === 1 ? ['was', 'its'] : ['were', 'their']
  return [
    note(
      `${names.join(', ')} ${verb} not examined`,
      `no request of this command succeeded there, so problems with ${its} disk, certificate or load may be missing`,
      `check ${its} state with quorate member list, and pass a URL of each member in --endpoints`,
    ),
  ]
}
