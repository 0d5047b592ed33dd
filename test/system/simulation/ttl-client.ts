// A client that works with TTLs on both sides of the seed's threshold. It creates timers, and then renews, revokes,
// shares, keeps, changes, overwrites, deletes and reads them. It also counts with bounds. It takes the ids of the
// timers from the checker, so that it needs no read first, and prefers those that are overdue.
import {
  NO_CONDITION,
  type AddCommand,
  type ClientCommand,
  type TouchCommand,
  type PutCommand,
  type TxnOperation,
} from '../../../src/api/commands.ts'
import { QuorateError } from '../../../src/api/errors.ts'
import { rangeOfKey, rangeOfPrefix } from '../../../src/api/ranges.ts'
import { SINCE } from '../../../src/api/replay-rules.ts'
import { timerId } from '../../../src/kv/tables/timer-rows.ts'
import type { Prng } from '../../../src/lib/prng.ts'
import type { NodeReadOptions } from '../../../src/node/facade.ts'
import type { SimulatedCluster } from './cluster.ts'
import { TTL_MS_MAX } from './command-mix.ts'
import { callerOf } from './direct-client.ts'
import { drawMs } from './links.ts'
import { TTL_PREFIX } from './ttl-checker.ts'
import type { Caller, Workload } from './workload.ts'

/** There are enough keys that many timers expire before their key is written again. */
const KEYS = 16
const COUNTERS = 2
const COUNTER_MAX = 6n
/** Matches the keys that are not counters. */
const TARGET = new RegExp(`^${TTL_PREFIX}[0-9a-f]$`)
const THINK_MS_MEAN = 70
/** How often a call chooses an overdue key, if there is one. Most writes delete such a key. */
const OVERDUE_PERCENT = { reads: 70, writes: 20 }
const TIMEOUT_MS = 1_000
const LINEARIZABLE: NodeReadOptions = {
  consistency: 'linearizable',
  maxStaleMs: undefined,
  minRevision: undefined,
  timeoutMs: TIMEOUT_MS,
}

/** A timer and one of its keys. Either may be gone when the request arrives. */
interface Target {
  readonly lease: string
  readonly key: string
}

/** Creates as many clients as the seed has. */
export const ttlClients = (cluster: SimulatedCluster, workload: Workload, prng: Prng): readonly TtlClient[] =>
  Array.from(
    { length: cluster.swarm.ttls.clients },
    (_, at) => new TtlClient(cluster, workload, prng.fork('ttl client'), at + 1),
  )

class TtlClient {
  readonly #cluster: SimulatedCluster
  readonly #workload: Workload
  readonly #prng: Prng
  readonly #name: string
  readonly #caller: Caller
  /** Makes commands unique, because the oracle takes an equal command for a retry. */
  #nonce: number
  #isStopped = false

  constructor(cluster: SimulatedCluster, workload: Workload, prng: Prng, number: number) {
    this.#cluster = cluster
    this.#workload = workload
    this.#prng = prng
    this.#name = `t${number}`
    this.#nonce = number * 1_000_000
    this.#caller = workload.newCaller(false)
  }

  start(): void {
    this.#cluster.observer.oracle.ttls.onScan = (name) => this.#renewDuringScan(name)
    this.#next()
    this.#nextRead()
  }

  stop(): void {
    this.#isStopped = true
  }

