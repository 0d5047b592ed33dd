// Builds the log entries that turn a restored state into the initial state of a new single-voter cluster.
import { CLUSTER_VERSION_MIN } from '../api/cluster-version.ts'
import { encodeCommand, encodeEntry } from '../api/codec/command-codec.ts'
import { AUTH_LIMITS, type AuthChange } from '../api/auth.ts'
import type { Command } from '../api/commands.ts'
import { EMPTY_CATALOG, type StoreCatalog } from '../api/stores.ts'
import { ByteWriter } from '../lib/bytes.ts'
import type { AuthState, KvMeta } from '../kv/types.ts'
import { administrator } from '../node/auth/administrator.ts'
import { encodeConfiguration } from '../node/configuration-codec.ts'
import type { ClusterConfiguration, MemberInfo } from '../node/ports.ts'
import type { LogEntry } from '../raft/index.ts'

type EntryContent = Pick<LogEntry, 'kind' | 'data'>

/** An upper bound on the revisions or fencing tokens that a cluster issues per millisecond. */
const PER_MS = 100
/**
 * Added if the backup's numbers are ahead of the clock. It exceeds the number of revisions that a cluster can issue
 * between a backup and its restore.
 */
const LEAP = 1e11
const LEAP_FROM_MS = Date.UTC(2026)

/**
 * Returns the first revision and fencing token of the restored cluster. The number must exceed all that were issued by
 * the lost cluster or after an earlier restore. It is derived from the clock, which advances faster than any cluster
 * issues numbers. If the backup's numbers are already ahead of the clock (because some clock was wrong), a large offset
 * is added to them instead.
 */
export function firstNumber({ revision, lastToken }: Pick<KvMeta, 'revision' | 'lastToken'>, nowMs: number): number {
  const highest = Math.max(revision, lastToken)
  const byClock = PER_MS * nowMs
  return byClock > highest ? byClock : highest + LEAP + PER_MS * Math.max(0, nowMs - LEAP_FROM_MS)
}

/**
 * @param auth Account and token changes to apply as part of the restore.
 * @param catalog Replaces the catalog of stores.
 */
export function bootstrapEntries(
  before: KvMeta,
  member: MemberInfo,
  instanceId: string,
  nowMs: number,
  auth: readonly AuthChange[],
  catalog?: StoreCatalog,
): LogEntry[] {
  const number = firstNumber(before, nowMs)
  const normal = (command: Command): EntryContent => ({ kind: 'normal', data: payloadOf(before, member, command) })
  const parts: EntryContent[] = [
    // A higher version would finish an upgrade, and prevent a rollback. A state that has one keeps it.
    normal({ op: 'raise-version', version: CLUSTER_VERSION_MIN }),
    { kind: 'configuration', data: encodeConfiguration(singleVoterConfiguration(member, instanceId)) },
    normal({ op: 'begin-life', revision: number, token: number }),
  ]
  if (catalog !== undefined) parts.push(normal({ op: 'catalog', catalog }))
  for (let at = 0; at < auth.length; at += AUTH_LIMITS.changesMax)
    parts.push(normal({ op: 'auth', isFirst: false, changes: auth.slice(at, at + AUTH_LIMITS.changesMax) }))
  const { term, index } = before
  return parts.map(({ kind, data }, at) => ({ term, index: index + 1 + at, kind, data }))
}

/**
 * Adds the operator's new admin token and enforces accounts. It then revokes all other tokens, because some may have
 * been revoked after the backup.
 */
export function newAdministrator({ tokens }: AuthState, hash: string, nowMs: number): readonly AuthChange[] {
  const revocations = [...tokens]
    .filter(([, token]) => token.hash !== hash)
    .map(([id]): AuthChange => ({ kind: 'token', id, token: null }))
  return [...administrator(hash, 'restore', nowMs), { kind: 'mode', mode: 'enforce' }, ...revocations]
}

/** Returns the catalog that replaces the restored one, if any. */
export function restoredCatalog(
  before: StoreCatalog,
  isStore: boolean,
  mustEnforce: boolean,
): StoreCatalog | undefined {
  const version = before.version + 1
  // The state of a store has a catalog only if it comes from a backup of `main`.
  if (isStore) return before.version > 0 ? { ...EMPTY_CATALOG, version } : undefined
  if (!mustEnforce || !before.stores.some(({ isOpen }) => isOpen)) return undefined
  // Apply would not enforce accounts beside an open store. These rows are only inherited; adoption checks each store.
  return { ...before, version, stores: before.stores.map((row) => ({ ...row, isOpen: false })) }
}

function payloadOf({ clusterTimeMs }: KvMeta, { id }: MemberInfo, command: Command): Buffer {
  const body = new ByteWriter()
  encodeCommand(body, command)
  return encodeEntry({ clusterTimeMs, groups: [{ tag: { member: id, boot: 0, number: 0 }, body: body.finish() }] })
}

const singleVoterConfiguration = (member: MemberInfo, instanceId: string): ClusterConfiguration => ({
  confState: { voters: [member.id], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
  members: [member],
  membership: { instanceId, standbys: [], successions: [], removed: [] },
})
