// Checks the expiry of timers, which are the leases of long TTLs (src/kv/tables/timer-rows.ts). No timer expires twice,
// or before the time that its last write or renewal promised. A healed cluster expires each one within a second. From
// cluster version 11, nothing but its expiry happens to an overdue key. The checker derives those times from the
// commands, not from the model's leases.
import type { CommandResult, TxnOperationResult } from '../../../src/api/command-results.ts'
import type { Command, TxnOperation } from '../../../src/api/commands.ts'
import { isTtlRestart } from '../../../src/api/operations/table.ts'
import { SINCE } from '../../../src/api/replay-rules.ts'
import { KV_LIMITS } from '../../../src/kv/limits.ts'
import { timerNumberOf } from '../../../src/kv/tables/timer-rows.ts'
import { present } from '../../../src/lib/assert.ts'
import type { Term } from '../../../src/raft/index.ts'
import type { ModelChange } from '../../kv/model-state.ts'
import type { Situations } from './situations.ts'
import type { World } from './world.ts'

/** The keys of the clients that work only with TTLs (ttl-client.ts). */
export const TTL_PREFIX = 'ttl/'
const LATE_MS_MAX = 1_000

export interface CheckedTimer {
  readonly keys: Set<string>
  readonly ttlMs: number
  /** Cluster time. */
  expiresAtMs: number
  /** The term of the entry that created it. */
  readonly term: Term
}

export class TtlChecker {
  /** The timers that exist, by lease id. This includes those that several keys share. */
  readonly timers = new Map<string, CheckedTimer>()
  /** Called when the member with this name starts to look for the timers that expire first. */
  onScan: (name: string) => void = () => {}
  readonly #world: World
  readonly #situations: Situations
  readonly #timerOfKey = new Map<string, string>()
  /** The timers that were overdue when the current command began. */
  #overdue: ReadonlySet<string> = new Set()
  #version = 0
  #timeMs = 0
  #term: Term = 0
  /** The cluster time from which a delay counts. A new leader starts again. */
  #punctualFromMs = Infinity

  constructor(world: World, situations: Situations) {
    this.#world = world
    this.#situations = situations
  }

  /** Call it when no more faults occur, and the cluster accepts writes. */
  expectPunctuality(): void {
    this.#punctualFromMs = this.#timeMs
  }

