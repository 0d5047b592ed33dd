// Chooses the headline of the cluster: the worst condition that the UI knows.
import type { ClusterStatus, HealthReport, MemberStatus, NodeStatus } from '../../api/json/status.ts'
import type { StoreList } from '../../api/json/stores.ts'
import { isDisconnected, plural, stateOf, type HealthLevel } from './format.ts'
import { STORE_HEALTH } from './stores.ts'

interface Headline {
  readonly health: HealthLevel
  readonly text: string
  /** A sentence that explains the consequences. */
  readonly meaning: string
}

/** What the node that serves the UI reports, besides the status of the cluster. */
interface NodeReports {
  readonly status: NodeStatus
  readonly checks: HealthReport['checks'] | undefined
  readonly stores: StoreList['stores'] | undefined
}

const bad = (text: string, meaning: string): Headline => ({ health: 'bad', text, meaning })
const warning = (text: string, meaning: string): Headline => ({ health: 'warning', text, meaning })
const isVoter = ({ kind }: MemberStatus): boolean => kind === 'voter'

/** Among equally severe conditions, the first one wins. */
export function headlineOf(cluster: ClusterStatus, node: NodeReports): Headline {
  const problems = [...clusterProblems(cluster), ...nodeProblems(node, cluster)]
  const { members, tolerance } = cluster
  const all = ['The only member is', 'Both members are'][members.length - 1] ?? `All ${members.length} members are`
  const good: Headline = { health: 'good', text: `${all} up`, meaning: describeTolerance(tolerance ?? 0, members) }
  return problems.find(({ health }) => health === 'bad') ?? problems[0] ?? good
}

function* clusterProblems({
  members,
  tolerance,
  difference,
  change,
  bootstrapping,
}: ClusterStatus): Iterable<Headline> {
  if (difference !== null) yield bad('Members have diverged', difference)
  const voters = members.filter(isVoter)
  const absent = voters.filter((member) => member.reachable === false || isDisconnected(member))
  const noWrites = 'Writes are unavailable until a majority of the voters are running and can reach each other.'
  // A leader takes a few seconds to notice that it has lost its majority.
  if (2 * absent.length >= voters.length)
    yield bad('No quorum', `${noWrites} Start or reconnect ${absent.map(({ name }) => name).join(', ')}.`)
  if (tolerance === null) yield bad('No leader', noWrites)
  const low = members.filter(({ lowSpace }) => lowSpace === true)
  const remedy = `Free some space on ${low.map(({ name }) => name).join(', ')}.`
  if (2 * low.filter(isVoter).length >= voters.length)
    yield bad('Out of disk space', `Writes that add data are rejected, but reads continue. ${remedy}`)
  const meaning = describeTolerance(tolerance ?? 0, members)
  const unreachable = members.filter(({ reachable }) => reachable === false)
  if (unreachable.length > 1)
    yield warning(`${unreachable.length} of ${members.length} members are unreachable`, meaning)
  for (const { name } of unreachable) yield warning(`${name} is unreachable`, meaning)
  for (const { name, stalled } of members) if (stalled === true) yield warning(`${name} is stalled`, meaning)
  for (const member of members) if (isVoter(member) && member.behind) yield warning(`${member.name} is behind`, meaning)
  for (const { name } of low) yield warning(`${name} is low on disk space`, remedy)
  if (change !== undefined) yield warning('Membership change in progress', meaning)
  if (bootstrapping === true) yield warning('The cluster is starting', 'Writes wait until it has formed.')
  for (const member of members) {
    const { health, text } = stateOf(member, true)
    if (health !== 'good') yield warning(`${member.name} is ${isVoter(member) ? 'behind' : 'not a voter yet'}`, text)
  }
}

function* nodeProblems(
  { status: { name, stall, slow = [] }, checks = {}, stores = [] }: NodeReports,
  { tolerance, members }: ClusterStatus,
): Iterable<Headline> {
  if (stall !== undefined) yield bad(`${name} is stalled`, stall)
  for (const [check, state] of Object.entries(checks))
    if (state !== 'ok') yield warning(`${name} is not ready`, `${check}: ${state}`)
  for (const store of stores) {
    const health = STORE_HEALTH[store.health]
    const meaning = `${store.problems.join(' ')} As for the store main: ${describeTolerance(tolerance ?? 0, members)}`
    if (health !== 'good') yield { health, text: `The store ${store.name} is ${store.health}`, meaning }
  }
  // Slow links are normal between regions, and the leader reports members that are unreachable.
  for (const { part, member = name, detail } of slow)
    if (part === 'disk' || part === 'apply' || part === 'replication') yield warning(`${member} is slow`, detail)
}

/** Describes how many more voter failures the cluster can tolerate. */
function describeTolerance(tolerance: number, members: readonly MemberStatus[]): string {
  if (members.length === 1)
    return 'A single node has no redundancy. With three voters, the cluster tolerates one failure.'
  const more = members.some(
    (member) => isVoter(member) && (member.reachable === false || member.stalled || member.behind),
  )
    ? 'more '
    : ''
  if (tolerance > 0) return `The cluster tolerates the failure of ${plural(tolerance, `${more}voter`)}.`
  return `If ${more === '' ? 'a' : 'another'} voter fails, writes are unavailable until it recovers.`
}
