// Prevents a split brain, in which clients write to both a restored cluster and the original. Every member of the lost
// cluster must be unreachable, and the operator must declare it dead.
import { randomBytes } from 'node:crypto'
import { connect } from 'node:net'
import { systemClock } from '../system-clock.ts'
import { machineOfMember, MAIN_STORE } from '../api/stores.ts'
import type { LostCluster } from '../node/ports.ts'
import { isWaitingToJoin, SILENT } from '../transport/discovery.ts'
import { sharedLookup, systemResolver } from '../transport/system-resolver.ts'
import { VERSION } from '../version.ts'

const PROBE_TIMEOUT_MS = 2_000
const CALLER = {
  name: 'restore',
  version: VERSION,
  secrets: [],
  clock: systemClock,
  logger: SILENT,
  random: randomBytes,
}

export interface FormerMember {
  readonly name: string
  /** Peer address, as host:port. */
  readonly peer: string
}

/** Returns the lost clusters that a restored cluster records, so that it can stop their members if they come back. */
export const lostClustersOf = ({
  clusterId,
  members,
  lostClusters = [],
}: LostCluster & { readonly lostClusters?: readonly LostCluster[] | undefined }): readonly LostCluster[] => [
  ...lostClusters,
  { clusterId, members: members.map(({ name, peer }) => ({ name, peer })) },
]

class ClusterRunningError extends Error {
  override readonly name = 'LivingClusterError'
  readonly code = 'CLUSTER_LIVES'
}

/** Names the members of a store after their machines, as operators do. */
export const asMachines = (members: readonly FormerMember[], store: string): readonly FormerMember[] =>
  store === MAIN_STORE ? members : members.map(({ name, peer }) => ({ name: machineOfMember(store, name), peer }))

/** Rejects if a member is reachable, or is not listed in `dead`. `remedy` is the advice for the first case. */
export async function checkMembersDead(
  members: readonly FormerMember[],
  dead: readonly string[],
  remedy?: string,
  copyFlags = '--copy',
): Promise<void> {
  const unknown = dead.filter((name) => !members.some((member) => member.name === name))
  if (unknown.length > 0)
    throw new ClusterRunningError(`--dead names ${unknown.join(', ')}, but the members are ${namesOf(members)}`)
  await checkMembersUnreachable(members, remedy)
  const unnamed = members.filter(({ name }) => !dead.includes(name))
  if (unnamed.length > 0)
    throw new ClusterRunningError(
      `${namesOf(unnamed)} of the original cluster cannot be reached. If they are permanently lost, confirm this with --dead ${members.map(({ name }) => name).join(',')}. ` +
        'The restored cluster then stops them permanently if they ever connect. If they are only partitioned, wait for them to return. ' +
        `For staging or a drill, pass ${copyFlags} instead. Never use a copy to replace the original, because both could accept writes`,
    )
}

const REMEDY =
  'If it has a quorum, replace lost members with "quorate member replace" instead. Otherwise stop it first. For staging or a drill, or if another cluster now uses these addresses, use --copy'

/**
 * Rejects if any member accepts a connection. A store's empty node does not count. It can neither vote nor serve
 * clients, and a machine starts one for each store whose directory it has lost.
 */
export async function checkMembersUnreachable(members: readonly FormerMember[], remedy = REMEDY): Promise<void> {
  const results = await Promise.all(
    members.map(
      async ({ peer }) => (await isListening(peer)) && !(await isWaitingToJoin(CALLER, peer, PROBE_TIMEOUT_MS)),
    ),
  )
  const reachable = members.filter((_, nth) => results[nth] === true)
  if (reachable.length === 0) return
  throw new ClusterRunningError(
    `the original cluster is still running: ${namesOf(reachable)} can be reached, so clients could write to two clusters. ${remedy}`,
  )
}

const namesOf = (members: readonly FormerMember[]): string =>
  members.map(({ name, peer }) => `${name} (${peer})`).join(', ')

async function isListening(address: string): Promise<boolean> {
  const colon = address.lastIndexOf(':')
  const host = address.slice(0, colon).replace(/^\[|\]$/g, '')
  // A slow lookup must not make a running member appear dead.
  await systemResolver.prepare(host)
  return new Promise((resolve) => {
    const socket = connect({
      host,
      port: Number(address.slice(colon + 1)),
      lookup: sharedLookup,
      timeout: PROBE_TIMEOUT_MS,
    })
    const end = (isUp: boolean): void => {
      socket.destroy()
      resolve(isUp)
    }
    socket.once('connect', () => end(true))
    socket.once('timeout', () => end(false))
    socket.once('error', () => end(false))
  })
}
