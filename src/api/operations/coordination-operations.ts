// The rows of the operation table for leases, locks, elections, sessions, expiry and maintenance.
import { decodeAuthChanges, encodeAuthChanges } from '../auth.ts'
import { SINCE } from '../replay-rules.ts'
import * as f from '../codec/command-fields.ts'
import type {
  AdvanceRevisionCommand,
  AuthCommand,
  BeginLifeCommand,
  CatalogCommand,
  Command,
  CompactCommand,
  ExpireCommand,
  ExpireTimersCommand,
  LeaseClaimCommand,
  LeaseGrantCommand,
  LeaseKeepAliveCommand,
  LeaseRevokeCommand,
  LockCommand,
  ProclaimCommand,
  PurgeCommand,
  RaiseVersionCommand,
  SessionCloseCommand,
  SessionKeepAliveCommand,
  SessionOpenCommand,
  TxnOperation,
  UnlockCommand,
} from '../commands.ts'
import { decodeText, encodeText } from '../codec/primitives.ts'
import { bit, field, layout } from '../codec/layout.ts'
import { WIRE_LIMITS } from '../limits.ts'
import { decodeCatalog, encodeCatalog } from '../stores.ts'
import { SCAN, ROW_DEFAULTS, type Operation } from './types.ts'

/** The apply cost of removing a lease and deleting its keys. */
const LEASE_END = 4

/** The highest target of `advance-revision`. It leaves ample room below the largest safe integer. */
export const ADVANCE_MAX = 1e15

const { dedup } = f

export type CoordinationCommand = Exclude<Command, TxnOperation>

/** Auth changes are encoded as JSON, because they are rare and should be readable in a log dump. */
const changes = field<AuthCommand['changes']>(
  (writer, all) => encodeText(writer, encodeAuthChanges(all)),
  (reader) => decodeAuthChanges(decodeText(reader)),
  (all) => void decodeAuthChanges(encodeAuthChanges(all)),
)

const catalog = field<CatalogCommand['catalog']>(
  (writer, value) => encodeText(writer, encodeCatalog(value)),
  (reader) => decodeCatalog(decodeText(reader)),
  (value) => void encodeCatalog(value),
)

const KEYLESS = { ...ROW_DEFAULTS, usage: 'alone', growth: 'keeps', touches: (): void => undefined } as const

