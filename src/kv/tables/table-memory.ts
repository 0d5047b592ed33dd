// Decides whether the tables have room for a command, given the memory that a node can spend on them. This is a check
// at admission: the replicated limits (../limits.ts) are the same on every node, and may allow more than a node holds.
//
// Each class of leases, and the sessions, have a reserve, so that one kind of traffic cannot starve the others.
// Idempotency keys are not counted. Their limit is small enough, and only new keys evict expired ones.
import type { Command, TxnOperation } from '../../api/commands.ts'
import { isCoordination } from '../../api/operations/table.ts'
import { KV_LIMITS } from '../limits.ts'
import { classOf, type LeaseClass } from './lease-quota.ts'
import type { LeaseTable } from './lease-table.ts'
import type { LockTable } from './lock-table.ts'
import type { SessionTable } from './session-table.ts'
import { isTimerTtl } from './timer-rows.ts'

interface CountedTables {
  readonly leaseTable: LeaseTable
  readonly locks: LockTable
  readonly sessions: SessionTable
}

const RESERVE_SHARE = 1 / 32
/** Abandoned sessions must leave room for leases and locks. */
const SESSIONS_SHARE = 1 / 2

const memoryOf = ({ leaseTable, locks, sessions }: CountedTables): number =>
  leaseTable.memoryBytes() + locks.memoryBytes + sessions.memoryBytes

/** Whether there is memory for another session. The first `sessionsMax` sessions always fit. */
export function hasMemoryForSession(tables: CountedTables, bytesMax: number): boolean {
  const { size, memoryBytes } = tables.sessions
  return size < KV_LIMITS.sessionsMax || (memoryBytes < bytesMax * SESSIONS_SHARE && memoryOf(tables) < bytesMax)
}

/** Returns what the tables have too many of, if the command would add to it. */
export function excessOf(
  tables: CountedTables,
  command: Command,
  bytesMax: number,
  clusterVersion: number,
): string | undefined {
  const { leaseTable, locks, sessions } = tables
  if (memoryOf(tables) < bytesMax) return undefined
  const reserveBytes = bytesMax * RESERVE_SHARE
  if (sessions.pageMemoryBytes >= reserveBytes && growsSession(tables, command))
    return 'unacknowledged writes of sessions'
  for (const grown of classesGrownBy(tables, command, clusterVersion)) {
    const isQueued = grown === 'lock' || grown === 'election'
    if (leaseTable.memoryBytes(grown) + (isQueued ? locks.memoryBytes : 0) >= reserveBytes)
      return isQueued ? 'locks and elections' : 'leases and keys with a lease or a TTL'
  }
  return undefined
}

/** A write that acknowledges earlier results must be accepted, because nothing else frees them. */
function growsSession({ sessions }: CountedTables, command: Command): boolean {
  const dedup = 'dedup' in command ? command.dedup : undefined
  if (dedup?.kind !== 'session' || isCoordination(command)) return false
  return dedup.acknowledgedBelow <= (sessions.get(dedup.session)?.acknowledgedBelow ?? -1)
}

function classesGrownBy(
  tables: CountedTables,
  command: Command | TxnOperation,
  clusterVersion: number,
): readonly LeaseClass[] {
  const { leaseTable } = tables
  if (command.op === 'txn')
    return [...command.success, ...command.failure].flatMap((one) => classesGrownBy(tables, one, clusterVersion))
  if (command.op === 'lock') return [command.kind]
  if (command.op === 'lease-grant') return [classOf({ isPrivate: false, ttlMs: command.ttlMs })]
  if (command.op === 'proclaim') {
    const current = tables.locks.holder('election', command.name)?.value.length ?? Infinity
    return command.value.length > current ? ['election'] : []
  }
  if (!('key' in command)) return []
  const current = leaseTable.get(leaseTable.leaseOf(command.key))
  const ttlMs = command.op === 'touch' ? command.newTtlMs : 'ttlMs' in command ? command.ttlMs : undefined
  if (ttlMs !== undefined) return current?.isPrivate === true || isTimerTtl(ttlMs, clusterVersion) ? [] : ['ttl']
  if (command.op !== 'put' && command.op !== 'revise') return []
  const lease = leaseTable.get((command.op === 'put' ? command.lease : command.newLease) ?? '')
  return lease === undefined || current !== undefined ? [] : [lease.leaseClass]
}
