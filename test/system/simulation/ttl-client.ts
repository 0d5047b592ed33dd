// A client that works with TTLs on both sides of the seed's threshold. It creates timers, and then renews, revokes,
// shares, overwrites, deletes and reads them. It takes their ids from the checker, so that it needs no read first.
import { NO_CONDITION, type ClientCommand, type PutCommand, type TxnOperation } from '../../../src/api/commands.ts'
import { QuorateError } from '../../../src/api/errors.ts'
import { SINCE } from '../../../src/api/replay-rules.ts'
import { timerId } from '../../../src/kv/tables/timer-rows.ts'
import type { Prng } from '../../../src/lib/prng.ts'
import type { NodeReadOptions } from '../../../src/node/facade.ts'
import type { SimulatedCluster } from './cluster.ts'
import { TTL_MS_MAX } from './command-mix.ts'
import { callerOf } from './direct-client.ts'
import { drawMs } from './links.ts'
import type { Caller, Workload } from './workload.ts'

const PREFIX = 'ttl/'
/** There are enough keys that many timers expire before their key is written again. */
const KEYS = 16
const THINK_MS_MEAN = 70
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
    (_, at) => new TtlClient(cluster, workload, prng.fork('ttl client'), `t${at + 1}`),
  )

class TtlClient {
  readonly #cluster: SimulatedCluster
  readonly #workload: Workload
  readonly #prng: Prng
  readonly #name: string
  readonly #caller: Caller
  /** Makes each range unique, because the oracle takes an equal command for a retry. */
  #ranges = 0
  #isStopped = false

  constructor(cluster: SimulatedCluster, workload: Workload, prng: Prng, name: string) {
    this.#cluster = cluster
    this.#workload = workload
    this.#prng = prng
    this.#name = name
    this.#caller = workload.newCaller(false)
  }

  start(): void {
    this.#cluster.observer.oracle.ttls.onScan = (name) => this.#renewDuringScan(name)
    this.#next()
  }

  stop(): void {
    this.#isStopped = true
  }

  readonly #next = (): void => {
    this.#cluster.world.after(drawMs(this.#prng, 1, THINK_MS_MEAN), () => {
      if (this.#isStopped) return
      if (this.#prng.chance(1, 2)) this.#read(this.#target())
      this.#write(this.#target())
    })
  }

  #write({ lease, key }: Target): void {
    const workload = this.#workload
    const at = this.#prng.below(100)
    if (at < 48) this.#send(this.#put(this.#key(), { ttlMs: this.#ttlMs() }))
    else if (at < 62) this.#send({ op: 'lease-keep-alive', lease }, false)
    else if (at < 66) this.#send({ op: 'lease-revoke', lease }, false)
    else if (at < 71) this.#send(this.#put(key, { lease }))
    else if (at < 74) this.#send({ op: 'append', key, value: workload.value(), condition: NO_CONDITION })
    else if (at < 83) this.#send(this.#put(this.#key(), { lease }))
    else if (at < 92) this.#send(this.#txn({ lease, key }))
    else if (at < 98) workload.ask(this.#name, this.#caller, workload.writeRequest(key, TIMEOUT_MS), this.#next)
    else this.#send({ op: 'delete-range', range: { from: key, to: `${PREFIX}~${this.#name}.${++this.#ranges}` } })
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
    const mayRevise = this.#cluster.observer.oracle.versions.version >= SINCE.timers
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

  /** Reads the timer from any node, through its id or through its key. */
  #read({ lease, key }: Target): void {
    const { members, observer } = this.#cluster
    const member = members[this.#prng.below(members.length)]!
    const { host, node, name } = member
    const isById = this.#prng.chance(1, 2)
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
        observer.oracle.onRead(name, key, outcome.entry, outcome.revision)
        if (outcome.entry !== undefined) observer.oracle.onExpiryRead(name, outcome.entry, after)
      })
    host.input(isById ? inspect : get)
  }

  /** Without a timer, as below cluster version 10, the client names one that does not exist. */
  #target(): Target {
    const timers = [...this.#cluster.observer.oracle.ttls.timers].flatMap(([lease, { keys }]) =>
      [...keys].filter((key) => key.startsWith(PREFIX)).map((key) => ({ lease, key })),
    )
    return timers[this.#prng.below(Math.max(1, timers.length))] ?? { lease: timerId(1), key: this.#key() }
  }

  #key(except?: string): string {
    const key = PREFIX + this.#prng.below(KEYS).toString(16)
    return key === except ? this.#key(except) : key
  }

  #put(key: string, lease: Pick<PutCommand, 'lease' | 'ttlMs'>): PutCommand {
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