export const COORDINATION_OPERATIONS = {
  compact: {
    ...KEYLESS,
    number: 3,
    since: 1,
    codec: layout<CompactCommand, 'op'>(
      { op: 'compact' },
      { keepsVersions: f.keepsVersions, dedup, revision: f.revision },
    ),
  },
  purge: {
    ...KEYLESS,
    number: 27,
    since: SINCE.purge,
    codec: layout<PurgeCommand, 'op'>({ op: 'purge' }, { dedup, purgedKey: f.key }),
    isExclusive: true,
    // A purge scans all stored results.
    work: SCAN,
  },
  'advance-revision': {
    ...KEYLESS,
    number: 28,
    since: SINCE.advanceRevision,
    codec: layout<AdvanceRevisionCommand, 'op'>(
      { op: 'advance-revision' },
      { dedup, revision: f.revision },
      ({ revision }) =>
        f.check(revision <= ADVANCE_MAX, `the revision must be at most ${ADVANCE_MAX}, not ${revision}`),
    ),
  },
  'lease-grant': {
    ...KEYLESS,
    number: 7,
    since: 1,
    codec: layout<LeaseGrantCommand, 'op'>(
      { op: 'lease-grant' },
      { dedup, lease: f.lease, ttlMs: f.ttl(WIRE_LIMITS.ttlMsMax) },
    ),
    growth: 'adds',
  },
  'lease-keep-alive': {
    ...KEYLESS,
    number: 8,
    since: 1,
    codec: layout<LeaseKeepAliveCommand, 'op'>({ op: 'lease-keep-alive' }, { dedup, lease: f.lease }),
  },
  'lease-claim': {
    ...KEYLESS,
    number: 30,
    since: SINCE.claims,
    codec: layout<LeaseClaimCommand, 'op'>({ op: 'lease-claim' }, { lease: f.lease }),
  },
  'lease-revoke': {
    ...KEYLESS,
    number: 9,
    since: 1,
    codec: layout<LeaseRevokeCommand, 'op'>({ op: 'lease-revoke' }, { dedup, lease: f.lease }),
    isExclusive: true,
    work: LEASE_END,
  },
  lock: {
    ...KEYLESS,
    number: 10,
    since: 1,
    codec: layout<LockCommand, 'op'>(
      { op: 'lock' },
      {
        kind: f.lockKind,
        mustClaim: f.mustClaim,
        dedup,
        name: f.lockName,
        lease: f.lease,
        ttlMs: f.ttl(WIRE_LIMITS.ttlMsMax),
        waitMs: f.waitMs,
        owner: f.owner,
        value: f.proclaimed,
      },
      ({ kind, value }) =>
        f.check(kind === 'election' || value.length === 0, 'a lock cannot have a value; only an election can'),
    ),
    growth: 'adds',
  },
  unlock: {
    ...KEYLESS,
    number: 11,
    since: 1,
    codec: layout<UnlockCommand, 'op'>(
      { op: 'unlock' },
      { kind: f.lockKind, onlyWaiting: f.onlyWaiting, dedup, name: f.lockName, token: f.token },
    ),
    isExclusive: true,
  },
  proclaim: {
    ...KEYLESS,
    number: 12,
    since: 1,
    codec: layout<ProclaimCommand, 'op'>(
      { op: 'proclaim' },
      { dedup, name: f.lockName, token: f.token, value: f.proclaimed },
    ),
    growth: 'adds',
  },
  'session-open': {
    ...KEYLESS,
    number: 13,
    since: 1,
    codec: layout<SessionOpenCommand, 'op'>(
      { op: 'session-open' },
      { session: f.session, ttlMs: f.ttl(WIRE_LIMITS.sessionTtlMsMax) },
    ),
    // A new client needs a session before it can delete anything. The number of sessions is limited.
    growth: 'removes',
  },
  'session-keep-alive': {
    ...KEYLESS,
    number: 14,
    since: 1,
    codec: layout<SessionKeepAliveCommand, 'op'>({ op: 'session-keep-alive' }, { session: f.session }),
  },
  'session-close': {
    ...KEYLESS,
    number: 15,
    since: 1,
    codec: layout<SessionCloseCommand, 'op'>({ op: 'session-close' }, { session: f.session }),
    isExclusive: true,
    work: LEASE_END,
  },
  expire: {
    ...KEYLESS,
    number: 16,
    since: 1,
    usage: 'leader',
    codec: layout<ExpireCommand, 'op'>({ op: 'expire' }, { leases: f.ids, sessions: f.ids }),
    isExclusive: true,
    work: SCAN,
  },
  'expire-timers': {
    ...KEYLESS,
    number: 31,
    since: SINCE.timers,
    usage: 'leader',
    codec: layout<ExpireTimersCommand, 'op'>({ op: 'expire-timers' }, { leases: f.ids }),
    isExclusive: true,
    work: SCAN,
  },
  'raise-version': {
    ...KEYLESS,
    number: 19,
    since: 1,
    usage: 'leader',
    codec: layout<RaiseVersionCommand, 'op'>({ op: 'raise-version' }, { version: f.version }),
  },
  'begin-life': {
    ...KEYLESS,
    number: 21,
    since: SINCE.membership,
    usage: 'leader',
    codec: layout<BeginLifeCommand, 'op'>({ op: 'begin-life' }, { revision: f.revision, token: f.token }),
    isExclusive: true,
    work: SCAN,
  },
  auth: {
    ...KEYLESS,
    number: 22,
    since: SINCE.accounts,
    codec: layout<AuthCommand, 'op'>({ op: 'auth' }, { isFirst: bit(1), dedup, changes }),
  },
  catalog: {
    ...KEYLESS,
    number: 29,
    since: SINCE.stores,
    codec: layout<CatalogCommand, 'op'>({ op: 'catalog' }, { catalog }),
  },
} as const satisfies {
  readonly [O in CoordinationCommand['op']]: Operation<Extract<CoordinationCommand, { op: O }>>
}
