// The tables of the page of limits, from the constants that enforce them.
import { WIRE_LIMITS as WIRE } from '../../src/api/limits.ts'
import { LIMIT_NAMES, OVERLOAD_LIMITS, type LimitName } from '../../src/api/overload.ts'
import { STORE_LIMITS } from '../../src/api/stores.ts'
import { KV_LIMITS as KV } from '../../src/kv/limits.ts'
import { RESERVE } from '../../src/node/admission/reserve.ts'
import { LIMITS as NODE } from '../../src/node/limits.ts'
import { MEMBERS_MAX } from '../../src/node/members/admission.ts'
import { COPIES_MAX } from '../../src/node/reads/state-copies.ts'
import {
  BUDGET_LIMITS as BUDGET,
  SHORTAGE_SHARE,
  SMALL_BYTES,
  STALLED_SHARE,
  SWEEPS,
} from '../../src/server/budget/limits.ts'
import { SETTINGS_SCHEMA } from '../../src/server/config/settings.ts'
import { CALLS_STEP, KEEP_ALIVE_RESERVE, STREAMS_MAX } from '../../src/server/etcd/connection.ts'
import { MEMORY_WAIT_MS } from '../../src/server/etcd/context.ts'
import { MESSAGE_BYTES_MAX } from '../../src/server/etcd/frames.ts'
import { RESPONSE_BYTES_MAX } from '../../src/server/etcd/grpc-call.ts'
import { SEQUENCE_MAX } from '../../src/server/etcd/json.ts'
import { LISTENERS_MAX } from '../../src/server/etcd/lock-queues.ts'
import { SORTED_BYTES_MAX } from '../../src/server/etcd/range.ts'
import { WATCHES_MAX } from '../../src/server/etcd/server.ts'
import { BRANCH_MAX } from '../../src/server/etcd/txn-steps.ts'
import { DELETED_BYTES_MAX } from '../../src/server/etcd/txn.ts'
import { PREVIOUS_BYTES_MAX } from '../../src/server/etcd/watch.ts'
import { UNPAGED } from '../../src/server/http/history/diff.ts'
import { HTTP_LIMITS as HTTP } from '../../src/server/http/limits.ts'
import { TRANSPORT_LIMITS as TRANSPORT } from '../../src/transport/limits.ts'
import { blocks, code, table } from './markdown.ts'

const count = (value: number): string => value.toLocaleString('en-US')

/** Formats a value in the first of the units that it reaches. */
const inUnits =
  (units: Readonly<Record<string, number>>) =>
  (value: number): string => {
    const [name, unit] = Object.entries(units).find(([, one]) => value >= one)!
    return `${count(value / unit)} ${value === unit ? name.replace(/\Bs$/, '') : name}`
  }
const size = inUnits({ GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10, bytes: 1 })
const longTime = inUnits({ years: 365 * 86_400_000, days: 86_400_000, minutes: 60_000 })
const time = (ms: number): string => (ms < 120_000 ? `${ms / 1_000} s` : longTime(ms))

const VALUES: Readonly<Record<LimitName, string>> = {
  'pending-writes': `${count(NODE.inflightCommandsMax)} or ${size(NODE.inflightBytesMax)}`,
  'waiting-reads': count(NODE.waitingReadsMax),
  listings: count(NODE.openListingsMax),
  backups: count(COPIES_MAX),
  watches: `${count(NODE.watchersMax)}, or fewer if the node accepts few [connections](../operations/sizing.md#connections)`,
  'lock-waiters': `${count(NODE.waitingLocksMax)}, and ${count(LISTENERS_MAX)} of the etcd API`,
  'lock-observers': `${count(NODE.lockObserversMax)} including the long polls of waiters, and ${count(LISTENERS_MAX)} of the etcd API`,
  connections: `${count(HTTP.connectionsMax)}, or fewer if the [limit on open files or memory](../operations/sizing.md#connections) is low. Idle ones are closed first`,
  'forwarded-writes': `${count(TRANSPORT.forwardsMax)} groups or ${size(TRANSPORT.forwardBytesMax)}, of which ${size(TRANSPORT.queueBytesMax)} unsent`,
  'leader-backlog': `${size(NODE.inflightBytesMax)} uncommitted, ${size(NODE.unappliedBytesMax)} unapplied`,
  'peer-limit': 'unknown',
  'memory-budget': `${size(BUDGET.bytesMax)}, and ${size(BUDGET.smallHeadroomBytes)} more for requests of up to ${size(SMALL_BYTES)}`,
  'container-memory': size(BUDGET.bytesMax * SHORTAGE_SHARE),
  'long-keys': size(NODE.shortKeyBytesMax),
  'table-memory': 'the [table memory](#container-memory)',
  'http-streams': count(HTTP.streamsPerConnectionMax),
  'etcd-streams': count(STREAMS_MAX),
  'etcd-watches': count(WATCHES_MAX),
  leases: count(KV.leasesMax),
  'lock-queue': count(KV.lockQueueMax),
  sessions: `${count(KV.sessionsMaxV8)}. Beyond ${count(KV.sessionsMax)}, only within half of the table memory and ${size(KV.moreSessionsResultBytesMax)} of stored results`,
  'session-results': `${count(KV.sessionResultsMax)} unacknowledged writes for each session; ${size(KV.resultsBytesMax)} in total, shared with idempotency keys`,
  'idempotency-keys': `${count(KV.idempotencyKeysMax)}, each for ${time(KV.idempotencyMs)}: ${Math.floor((1_000 * KV.idempotencyKeysMax) / KV.idempotencyMs)} a second. None is evicted early`,
  accounts: `${count(KV.accountsMax)} of each`,
}

