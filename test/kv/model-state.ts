// The state of the reference model, and its helpers.
import type {
  BeginLifeCommand,
  Command,
  CompactCommand,
  Compare,
  Condition,
  LockKind,
  TxnOperation,
} from '../../src/api/commands.ts'
import type { CommandResult, CounterState, KeyEntry } from '../../src/api/command-results.ts'
import { OPERATIONS } from '../../src/api/operations/table.ts'
import { isInRange, singleKeyOf } from '../../src/api/ranges.ts'
import { unreachable } from '../../src/lib/assert.ts'
import type { RejectionReason } from '../../src/api/rejections.ts'

export type Entries = ReadonlyMap<string, KeyEntry>

export interface ModelLease {
  readonly ttlMs: number
  readonly expiresAtMs: number
  readonly isPrivate: boolean
  /** It is on disk while it has one key. */
  readonly isTimer?: boolean
}

export interface ModelQueueEntry {
  /** The waiter renews its lease, so its TTL does not restart when it acquires the lock. */
  readonly isRenewed: boolean
  /** Until the entry has claimed the lock: the time at which it becomes silent. */
  readonly silentAtMs: number | undefined
  readonly token: number
  readonly lock: string
  readonly lease: string
  readonly owner: string
  readonly value: Uint8Array
}

export interface ModelSession {
  readonly ttlMs: number
  readonly expiresAtMs: number
  readonly acknowledgedBelow: number
  readonly results: ReadonlyMap<number, CommandResult>
}

/** A change, as a watch event would report it. */
export interface ModelChange {
  readonly key: string
  readonly revision: number
  readonly sub: number
  readonly entry: KeyEntry | undefined
  /** The lease whose removal deleted the key, if any. */
  readonly ended: string
}

/** The current state. It is immutable, and commands replace its parts. */
export interface State {
  live: Entries
  revision: number
  compactRevision: number
  /** Versions that were replaced up to this revision have been discarded. */
  forgottenBelow: number
  lastToken: number
  version: number
  leases: ReadonlyMap<string, ModelLease>
  places: readonly ModelQueueEntry[]
  passedOver: readonly ModelQueueEntry[]
  sessions: ReadonlyMap<string, ModelSession>
  idempotency: ReadonlyMap<string, { fingerprint: string; expiresAtMs: number; result: CommandResult }>
  changes: readonly ModelChange[]
}

export const history = {
  /** Applies `begin-life`: raises the counters, and drops sessions and idempotency keys. */
  leap(state: State, { revision, token }: BeginLifeCommand): void {
    state.sessions = new Map()
    state.idempotency = new Map()
    state.lastToken = Math.max(state.lastToken, token)
    state.revision = Math.max(state.revision + 1, revision)
    state.compactRevision = state.revision
    state.forgottenBelow = state.revision
  },

  /** Stored results with an earlier value of the key become tombstones. */
  purge(state: State, key: string, index: number): CommandResult {
    const current = state.live.get(key)
    const hasEarlier = (part: unknown): boolean => {
      if (typeof part !== 'object' || part === null || part instanceof Uint8Array) return false
      if (!('modRevision' in part)) return Object.values(part).some(hasEarlier)
      const entry = part as KeyEntry
      const isCurrent = entry.modRevision === current?.modRevision && entry.version === current.version
      return entry.key === key && entry.value.length > 0 && !isCurrent
    }
    const purged = (result: CommandResult): CommandResult =>
      hasEarlier(result) ? { kind: 'refused', revision: result.revision, reason: 'result-purged' } : result
    // Modifies the maps in place, because the current command adds its own result to one of them afterwards.
    for (const { results } of state.sessions.values())
      for (const [sequence, result] of results) (results as Map<number, CommandResult>).set(sequence, purged(result))
    state.idempotency = new Map(
      [...state.idempotency].map(([id, known]) => [id, { ...known, result: purged(known.result) }]),
    )
    return { kind: 'purged', revision: state.revision, index, currentRevision: current?.modRevision ?? 0 }
  },

  compact(state: State, { revision, keepsVersions: sparesPasts = false }: CompactCommand): void {
    if (revision > state.revision) throw new Rejection('future-revision')
    if (revision <= (sparesPasts ? state.compactRevision : state.forgottenBelow)) throw new Rejection('compacted')
    state.compactRevision = Math.max(state.compactRevision, revision)
    if (!sparesPasts) state.forgottenBelow = revision
  },
}

