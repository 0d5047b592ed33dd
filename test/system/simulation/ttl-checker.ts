// Checks the expiry of timers, which are the leases of long TTLs (src/kv/tables/timer-rows.ts). No timer expires before
// the time that its put or its last keep-alive promised, and a healed cluster expires each one within a second. The
// checker derives those times from the commands, not from the model's leases.
import type { CommandResult } from '../../../src/api/command-results.ts'
import type { Command, TxnOperation } from '../../../src/api/commands.ts'
import { KV_LIMITS } from '../../../src/kv/limits.ts'
import { timerNumberOf } from '../../../src/kv/tables/timer-rows.ts'
import { present } from '../../../src/lib/assert.ts'
import type { Term } from '../../../src/raft/index.ts'
import type { ModelChange } from '../../kv/model-state.ts'
import type { Situations } from './situations.ts'
import type { World } from './world.ts'

const LATE_MS_MAX = 1_000

export interface CheckedTimer {
  readonly keys: Set<string>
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

  /** `changes` are those of this command. */
  after(command: Command, result: CommandResult, changes: readonly ModelChange[]): void {
    for (const change of changes) this.#onChange(command, change)
    for (const [id, { keys }] of this.timers) if (keys.size === 0) this.timers.delete(id)
    if (command.op === 'lease-keep-alive' && result.kind === 'lease') this.#onRenewed(result.lease, result.ttlMs)
    if (command.op === 'expire-timers' && command.leases.some((id) => this.timers.get(id)?.keys.size === 1))
      this.#situations.met('timer-renewed-late')
  }

  #onRenewed(id: string, ttlMs: number): void {
    const timer = this.timers.get(id)
    if (timer === undefined) return
    timer.expiresAtMs = this.#timeMs + ttlMs
    this.#situations.met('timer-renewed')
  }

  #onChange(command: Command, change: ModelChange): void {
    const { key, entry } = change
    const before = this.#timerOfKey.get(key)
    const lease = entry?.lease ?? ''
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
    const expiresAtMs = this.#timeMs + present(ttlOf(command, key), `the TTL of timer ${id}`)
    this.timers.set(id, { keys: new Set([key]), expiresAtMs, term: this.#term })
  }

  #detach({ op }: Command, { key, entry }: ModelChange, id: string): void {
    const timer = present(this.timers.get(id), `timer ${id}`)
    this.#timerOfKey.delete(key)
    timer.keys.delete(key)
    if (op === 'expire' || op === 'expire-timers') return this.#onExpired(op, id, timer)
    if (op === 'lease-revoke') return this.#situations.met('timer-revoked')
    if (timer.keys.size === 1 && op !== 'delete-range') this.#situations.met('timer-unshared')
    if (entry !== undefined) this.#situations.met('timer-overwritten')
    else this.#situations.met(op === 'delete-range' ? 'timer-range-deleted' : 'timer-deleted')
  }

  #onExpired(op: 'expire' | 'expire-timers', id: string, { expiresAtMs, term }: CheckedTimer): void {
    this.#situations.met(op === 'expire' ? 'shared-timer-expired' : 'timer-expired')
    if (term < this.#term) this.#situations.met('timer-inherited')
    if (this.#timeMs < expiresAtMs)
      this.#world.violate(`timer ${id} expires at cluster time ${this.#timeMs}, but was to last until ${expiresAtMs}`)
  }
}

/** The TTL that the command gives to the key. The simulation's transactions write a key in at most one branch. */
function ttlOf(command: Command | TxnOperation, key: string): number | undefined {
  if (command.op === 'put') return command.key === key ? command.ttlMs : undefined
  if (command.op !== 'txn') return undefined
  return [...command.success, ...command.failure].map((each) => ttlOf(each, key)).find((ttlMs) => ttlMs !== undefined)
}