const SETTINGS = SETTINGS_SCHEMA.properties

type Row = LimitName | readonly [what: string, limit: string, whenExceeded: string]

const SECTIONS: Readonly<Record<string, readonly Row[]>> = {
  'Keys and values': [
    ['key', `1 to ${count(WIRE.keyBytesMax)} bytes`, '`KEY_REQUIRED`, `KEY_TOO_LONG`'],
    [
      'value, also after `append`',
      `${size(WIRE.valueBytesMax)} (${count(WIRE.valueBytesMax)} bytes)`,
      '`VALUE_TOO_LARGE`',
    ],
    ['content type', size(WIRE.contentTypeBytesMax), '`BAD_REQUEST`'],
    ['counter', 'a 64-bit integer', '`NOT_A_NUMBER`'],
    [
      'size of a store',
      '[the duration of a snapshot, and the space for a second state](../operations/sizing.md#large-stores)',
      'a lagging member cannot catch up',
    ],
    ['number of keys', 'disk space', 'puts slow down once the keys exceed the [cache](../operations/sizing.md#memory)'],
  ],
  Requests: [
    [
      '`timeout`; in a diff or revert, of each step',
      `${time(WIRE.timeoutMsDefault)} by default, at most ${time(WIRE.timeoutMsMax)}`,
      '`TIMEOUT`; a longer one is `BAD_PARAMETER`',
    ],
    ['`wait` for a key or a lock', time(WIRE.waitMsMax), '`BAD_PARAMETER`; `BAD_REQUEST` in a JSON body'],
    [
      'page of a listing that is not streamed',
      `${count(WIRE.pageEntriesDefault)} entries by default, at most ${count(WIRE.pageEntriesMax)} without \`Quorate-Page-Limit\`; ${size(NODE.pageBytesMax)}`,
      'the page ends; a larger `limit` is `BAD_PARAMETER`',
    ],
    ['deleted range', `${count(KV.commandKeysMax)} keys`, '`RANGE_TOO_LARGE`; `quorate del` continues in batches'],
    [
      'transaction: operations and comparisons, including nested ones. In `client.transaction`, each read is a comparison',
      `${count(WIRE.txnOperationsMax)} of each`,
      '`BAD_REQUEST`',
    ],
    ['transaction: depth', count(WIRE.txnDepthMax), '`BAD_REQUEST`'],
    [
      'transaction: ranges',
      `${count(KV.commandKeysMax)} keys changed or in one range, ${count(KV.txnKeysMax)} keys scanned`,
      '`RANGE_TOO_LARGE`',
    ],
    ['transaction: values read, compared or appended to', size(KV.txnReadBytesMax), '`BAD_REQUEST`'],
    [
      'transaction: key names in the result',
      'the [response memory](#container-memory)',
      'it takes effect, but returns `RANGE_TOO_LARGE` with the outcome `unknown` (etcd: `UNKNOWN`)',
    ],
    ['body of a transaction', size(WIRE.txnBytesMax), '`VALUE_TOO_LARGE`'],
    ['other JSON bodies', size(HTTP.jsonBytesMax), '`VALUE_TOO_LARGE`'],
    ['`diff` without `limit`', `${count(UNPAGED.keys)} keys, ${size(UNPAGED.bytes)} of values`, '`RANGE_TOO_LARGE`'],
    [
      '`revert` without `batches`',
      `${count(WIRE.txnOperationsMax)} keys, ${size(NODE.commandBytesMax)}`,
      '`RANGE_TOO_LARGE`',
    ],
    [
      'request line and headers',
      `${size(HTTP.headerBytesMax)}, ${count(HTTP.headersMax)} headers`,
      '`HEADERS_TOO_LARGE`',
    ],
    [
      'time to send a request',
      `headers: ${time(HTTP.headersTimeoutMs)}; body: ${time(HTTP.requestTimeoutMs)} per ${size(HTTP.uploadProgressBytesMin)}`,
      '`REQUEST_TIMEOUT`',
    ],
  ],
  'Leases, locks, elections': [
    ['TTL', `1 ms to ${time(WIRE.ttlMsMax)}`, '`BAD_PARAMETER`; `BAD_REQUEST` in a JSON body'],
    ['[keys with a TTL](#keys-with-a-ttl)', 'the disk', '`NO_SPACE`'],
    ['keys of one lease', count(KV.leaseKeysMax), '`LEASE_FULL`'],
    ['keys of all leases', `${count(KV.attachedKeysMax)}, with ${size(KV.attachedBytesMax)} of names`, '`LEASE_FULL`'],
    ['name of a lock or an election', size(WIRE.lockNameBytesMax), '`BAD_REQUEST`'],
    ['owner, including the suffix that the client adds', size(WIRE.ownerBytesMax), '`BAD_REQUEST`'],
    ['value of an election', size(WIRE.proclaimedBytesMax), '`BAD_REQUEST`'],
    'leases',
    'lock-queue',
    'table-memory',
  ],
  Clients: [
    ['`Idempotency-Key`', `${count(WIRE.idempotencyKeyBytesMax)} characters`, '`BAD_REQUEST`'],
    [
      'response stored for a retry',
      size(KV.resultBytesMax),
      '`BAD_REQUEST` with an `Idempotency-Key`; the TypeScript client [works around it](../guides/client.md#writes)',
    ],
    'idempotency-keys',
    'sessions',
    'session-results',
  ],
  'One node': [
    ['idle connection', time(HTTP.keepAliveTimeoutMs), 'closed'],
    ['undelivered events of a watch', size(NODE.watcherLagBytesMax), 'the watch ends with `lagging`'],
    ['previous values in one revision of a watch', size(NODE.watchPreviousBytesMax), 'further events have none'],
    [
      'estimated work of the writes in progress',
      `${size(NODE.backlog.capacity)}, or more if commits are slow`,
      'writes [wait for their turn](#costly-writes)',
    ],
    [
      'writes that wait for a leader',
      `${count(NODE.heldRequestsMax)}, each for ${time(NODE.leaderWaitMsMax)} or half of its timeout`,
      '`NO_LEADER`',
    ],
    [
      'free disk space',
      '`--space-reserve`',
      '`NO_SPACE` for [writes that add data](../operations/sizing.md#full-disks)',
    ],
    'connections',
    'http-streams',
    'pending-writes',
    'forwarded-writes',
    'leader-backlog',
    'waiting-reads',
    'listings',
    'watches',
    'lock-waiters',
    'lock-observers',
    'backups',
  ],
  'Memory budget': [
    'memory-budget',
    'container-memory',
    'long-keys',
    [
      'wait for the budget',
      `a read: its timeout; an upload: ${time(HTTP.uploadWaitMs)}; an etcd call: ${time(MEMORY_WAIT_MS)}; a watch or a started stream: unlimited`,
      '`OVERLOADED` (`memory-budget`)',
    ],
    ['waiting uploads', count(BUDGET.waitingUploadsMax), '`OVERLOADED` (`memory-budget`)'],
    [
      `memory of clients that stall for ${time(SWEEPS.stalled * BUDGET.sweepMs)} while others wait`,
      `${size(BUDGET.bytesMax * STALLED_SHARE)} in total, for ${time(SWEEPS.abandoned * BUDGET.sweepMs)}`,
      'they are disconnected',
    ],
  ],
  'etcd API': [
    ['gRPC request message', size(MESSAGE_BYTES_MAX), '`RESOURCE_EXHAUSTED`'],
    ['comparisons; operations in each branch of a transaction', `${count(BRANCH_MAX)} of each`, '`INVALID_ARGUMENT`'],
    ['keys returned for one range read in a writing transaction', count(WIRE.pageEntriesMax), '`INVALID_ARGUMENT`'],
    [
      `\`prev_kv\` values of a deletion of more than ${count(WIRE.pageEntriesMax)} keys`,
      size(DELETED_BYTES_MAX),
      '`FAILED_PRECONDITION`; the keys stay deleted',
    ],
    [
      'response of `Range`, but not of `RangeStream`. A large one is read twice, so use `limit`',
      `${size(RESPONSE_BYTES_MAX)} over gRPC, or ${size(SORTED_BYTES_MAX)} if not sorted by key`,
      '`INVALID_ARGUMENT`',
    ],
    ['`prev_kv` values in one revision of a watch', size(PREVIOUS_BYTES_MAX), 'the watch is cancelled'],
    [
      'events in one revision of a watch',
      'the [response memory](#container-memory)',
      'the watch is cancelled as compacted, and can resume at the next revision',
    ],
    [
      'concurrent calls on one connection',
      `${count(CALLS_STEP)}, raised as streams and lock waiters are added`,
      'the client queues further calls',
    ],
    ['messages in the body of a gateway stream', count(SEQUENCE_MAX), '`400`'],
    'etcd-streams',
    'etcd-watches',
  ],
  'The cluster': [
    [
      'members; 3 or 5 voters are [recommended](../operations/members.md#the-number-of-nodes)',
      count(MEMBERS_MAX),
      'a joining node is rejected with `CONFLICT`',
    ],
    [
      '[stores](../operations/stores.md) besides `main`, counting each shard',
      count(STORE_LIMITS.storesMax),
      '`CONFLICT`',
    ],
    ['machines of a store', `an odd number up to ${count(STORE_LIMITS.machinesMax)}`, '`BAD_PARAMETER`'],
    ['network latency', 'see the [guarantees](guarantees.md#slowness)', 'timeouts and elections'],
    [
      'history',
      `by default ${time(SETTINGS['history-age'].default)}, ${count(SETTINGS['history-revisions'].default)} revisions or ${size(SETTINGS['history-size'].default)}`,
      '`COMPACTED`',
    ],
    [
      'retained versions',
      `${count(KV.retainedVersionsMax)} per key; ${size(KV.retainedBytesMax)} in total, with ${size(KV.versionOverheadBytes)} of overhead each`,
      "the key's oldest versions are dropped; `quorate compact` frees the space",
    ],
    [
      `retained versions that existed for less than ${count(KV.shortLivedS)} s`,
      `kept while all retained versions total less than ${size(KV.shortLivedBytesMax)}. An overwritten one is kept only if its key has had fewer than ${count(KV.busyKeyChanges)} changes`,
      'they are not retained',
    ],
    [
      'retained versions of deleted keys',
      `${size(KV.deletionsBytesMaxV9)} of that total, of which a prefix gets [a share](#retained-deletions)`,
      'the deletion is [known only within the history](../guides/history.md#how-far-back)',
    ],
    'accounts',
    'peer-limit',
  ],
}