export class Rejection extends Error {
  readonly reason: RejectionReason
  readonly counter: CounterState | undefined
  constructor(reason: RejectionReason, counter?: CounterState) {
    super(reason)
    this.reason = reason
    this.counter = counter
  }
}

export const initialState = (): State => ({
  live: new Map(),
  revision: 1,
  compactRevision: 0,
  forgottenBelow: 0,
  version: 1,
  lastToken: 0,
  leases: new Map(),
  places: [],
  passedOver: [],
  sessions: new Map(),
  idempotency: new Map(),
  changes: [],
})

export const lockOf = (kind: LockKind, name: string): string => `${kind} ${name}`

export function without<K, V>(map: ReadonlyMap<K, V>, key: K): Map<K, V> {
  const copy = new Map(map)
  copy.delete(key)
  return copy
}

/** Pads numbers so that the strings sort numerically. */
export function asText(value: number | string | Uint8Array): string {
  if (typeof value === 'number') return String(value).padStart(16, '0')
  return typeof value === 'string' ? value : Buffer.from(value).toString('latin1')
}

export function isMet(condition: Condition, currentRevision: number): boolean {
  if (condition.kind === 'revision') return condition.revision === currentRevision
  if (condition.kind === 'exists') return currentRevision > 0
  return condition.kind === 'none'
}

/** The cluster version that a command or nested operation requires. */
export function versionOf(command: Command | TxnOperation): number {
  if (command.op === 'compact' && command.keepsVersions === true) return 5
  if (command.op === 'lock' && command.mustClaim === true) return 8
  if (command.op === 'put' && command.keepsTtl === true) return 11
  if (command.op === 'add' && [command.min, command.max, command.ttlMs].some((one) => one !== undefined)) return 11
  const hasNote = 'annotation' in command && command.annotation !== undefined && command.annotation.note !== ''
  const inner = command.op === 'txn' ? [...command.success, ...command.failure] : []
  return Math.max(OPERATIONS[command.op].since, hasNote ? 5 : 1, ...inner.map(versionOf))
}

/** The single keys that a command names, in order. */
export function namedKeys(command: Command | TxnOperation): string[] {
  if (command.op === 'txn') {
    const compared = command.compares.flatMap(({ range }) => singleKeyOf(range) ?? [])
    return [...compared, ...[...command.success, ...command.failure].flatMap(namedKeys)]
  }
  if ('range' in command) return [singleKeyOf(command.range) ?? []].flat()
  return 'key' in command ? [command.key] : command.op === 'purge' ? [command.purgedKey] : []
}

/** Whether the command requires a cluster version above 1. */
export const hasAppend = (command: Command | TxnOperation): boolean => versionOf(command) > 1

export function holds(compare: Compare, live: Entries): boolean {
  const keys = [...live.keys()].filter((key) => isInRange(compare.range, key))
  const found: (KeyEntry | undefined)[] = keys.length === 0 ? [undefined] : keys.map((key) => live.get(key))
  return found.every((entry) => {
    const missing = { version: 0, createRevision: 0, modRevision: 0, lease: '', value: undefined }
    const actual = (entry ?? missing)[compare.target]
    if (actual === undefined) return false
    const [a, b] = [asText(actual), asText(compare.operand)]
    switch (compare.operator) {
      case '=':
        return a === b
      case '!=':
        return a !== b
      case '<':
        return a < b
      case '>':
        return a > b
      default:
        return unreachable(compare.operator)
    }
  })
}

export function leaseIn({ leases }: State, id: string): ModelLease {
  const lease = leases.get(id)
  if (lease === undefined) throw new Rejection('lease-not-found')
  return lease
}
