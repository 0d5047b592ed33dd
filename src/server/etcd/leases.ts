// The Lease service. TTLs are in seconds in etcd's API, and in milliseconds in the node.
import { callNode } from '../../api/call-node.ts'
import { randomBytes } from 'node:crypto'
import type { LeaseId } from '../../api/commands.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { keyToBytes } from '../../lib/bytes.ts'
import type { CoordinationView, Freshness, NodeLeaseInfo, NodeLeaseSummary } from '../../node/facade.ts'
import { linearizable, write, type RpcContext } from './context.ts'
import type { LeaseGrantRequest, LeaseRequest, LeaseTimeToLiveRequest } from './messages.ts'
import { ZERO_ID, type Decoded } from './schema.ts'
import { CODE, ETCD, GrpcError } from './status.ts'

/** Shorter TTLs are raised to this many seconds, as in etcd. */
const TTL_MIN = 2
const TTL_MAX = 9_000_000_000
/** Number of leases read at a time. */
const LEASES_PAGE = 1_000

/** etcd also allows negative ids, but Quorate never grants one. */
export const canExist = (id: string): boolean => id !== ZERO_ID && id < '8'

export const seconds = (ms: number): number => Math.ceil(ms / 1_000)

/** Generates an id below 2^53, because some clients parse ids as JSON numbers. It is odd, unlike those of timers. */
function newLeaseId(): LeaseId {
  const bytes = randomBytes(8)
  bytes[0] = 0
  bytes[1]! &= 0x1f
  bytes[7]! |= 1
  return bytes.toString('hex')
}

export async function grant(context: RpcContext, { TTL: ttl, ID: id }: Decoded<typeof LeaseGrantRequest>) {
  if (ttl > TTL_MAX) throw ETCD.ttlTooLarge()
  const ttlMs = Math.min(Math.max(TTL_MIN, ttl) * 1_000, WIRE_LIMITS.ttlMsMax)
  for (;;) {
    const lease = id === ZERO_ID ? newLeaseId() : id
    try {
      const granted = await write(context, { op: 'lease-grant', lease, ttlMs }, 'lease')
      return { header: context.store.header(granted.revision), ID: granted.lease, TTL: seconds(granted.ttlMs) }
    } catch (error) {
      const isTaken = error instanceof GrpcError && error.code === CODE.failedPrecondition
      if (!isTaken || id !== ZERO_ID) throw error
    }
  }
}

export async function revoke(context: RpcContext, { ID: lease }: LeaseRequest) {
  if (!canExist(lease)) throw ETCD.leaseNotFound()
  const { revision } = await write(context, { op: 'lease-revoke', lease }, 'lease-revoked')
  return { header: context.store.header(revision) }
}

const inspect = <T>(
  context: RpcContext,
  look: (facts: CoordinationView) => T,
  lease?: LeaseId,
): Promise<Freshness & { found: T }> =>
  callNode((done) => context.values.inspect({ ...linearizable(context), lease }, look, done))

export const leaseExists = async (context: RpcContext, id: LeaseId): Promise<boolean> =>
  (await inspect(context, (facts) => facts.lease(id) !== undefined, id)).found

/** For a lease that does not exist, the response has a TTL of -1 and is not an error. */
export async function timeToLive(context: RpcContext, { ID: id, keys }: Decoded<typeof LeaseTimeToLiveRequest>) {
  const look = (facts: CoordinationView): NodeLeaseInfo | undefined => {
    const lease = facts.lease(id)
    return lease && { ...lease, keys: keys ? [...lease.keys] : [] }
  }
  const { found, revision } = await inspect(context, look, id)
  const header = context.store.header(revision)
  if (found === undefined) return { header, ID: id, TTL: -1 }
  return {
    header,
    ID: id,
    TTL: Math.floor(found.remainingMs / 1_000),
    grantedTTL: seconds(found.ttlMs),
    // The names are copied only now that their memory is reserved. Hundreds of calls can be inspected in one turn.
    keys: found.keys.map(keyToBytes),
  }
}

/** Lists the leases in order of expiry. */
export async function leases(context: RpcContext) {
  const { found, revision } = await inspect(context, allLeases)
  const ordered = found.sort((a, b) => a.remainingMs - b.remainingMs)
  return { header: context.store.header(revision), leases: ordered.map(({ lease }) => ({ ID: lease })) }
}

function allLeases(facts: CoordinationView): NodeLeaseSummary[] {
  const all: NodeLeaseSummary[] = []
  for (;;) {
    const page = facts.leases(all.at(-1)?.lease ?? '', LEASES_PAGE)
    all.push(...page)
    if (page.length < LEASES_PAGE) return all
  }
}