  readonly #next = (): void => {
    this.#cluster.world.after(drawMs(this.#prng, 1, THINK_MS_MEAN), () => {
      if (this.#isStopped) return
      this.#write(this.#target(OVERDUE_PERCENT.writes))
    })
  }

  /** Reads do not wait for the writes, which can take seconds during faults. */
  #nextRead(): void {
    this.#cluster.world.after(drawMs(this.#prng, 1, 3 * THINK_MS_MEAN), () => {
      if (this.#isStopped) return
      this.#read(this.#target(OVERDUE_PERCENT.reads))
      this.#nextRead()
    })
  }

  #write({ lease, key }: Target): void {
    const workload = this.#workload
    // Before the upgrade, the newer commands are rare, because they are only rejected.
    if (this.#prng.chance(1, this.#version >= SINCE.keyTtls ? 3 : 30)) return this.#writeByKey(key)
    const at = this.#prng.below(100)
    if (at < 48) this.#send(this.#put(this.#key(), { ttlMs: this.#ttlMs() }))
    else if (at < 62) this.#send({ op: 'lease-keep-alive', lease }, false)
    else if (at < 66) this.#send({ op: 'lease-revoke', lease }, false)
    else if (at < 71) this.#send(this.#put(key, { lease }))
    else if (at < 74) this.#send({ op: 'append', key, value: workload.value(), condition: NO_CONDITION })
    else if (at < 83) this.#send(this.#put(this.#key(), { lease }))
    else if (at < 92) this.#send(this.#txn({ lease, key }))
    else if (at < 98) workload.ask(this.#name, this.#caller, workload.writeRequest(key, TIMEOUT_MS), this.#next)
    else this.#send({ op: 'delete-range', range: { from: key, to: `${TTL_PREFIX}~${++this.#nonce}` } })
  }

  /** Sends a command that needs no lease id. */
  #writeByKey(key: string): void {
    const at = this.#prng.below(100)
    if (at < 40) this.#send(this.#touch(key), false)
    else if (at < 58) this.#send(this.#put(key, { keepsTtl: true }))
    else if (at < 85) this.#send(this.#add())
    else {
      const success = [this.#touch(key), this.#put(this.#key(key), { ttlMs: this.#ttlMs() }), this.#add()]
      this.#send({ op: 'txn', compares: [], success, failure: [] })
    }
  }

  #touch(key: string): TouchCommand {
    const restart = { op: 'touch', key, condition: NO_CONDITION } as const
    if (this.#prng.chance(3, 5)) return restart
    return { ...restart, newTtlMs: this.#prng.chance(1, 4) ? Infinity : this.#ttlMs() }
  }

  /** The bound that the amount moves away from is never reached, and makes the command unique. */
  #add(): AddCommand {
    const prng = this.#prng
    const [by, far] = [BigInt(prng.pick([1, 2, 3, -2])), BigInt(++this.#nonce)]
    const bounds = by > 0n ? { min: -far, max: COUNTER_MAX } : { min: 0n, max: far }
    const key = `${TTL_PREFIX}n${prng.below(COUNTERS)}`
    return { op: 'add', key, by, condition: NO_CONDITION, ...bounds, ttlMs: this.#ttlMs() }
  }

  get #version(): number {
    return this.#cluster.observer.oracle.versions.version
  }

  #send(command: ClientCommand, isUnique = true): void {
    this.#workload.send(this.#name, this.#caller, { command, isUnique, isAcquired: false }, this.#next)
  }

  /** The keep-alive enters the log between the leader's scan and its proposal, so apply must check the expiry again. */
  #renewDuringScan(name: string): void {
    const { leader, observer } = this.#cluster
    if (this.#isStopped || leader?.name !== name || !this.#prng.chance(1, 4)) return
    const [first] = [...observer.oracle.ttls.timers]
      .filter(([, { keys }]) => keys.size === 1)
      .sort(([, a], [, b]) => a.expiresAtMs - b.expiresAtMs)
    if (first === undefined) return
    const command = { op: 'lease-keep-alive', lease: first[0] } as const
    const mixed = { command, isUnique: false, isAcquired: false }
    this.#workload.send(this.#name, callerOf(this.#cluster, leader), mixed, () => {})
  }

  /** Changes the timer's key and another one, in either order, if the key still has that timer. */
  #txn({ lease, key }: Target): ClientCommand {
    const prng = this.#prng
    const other = this.#key(key)
    const revise = { op: 'revise', key, newValue: this.#workload.value(), wantsPrevious: false } as const
    const mayRevise = this.#version >= SINCE.timers
    const ofKey = prng.pick<TxnOperation>([
      { op: 'delete', key, condition: NO_CONDITION, wantsPrevious: false },
      this.#put(key, { ttlMs: this.#ttlMs() }),
      mayRevise ? revise : this.#put(key, {}),
    ])
    const ofOther = this.#put(other, prng.chance(2, 3) ? { lease } : { ttlMs: this.#ttlMs() })
    return {
      op: 'txn',
      compares: [{ range: { from: key, to: `${key}\0` }, target: 'lease', operator: '=', operand: lease }],
      success: prng.chance(1, 2) ? [ofKey, ofOther] : [ofOther, ofKey],
      failure: [],
    }
  }

  /** Reads the timer from any node: through its id, through its key, or in a transaction. */
  #read({ lease, key }: Target): void {
    const { members, observer, leader, situations } = this.#cluster
    const member = members[this.#prng.below(members.length)]!
    const { host, node, name } = member
    const way = this.#prng.below(3)
    if (!member.isUp || host === undefined || node === undefined) return
    const after = observer.appliedMax
    const isResult = <T>(outcome: T | QuorateError): outcome is T => host.isAlive && !(outcome instanceof QuorateError)
    const inspect = (): void =>
      node.unrestricted.inspect(
        { ...LINEARIZABLE, lease },
        (facts) => [...(facts.lease(lease)?.keys ?? [])],
        (outcome) => {
          if (isResult(outcome)) observer.oracle.onLeaseKeys(name, lease, outcome.found, after)
        },
      )
    const get = (): void =>
      node.unrestricted.read(key, LINEARIZABLE, (outcome) => {
        if (!isResult(outcome)) return
        const { entry, revision } = outcome
        observer.oracle.onRead(name, key, entry, revision, { after, revision })
        if (entry !== undefined) observer.oracle.onExpiryRead(name, entry, after)
        else if (leader?.disk.freeBytes === 0 && observer.oracle.model.at(revision).has(key))
          situations.met('overdue-on-full-disk')
      })
    if (way < 2) return host.input(way === 0 ? inspect : get)
    const mixed = { command: this.#readOnlyTxn(key), isUnique: false, isAcquired: false }
    this.#workload.send(this.#name, callerOf(this.#cluster, member), mixed, () => {})
  }

  #readOnlyTxn(key: string): ClientCommand {
    const prng = this.#prng
    const get = {
      op: 'get',
      limit: prng.pick([1, 3, 100]),
      reverse: prng.chance(1, 2),
      keysOnly: false,
      countOnly: false,
    } as const
    return {
      op: 'txn',
      compares: [{ range: rangeOfKey(key), target: 'version', operator: '>', operand: 0 }],
      success: [{ ...get, range: rangeOfKey(key) }],
      failure: [{ ...get, range: rangeOfPrefix(TTL_PREFIX) }],
    }
  }

  /** Without a timer, as below cluster version 10, the client names one that does not exist. */
  #target(overduePercent: number): Target {
    const { ttls } = this.#cluster.observer.oracle
    const overdue = ttls.overdue()
    const leases = overdue.length > 0 && this.#prng.chance(overduePercent, 100) ? overdue : [...ttls.timers.keys()]
    const timers = leases.flatMap((lease) =>
      [...ttls.timers.get(lease)!.keys].filter((key) => TARGET.test(key)).map((key) => ({ lease, key })),
    )
    return timers[this.#prng.below(Math.max(1, timers.length))] ?? { lease: timerId(1), key: this.#key() }
  }

  #key(except?: string): string {
    const key = TTL_PREFIX + this.#prng.below(KEYS).toString(16)
    return key === except ? this.#key(except) : key
  }

  #put(key: string, lease: Pick<PutCommand, 'lease' | 'ttlMs' | 'keepsTtl'>): PutCommand {
    const value = this.#workload.value()
    const wantsPrevious = this.#prng.chance(1, 4)
    return { op: 'put', key, value, contentType: '', condition: NO_CONDITION, wantsPrevious, ...lease }
  }

  #ttlMs(): number {
    const { memoryMsMax } = this.#cluster.swarm.ttls
    const longMs = this.#prng.between(memoryMsMax + 1, this.#prng.pick([memoryMsMax + 500, TTL_MS_MAX]))
    return this.#prng.pick([memoryMsMax, memoryMsMax + 1, longMs, longMs, longMs])
  }
}
