// The Cluster and Maintenance services. The member list needs no token, because clients fetch it before they
// authenticate.
import type { MemberChange } from '../../api/json/members.ts'
import type { MemberStatus } from '../../api/json/status.ts'
import { memberUrl } from '../../api/member-url.ts'
import { timeLeft, type RpcContext } from './context.ts'
import type { AlarmRequest, HashKVRequest, Member, MemberRequest, MoveLeaderRequest } from './messages.ts'
import { ZERO_ID, type Encodable, type Decoded } from './schema.ts'
import { ETCD, unsupported } from './status.ts'
import { ETCD_VERSION } from './version.ts'

const NO_SPACE = 1
const GET = 0

export async function members(context: RpcContext) {
  const { members: all } = await context.store.node.cluster()
  // As in etcd, this response carries no revision.
  return { header: { ...context.store.header(), revision: 0 }, members: all.map((member) => describe(context, member)) }
}

/** If this node has no advertised URL, the URL at which the caller reached it is reported. */
function describe(
  { store, localUrl, authority }: RpcContext,
  { id, name, peer, url, kind }: MemberStatus,
): Encodable<Decoded<typeof Member>> {
  const known =
    memberUrl({ url, peer }, { authority, localUrl }) ?? (id === store.header().member_id ? localUrl : undefined)
  return {
    ID: id,
    name,
    peerURLs: [`http://${peer}`],
    clientURLs: known === undefined ? [] : [known.replace(/\/$/, '')],
    isLearner: kind === 'learner',
  }
}

async function nameOf({ store }: RpcContext, id: string): Promise<string> {
  const found = (await store.node.cluster()).members.find((member) => member.id === id)
  if (found === undefined) throw ETCD.memberNotFound()
  return found.name
}

export const changeMember =
  (action: Exclude<MemberChange['action'], 'replace'>) =>
  async (context: RpcContext, { ID: id }: Decoded<typeof MemberRequest>) => {
    const { node, store } = context
    const change = { action, names: [await nameOf(context, id)] }
    const timeoutMs = timeLeft(context)
    await (store.stores?.changeMembers(node, change, timeoutMs) ?? node.changeMembers(change, timeoutMs))
    return members(context)
  }

/**
 * Returns the node's status. No token is required, because clients use this call as a probe. If permissions are
 * enforced, unauthenticated callers receive no indexes and a size of 1. The size is never 0, because etcdctl 3.6
 * divides by it.
 */
export async function status({ store, node }: RpcContext) {
  const { mode, account } = await node.self()
  const { leader, dbBytes, commitIndex, appliedIndex, term, role, stall } = store.node.status()
  const { members: all } = await store.node.cluster()
  const isAllowed = mode !== 'enforce' || account !== ''
  const dbSize = isAllowed ? Math.max(1, dbBytes) : 1
  return {
    header: store.header(),
    version: ETCD_VERSION,
    dbSize,
    dbSizeInUse: dbSize,
    ...(isAllowed ? { raftIndex: commitIndex, raftAppliedIndex: appliedIndex } : {}),
    leader: all.find(({ name }) => name === leader?.name)?.id ?? ZERO_ID,
    raftTerm: term,
    errors: [...(leader === null ? [ETCD.noLeader().message] : []), ...(stall === undefined ? [] : [stall])],
    isLearner: role === 'learner',
  }
}

export function alarm({ store }: RpcContext, { action }: Decoded<typeof AlarmRequest>) {
  if (action !== GET)
    throw unsupported('Alarms cannot be set or cleared: writes resume automatically when disk space is available.')
  const header = store.header()
  const isFull = !['ok', undefined].includes(store.node.readiness().checks['disk'])
  return { header, alarms: isFull ? [{ memberID: header.member_id, alarm: NO_SPACE }] : [] }
}

/** A no-op: the space of compacted history is reclaimed automatically. */
export const defragment = ({ store }: RpcContext) => ({ header: store.header() })

/** Truncates a digest to a non-zero 32-bit hash. */
const hashOf = (digest: string): number => parseInt(digest.slice(0, 8), 16) || 1

export async function hash({ store, node }: RpcContext) {
  await node.admit()
  return { header: store.header(), hash: hashOf(node.digest().digest) }
}

export async function hashKV({ store, node }: RpcContext, { revision }: Decoded<typeof HashKVRequest>) {
  await node.admit()
  const { digest, revision: latest } = node.digest()
  if (revision > 0 && revision !== latest)
    throw unsupported('HashKV supports only the latest revision. Omit the revision.')
  return { header: store.header(latest), hash: hashOf(digest), hash_revision: latest }
}

export async function moveLeader(context: RpcContext, { targetID: id }: Decoded<typeof MoveLeaderRequest>) {
  await context.node.transferLeadership(await nameOf(context, id))
  return { header: context.store.header() }
}
