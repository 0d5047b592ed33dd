// The table of limits that reject a request with OVERLOADED. The errors, the labels of `quorate_rejections_total`, the
// advice of `quorate doctor` and the reference are generated from it.
//
// To add a limit, add a row, return `overloaded(name)` where the limit is enforced, and add its value and row to
// scripts/docs/limits-page.ts. Clients and dashboards depend on the names, so a released name keeps its meaning.
import { QuorateError, type ErrorOptions } from './errors.ts'

export interface Limit {
  /** What is limited. */
  readonly what: string
  /** The error message: what failed, and what the client can do. */
  readonly detail: string
  /** What an operator can do if the limit is reached persistently. */
  readonly remedy: string
  /** The remedy may involve a restart of nodes. */
  readonly needsRestart?: boolean
}

const tooMany = (what: string, remedy: string): Limit => ({
  what,
  detail: `This node has too many ${what}; retry later or on another node.`,
  remedy,
})

const SPREAD = 'spread the clients over more nodes'
/** A node reads its memory limit only when it starts. */
const MORE_MEMORY = 'restart the nodes with more memory'

export const OVERLOAD_LIMITS = {
  // ------------------------------------------------------------------------------------------------------------ a node
  'pending-writes': tooMany('pending writes', 'send fewer writes at once, or use faster disks'),
  'waiting-reads': tooMany('waiting reads', `send fewer reads at once, or ${SPREAD}`),
  listings: tooMany('open listings', `read or close streamed listings promptly, or ${SPREAD}`),
  backups: tooMany('backups in progress', 'take one backup at a time'),
  watches: tooMany('open watches', `watch prefixes instead of single keys, or ${SPREAD}`),
  'lock-waiters': tooMany('callers waiting for locks', `hold locks for less time, or ${SPREAD}`),
  'lock-observers': tooMany('observers of locks', SPREAD),
  connections: tooMany('connections', `reuse connections, raise the open file limit, or ${SPREAD}`),
  'forwarded-writes': tooMany('writes on their way to the leader', 'check the leader and the network path to it'),
  'leader-backlog': {
    what: 'writes that the leader has not committed or applied',
    detail: 'The leader has too many uncommitted writes; retry later.',
    remedy: 'send fewer large writes at once, or check the disks and the network',
  },
  'peer-limit': {
    what: 'a limit of a member that runs another release',
    detail: 'Another member has reached a limit; retry later.',
    remedy: 'read the message of the error, and upgrade all members to one release',
  },

  // ------------------------------------------------------------------------------------------------------------ memory
  'memory-budget': {
    what: 'requests and responses in memory',
    detail: 'The memory budget of this node is exhausted by other large requests. Retry later or on another node.',
    remedy: `transfer fewer large values at once, or ${SPREAD}`,
  },
  'container-memory': {
    what: 'large requests while memory is short',
    detail:
      'This node is close to the memory limit of its container. Retry later or on another node, or raise the limit and restart the node.',
    remedy: MORE_MEMORY,
    needsRestart: true,
  },
  'long-keys': {
    what: 'long keys while memory is short',
    detail: `A node is close to its memory limit, and cannot store keys longer than 512 bytes. Retry later, or ${MORE_MEMORY}.`,
    remedy: MORE_MEMORY,
    needsRestart: true,
  },
  'table-memory': {
    what: 'memory for leases, locks and sessions',
    detail: `The store has too many leases, locks or sessions for the memory of its nodes. Retry later, or ${MORE_MEMORY}.`,
    remedy: `use fewer leases, or ${MORE_MEMORY}`,
    needsRestart: true,
  },

  // ------------------------------------------------------------------------------------------------------ a connection
  'http-streams': {
    what: 'watches, streamed listings and long polls on one HTTP/1.1 connection',
    detail: 'This connection already carries a stream; use another connection.',
    remedy: 'do not pipeline streams',
  },
  'etcd-streams': {
    what: 'streams and lock waiters on one gRPC connection',
    detail: 'This connection has too many streams and lock waiters. Close some, or open another connection.',
    remedy: 'use more connections',
  },
  'etcd-watches': {
    what: 'watches on one gRPC connection',
    detail: 'This connection has too many watches. Cancel some, or open another connection.',
    remedy: 'watch prefixes instead of single keys, or use more connections',
  },

  // ----------------------------------------------------------------------------------------------------------- a store
  leases: {
    what: 'leases, including one for each holder or waiter of a lock',
    detail: 'The store has the maximum number of leases; revoke some, or retry when some have expired.',
    remedy: 'attach several keys to one lease, or give each key a TTL instead of a lease',
  },
  'lock-queue': {
    what: 'the queue of one lock, including its holder',
    detail: 'The queue for this lock is full; retry later.',
    remedy: 'hold the lock for less time, or divide the work among several locks',
  },
  sessions: {
    what: 'sessions of TypeScript clients',
    detail: 'The store has the maximum number of sessions; close some, or retry when some have expired.',
    remedy: `reuse clients and close them, or ${MORE_MEMORY}`,
    needsRestart: true,
  },
  'session-results': {
    what: 'results stored for the retries of sessions',
    detail: 'Too many results are stored for retries, in this session or in total; retry later.',
    remedy: 'close clients that are no longer used, or return fewer values from writes',
  },
  'idempotency-keys': {
    what: 'stored idempotency keys and their results',
    detail: 'Too many idempotency keys or results are stored for retries; retry later.',
    remedy: 'send an Idempotency-Key only with writes that are unsafe to retry',
  },
  accounts: {
    what: 'accounts, roles and tokens',
    detail: 'The store has the maximum number of accounts, roles or tokens; remove some.',
    remedy: 'remove those that are unused',
  },
} as const satisfies Readonly<Record<string, Limit>>

export type LimitName = keyof typeof OVERLOAD_LIMITS

export const LIMIT_NAMES = Object.keys(OVERLOAD_LIMITS) as readonly LimitName[]

export const isLimitName = (name: unknown): name is LimitName =>
  typeof name === 'string' && Object.hasOwn(OVERLOAD_LIMITS, name)

/** The only source of OVERLOADED on a server. Pass `detail` only if it is more specific than the table's. */
export const overloaded = (limit: LimitName, detail: string = OVERLOAD_LIMITS[limit].detail): QuorateError =>
  new QuorateError('OVERLOADED', detail, { details: { limit } })

/** The limit that caused an error, if any. */
export function limitOf(error: Pick<ErrorOptions, 'details'> | undefined): LimitName | undefined {
  const limit = error?.details?.['limit']
  return isLimitName(limit) ? limit : undefined
}

/** Like `overloaded`, for a group of writes on its way into the log. */
export const overloadedGroup = (limit: LimitName, detail: string = OVERLOAD_LIMITS[limit].detail) =>
  ({ kind: 'not-proposed', code: 'OVERLOADED', detail, limit }) as const