const RESERVES = [
  [
    '`leases`',
    `${count(KV.reservedLeases)} leases for each of four classes: locks, elections, granted leases of up to ${time(KV.shortLeaseMsMax)} (etcd sessions, semaphores), and longer ones. If you grant a lease for each key, use the last class. Keys can still get a TTL`,
  ],
  [
    'keys of all leases',
    `${count(KV.reservedLeases)} keys, with ${size(KV.reservedKeyBytes)} of names, for each of these classes`,
  ],
  [
    '`idempotency-keys`, `session-results`',
    `${count(KV.reservedIdempotencyKeys)} more keys and ${size(KV.reservedResultBytes)} more for coordination commands: lock, unlock, proclaim, keep-alive, revoke and fenced writes`,
  ],
  [
    '`sessions`',
    'the TypeScript client sends coordination commands without a session. If a response is lost, the outcome is `unknown`',
  ],
  ['`pending-writes`', `${count(NODE.reservedCommands)} more coordination commands`],
  [
    '`pending-writes`, `waiting-reads`, `listings`, `watches`',
    `${count(RESERVE.perConnection)} more requests for each connection, up to ${count(RESERVE.perAccount)} per account and ${count(RESERVE.total)} in total. Such a write may have ${size(NODE.smallCommandBytesMax)}`,
  ],
  ['`lock-waiters`', `${count(NODE.reservedWaitingLocks)} more, for locks that have no other waiter on that node`],
  [
    '`watches`',
    `${count(NODE.reservedWatchers)} more for etcd clients that wait for a lock or an election, but not for semaphores or read-write locks`,
  ],
  ['`etcd-streams`', `${count(KEEP_ALIVE_RESERVE)} more streams that renew leases`],
]

function cellsOf(row: Row): readonly string[] {
  if (typeof row !== 'string') return row
  const { what, remedy } = OVERLOAD_LIMITS[row]
  return [what, VALUES[row], `${code('OVERLOADED')} (${code(row)}): ${remedy}`]
}

export function limitsPage(): string {
  const missing = LIMIT_NAMES.find((name) => !Object.values(SECTIONS).some((rows) => rows.includes(name)))
  if (missing !== undefined) throw new Error(`The limit ${missing} is in no section. Add it to one in scripts/docs.`)
  return blocks(
    ...Object.entries(SECTIONS).flatMap(([title, rows]) => [
      `## ${title}`,
      table(['What', 'Limit', 'When exceeded'], rows.map(cellsOf)),
    ]),
    '## Reserves for locks and elections',
    table(['Limit reached', 'What still works'], RESERVES),
  )
}