  beforeEntry(term: Term, timeMs: number): void {
    this.#timeMs = timeMs
    if (term > this.#term) this.#punctualFromMs = Math.max(this.#punctualFromMs, timeMs)
    this.#term = term
    for (const [id, { expiresAtMs }] of this.timers)
      if (timeMs > Math.max(expiresAtMs, this.#punctualFromMs) + LATE_MS_MAX)
        this.#world.violate(`timer ${id} was due at cluster time ${expiresAtMs}, and still exists at ${timeMs}`)
  }

  /** The timers that have one key and are due. */
  overdue(): string[] {
    return [...this.timers]
      .filter(([, { keys, expiresAtMs }]) => keys.size === 1 && expiresAtMs <= this.#timeMs)
      .map(([id]) => id)
  }

  /** `changes` are those of this command, and `version` is the cluster version after it. */
  after(command: Command, result: CommandResult, changes: readonly ModelChange[], version: number): void {
    this.#overdue = new Set(this.overdue())
    if (this.#overdue.size > 0 && this.#version < SINCE.overdueKeys && version >= SINCE.overdueKeys)
      this.#situations.met('overdue-at-upgrade')
    this.#version = version
    this.#count(command, result, changes)
    for (const change of changes) this.#onChange(command, change)
    for (const [id, { keys }] of this.timers) if (keys.size === 0) this.timers.delete(id)
    if (command.op === 'lease-keep-alive' && result.kind === 'lease') this.#renew(result.lease, 'timer-renewed')
    for (const key of restartedKeys(command, result)) this.#renew(this.#timerOfKey.get(key) ?? '', 'timer-touched')
    if (command.op === 'expire-timers' && command.leases.some((id) => this.timers.get(id)?.keys.size === 1))
      this.#situations.met('timer-renewed-late')
  }

  #count(command: Command, result: CommandResult, [first, ...rest]: readonly ModelChange[]): void {
    const situations = this.#situations
    if (result.kind === 'replayed') return
    const isRejected = result.kind === 'refused' || result.kind === 'precondition-failed'
    if (result.kind === 'refused' && result.reason === 'out-of-bounds') situations.met('out-of-bounds')
    if (command.op === 'put' && command.keepsTtl === true && !isRejected) situations.met('ttl-kept')
    if (first !== undefined && this.#overdue.has(first.ended)) {
      if (isRejected) situations.met('overdue-rejected')
      if (rest.some(({ key }) => key === first.key)) situations.met('overdue-written')
    }
    const touched = command.op === 'touch' && isTtlRestart(command) ? this.#timerOfKey.get(command.key) : undefined
    const renewed = command.op === 'lease-keep-alive' ? command.lease : touched
    if (this.#overdue.has(renewed ?? '') && this.#version >= SINCE.overdueKeys) situations.met('overdue-not-renewed')
  }

  #renew(id: string, situation: 'timer-renewed' | 'timer-touched'): void {
    const timer = this.timers.get(id)
    if (timer === undefined) return
    this.#checkNotOverdue(id, 'renewed')
    timer.expiresAtMs = this.#timeMs + timer.ttlMs
    this.#situations.met(situation)
  }

  #checkNotOverdue(id: string, what: string): void {
    if (!this.#overdue.has(id)) return
    if (this.#version < SINCE.overdueKeys) this.#situations.met('overdue-before-upgrade')
    else this.#world.violate(`timer ${id} is ${what} at cluster time ${this.#timeMs}, although it is overdue`)
  }

  #onChange(command: Command, change: ModelChange): void {
    const { key, entry, ended } = change
    const before = this.#timerOfKey.get(key)
    const lease = entry?.lease ?? ''
    if (timerNumberOf(ended) !== undefined && ended !== before)
      return this.#world.violate(`${key} expires with timer ${ended}, which it does not have, or no longer has`)
    this.#checkNotOverdue(lease, `given to ${key}`)
    if (before === lease) return this.#situations.met('timer-kept')
    if (before !== undefined) this.#detach(command, change, before)
    if (lease === '') return
    if (timerNumberOf(lease) !== undefined) return this.#attach(command, key, lease)
    const ttlMs = ttlOf(command, key)
    if (ttlMs !== undefined) this.#situations.met(ttlMs > KV_LIMITS.memoryTtlMsMax ? 'long-ttl-in-memory' : 'short-ttl')
  }

  #attach(command: Command, key: string, id: string): void {
    this.#timerOfKey.set(key, id)
    const timer = this.timers.get(id)
    this.#situations.met(timer === undefined ? 'timer-created' : 'timer-shared')
    if (timer !== undefined) return void timer.keys.add(key)
    if (command.op === 'add') this.#situations.met('timer-of-counter')
    const ttlMs = present(ttlOf(command, key), `the TTL of timer ${id}`)
    this.timers.set(id, { keys: new Set([key]), ttlMs, expiresAtMs: this.#timeMs + ttlMs, term: this.#term })
  }

  #detach({ op }: Command, { key, entry, ended }: ModelChange, id: string): void {
    const timer = present(this.timers.get(id), `timer ${id}`)
    this.#timerOfKey.delete(key)
    timer.keys.delete(key)
    if (ended !== '' && op !== 'lease-revoke') return this.#onExpired(op, id, timer)
    if (this.#version >= SINCE.overdueKeys) this.#checkNotOverdue(id, 'removed without an expiry')
    if (op === 'touch') this.#situations.met('timer-replaced')
    if (op === 'lease-revoke') return this.#situations.met('timer-revoked')
    if (timer.keys.size === 1 && op !== 'delete-range') this.#situations.met('timer-unshared')
    if (entry !== undefined) this.#situations.met('timer-overwritten')
    else this.#situations.met(op === 'delete-range' ? 'timer-range-deleted' : 'timer-deleted')
  }

  #onExpired(op: Command['op'], id: string, { expiresAtMs, term }: CheckedTimer): void {
    this.#situations.met(op === 'expire' ? 'shared-timer-expired' : 'timer-expired')
    if (term < this.#term) this.#situations.met('timer-inherited')
    if (this.#timeMs < expiresAtMs)
      this.#world.violate(`timer ${id} expires at cluster time ${this.#timeMs}, but was to last until ${expiresAtMs}`)
  }
}

/** The keys whose TTL a command has restarted. */
function restartedKeys(command: Command | TxnOperation, result: CommandResult | TxnOperationResult): string[] {
  if (command.op === 'touch')
    return isTtlRestart(command) && result.kind === 'touched' && result.isFound ? [command.key] : []
  if (command.op !== 'txn' || result.kind !== 'txn') return []
  return (result.succeeded ? command.success : command.failure).flatMap((each, at) =>
    restartedKeys(each, result.results[at]!),
  )
}

/** The TTL that the command gives to the key. The simulation's transactions write a key in at most one branch. */
function ttlOf(command: Command | TxnOperation, key: string): number | undefined {
  if (command.op === 'put' || command.op === 'add') return command.key === key ? command.ttlMs : undefined
  if (command.op === 'touch') return command.key === key ? command.newTtlMs : undefined
  if (command.op !== 'txn') return undefined
  return [...command.success, ...command.failure].map((each) => ttlOf(each, key)).find((ttlMs) => ttlMs !== undefined)
}
