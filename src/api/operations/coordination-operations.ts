// The rows of the operation table for leases, locks, elections, sessions, expiry and maintenance.
import { decodeAuthChanges, encodeAuthChanges } from '../auth.ts'
import {
  ADVANCE_VERSION,
  MEMBERSHIP_VERSION,
  PURGE_VERSION,
  SECURITY_VERSION,
  STORES_VERSION,
} from '../cluster-version.ts'
import * as f from '../codec/command-fields.ts'
import type {
  AdvanceRevisionCommand,
  AuthCommand,
  BeginLifeCommand,
  CatalogCommand,
  Command,
  CompactCommand,
  ExpireCommand,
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
import { noKeys, SCAN, type Operation } from './types.ts'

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

export const COORDINATION_OPERATIONS = {
  compact: {
    number: 3,
    since: 1,
    usage: 'alone',
    codec: layout<CompactCommand, 'op'>(
      { op: 'compact' },
      { keepsVersions: f.keepsVersions, dedup, revision: f.revision },
    ),
    touches: noKeys,
    isExclusive: false,
    work: 0,
    growth: 'keeps',
  },
  purge: {
    number: 27,
    since: PURGE_VERSION,
    usage: 'alone',
    codec: layout<PurgeCommand, 'op'>({ op: 'purge' }, { dedup, purgedKey: f.key }),
    touches: noKeys,
    isExclusive: true,
    // A purge scans all stored results.
    work: SCAN,
    growth: 'keeps',
  },
  'advance-revision': {
    number: 28,
    since: ADVANCE_VERSION,
    usage: 'alone',
    codec: layout<AdvanceRevisionCommand, 'op'>(
      { op: 'advance-revision' },
      { dedup, revision: f.revision },
      ({ revision }) =>
        f.check(revision <= ADVANCE_MAX, `the revision must be at most ${ADVANCE_MAX}, not ${revision}`),
    ),
    touches: noKeys,
    isExclusive: false,
    work: 0,
    growth: 'keeps',
  },
  'lease-grant': {
    number: 7,
    since: 1,
    usage: 'alone',
    codec: layout<LeaseGrantCommand, 'op'>(
      { op: 'lease-grant' },
      { dedup, lease: f.lease, ttlMs: f.ttl(WIRE_LIMITS.ttlMsMax) },
    ),
    touches: noKeys,
    isExclusive: false,
    work: 0,
    growth: 'adds',
  },
  'lease-keep-alive': {
    number: 8,
    since: 1,
    usage: 'alone',
    codec: layout<LeaseKeepAliveCommand, 'op'>({ op: 'lease-keep-alive' }, { dedup, lease: f.lease }),
    touches: noKeys,
    isExclusive: false,
    work: 0,
    growth: 'keeps',
  },
  'lease-revoke': {
    number: 9,
    since: 1,
    usage: 'alone',
    codec: layout<LeaseRevokeCommand, 'op'>({ op: 'lease-revoke' }, { dedup, lease: f.lease }),
    touches: noKeys,
    isExclusive: true,
    work: LEASE_END,
    growth: 'keeps',
  },
  lock: {
    number: 10,
    since: 1,
    usage: 'alone',
    codec: layout<LockCommand, 'op'>(
      { op: 'lock' },
      {
        kind: f.lockKind,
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
    touches: noKeys,
    isExclusive: false,
    work: 0,
    growth: 'adds',
  },
  unlock: {
    number: 11,
    since: 1,
    usage: 'alone',
    codec: layout<UnlockCommand, 'op'>(
      { op: 'unlock' },
      { kind: f.lockKind, onlyWaiting: f.onlyWaiting, dedup, name: f.lockName, token: f.token },
    ),
    touches: noKeys,
    isExclusive: true,
    work: 0,
    growth: 'keeps',
  },
  proclaim: {
    number: 12,
    since: 1,
    usage: 'alone',
    codec: layout<ProclaimCommand, 'op'>(
      { op: 'proclaim' },
      { dedup, name: f.lockName, token: f.token, value: f.proclaimed },
    ),
    touches: noKeys,
    isExclusive: false,
    work: 0,
    growth: 'adds',
  },
  'session-open': {
    number: 13,
    since: 1,
    usage: 'alone',
    codec: layout<SessionOpenCommand, 'op'>(
      { op: 'session-open' },
      { session: f.session, ttlMs: f.ttl(WIRE_LIMITS.sessionTtlMsMax) },
    ),
    touches: noKeys,
    isExclusive: false,
    work: 0,
    growth: 'adds',
  },
  'session-keep-alive': {
    number: 14,
    since: 1,
    usage: 'alone',
    codec: layout<SessionKeepAliveCommand, 'op'>({ op: 'session-keep-alive' }, { session: f.session }),
    touches: noKeys,
    isExclusive: false,
    work: 0,
    growth: 'keeps',
  },
  'session-close': {
    number: 15,
    since: 1,
    usage: 'alone',
    codec: layout<SessionCloseCommand, 'op'>({ op: 'session-close' }, { session: f.session }),
    touches: noKeys,
    isExclusive: true,
    work: LEASE_END,
    growth: 'keeps',
  },
  expire: {
    number: 16,
    since: 1,
    usage: 'leader',
    codec: layout<ExpireCommand, 'op'>({ op: 'expire' }, { leases: f.ids, sessions: f.ids }),
    touches: noKeys,
    isExclusive: true,
    work: SCAN,
    growth: 'keeps',
  },
  'raise-version': {
    number: 19,
    since: 1,
    usage: 'leader',
    codec: layout<RaiseVersionCommand, 'op'>({ op: 'raise-version' }, { version: f.version }),
    touches: noKeys,
    isExclusive: false,
    work: 0,
    growth: 'keeps',
  },
  'begin-life': {
    number: 21,
    since: MEMBERSHIP_VERSION,
    usage: 'leader',
    codec: layout<BeginLifeCommand, 'op'>({ op: 'begin-life' }, { revision: f.revision, token: f.token }),
    touches: noKeys,
    isExclusive: true,
    work: SCAN,
    growth: 'keeps',
  },
  auth: {
    number: 22,
    since: SECURITY_VERSION,
    usage: 'alone',
    codec: layout<AuthCommand, 'op'>({ op: 'auth' }, { isFirst: bit(1), dedup, changes }),
    touches: noKeys,
    isExclusive: false,
    work: 0,
    growth: 'keeps',
  },
  catalog: {
    number: 29,
    since: STORES_VERSION,
    usage: 'alone',
    codec: layout<CatalogCommand, 'op'>({ op: 'catalog' }, { catalog }),
    touches: noKeys,
    isExclusive: false,
    work: 0,
    growth: 'keeps',
  },
} as const satisfies {
  readonly [O in CoordinationCommand['op']]: Operation<Extract<CoordinationCommand, { op: O }>>
}
