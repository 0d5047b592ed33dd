// Runs bursts: calls that start in one turn, or in many consecutive turns, without waiting for responses.
import { NO_CONDITION } from '../../../../src/api/commands.ts'
import { QuorateError } from '../../../../src/api/errors.ts'
import type { Prng } from '../../../../src/lib/prng.ts'
import type { SimulatedCluster } from '../cluster.ts'
import { callerOf } from '../direct-client.ts'
import type { Member } from '../member.ts'
import { SESSION_EXPIRED } from '../session-client.ts'
import type { SimulatedHttp } from '../simulated-http.ts'
import type { Caller, Reply, Request, Workload } from '../workload.ts'
import { BurstClient } from './burst-client.ts'
import { SOME_KEYS, WIDE_KEYS, type BurstPlan, type CallKind, type SenderName } from './plans.ts'
import type { Retrier } from './retrier.ts'
import type { OrderedWrite, Wave } from './wave.ts'

const LARGE_BYTES_MAX = 400_000
const LARGE_KEYS = 2
const HOT_KEY = 'hot'
/** Most of its values exceed the small caches, but are cheap enough for every seed. */
const HOT_BYTES_MAX = 60_000
/** The writes that run beside the bursts of a wave, so that there is always something for a stale read to miss. */
const STEADY_WRITES = 12

interface Sender {
  readonly name: string
  readonly caller: () => Caller
  readonly client?: BurstClient
  /** The member that is called directly. */
  readonly member?: Member
}

interface Burst {
  readonly wave: Wave
  readonly sender: Sender
  readonly key: () => string
}

export class Bursts {
  readonly #cluster: SimulatedCluster
  readonly #workload: Workload
  readonly #prng: Prng
  readonly #clients: readonly [BurstClient, BurstClient]
  readonly #retrier: Retrier

  constructor(
    cluster: SimulatedCluster,
    workload: Workload,
    { http, retrier }: { http: SimulatedHttp; retrier: Retrier },
    prng: Prng,
  ) {
    this.#cluster = cluster
    this.#workload = workload
    this.#prng = prng
    this.#retrier = retrier
    const client = (name: string, readFrom: 'leader' | 'any', hasSessions: boolean): BurstClient =>
      new BurstClient(cluster, workload, prng.fork(name), { name, http, readFrom, hasSessions })
    this.#clients = [client('b1', 'leader', true), client('b2', 'any', prng.chance(3, 4))]
  }

  start(wave: Wave, plans: readonly BurstPlan[]): void {
    for (const plan of plans) this.#burst(wave, plan)
    const steady = { wave, sender: this.#sender('retrier'), key: this.#keys(this.#cluster.swarm.keys) }
    for (let at = 0; at < STEADY_WRITES; at++)
      wave.after((at * wave.spanMs) / STEADY_WRITES, () => this.#call(steady, 'write', wave.timeoutMs))
  }

  #burst(wave: Wave, { sender: name, kinds, calls, turns, keys, isInterrupted }: BurstPlan): void {
    const { world, situations, swarm } = this.#cluster
    const prng = this.#prng
    const sender = this.#sender(name)
    const lengthMs = (wave.spanMs * (1 - 1 / turns)) / prng.pick([1, 1, 1, 2, 10])
    // A short burst comes late in the wave, when some of the steady writes are committed.
    const startMs = ((wave.spanMs - lengthMs) * prng.between(50, 100)) / 100
    const burst = { wave, sender, key: this.#keys(prng.pick(keys ?? [swarm.keys, SOME_KEYS, WIDE_KEYS])) }
    // Some calls give up while the rest of their batch or round continues. After a timeout, a node may reject the
    // session's next writes to that key, and the retrier would not send them again.
    const impatientPercent = name === 'retrier' ? 0 : prng.pick([0, 0, 0, 10])
    const { timeoutMs } = wave
    situations.met('burst')
    world.note('burst', sender.name, kinds.join(), calls, turns)
    for (let turn = 0; turn < turns; turn++) {
      wave.after(startMs + (turn * lengthMs) / turns, () => {
        for (let call = turn; call < calls; call += turns)
          this.#call(burst, prng.pick(kinds), prng.chance(impatientPercent, 100) ? prng.pick([10, 50]) : timeoutMs)
      })
    }
    if (isInterrupted === true && wave.hasFaults) {
      const lastTurnMs = startMs + ((turns - 1) * lengthMs) / turns
      wave.after(lastTurnMs + prng.between(1, 10), () => this.#breakLeaderConnection(sender.member!))
    }
  }

  #breakLeaderConnection(member: Member): void {
    const { network, leader } = this.#cluster
    if (leader !== undefined) network.breakBetween(member.info.id, leader.info.id)
  }

  #keys(count: number): () => string {
    return () => `k${this.#prng.below(count)}`
  }

  #sender(name: SenderName): Sender {
    if (name === 'crowd') return { name, caller: () => this.#workload.newCaller(false) }
    if (name === 'first client' || name === 'second client') {
      const client = this.#clients[name === 'first client' ? 0 : 1]
      return { name: client.name, caller: () => client.caller, client }
    }
    const { members, leader } = this.#cluster
    const matching = members.filter((member) => (member === leader) === (name !== 'follower'))
    const candidates = matching.length > 0 ? matching : members
    const member = candidates[this.#prng.below(candidates.length)]!
    const caller = name === 'retrier' ? this.#retrier.callerAt(member) : callerOf(this.#cluster, member)
    return { name: member.name, caller: () => caller, member }
  }

  #call(burst: Burst, kind: CallKind, timeoutMs: number): void {
    const { wave, sender, key } = burst
    const workload = this.#workload
    const ended = wave.begin()
    const end = (failure?: string): void =>
      ended(failure === undefined || timeoutMs < wave.timeoutMs ? undefined : `${kind} by ${sender.name}: ${failure}`)
    const caller: Caller = {
      ask: (request, done) =>
        this.#send(burst, request.kind === 'command' ? { ...request, timeoutMs } : request, done, end),
    }
    const ask = (request: Exclude<Request, { kind: 'command' }>): void =>
      workload.ask(sender.name, caller, request, () => {})
    const put = (value: Uint8Array, to: string): void => {
      const command = { key: to, value, contentType: '', condition: NO_CONDITION, wantsPrevious: false }
      ask({ kind: 'write', command: { op: 'put', ...command }, timeoutMs })
    }
    if (kind === 'get') ask({ kind: 'read', key: key(), timeoutMs })
    // With this timeout, a direct read is a read-only transaction (direct-client.ts).
    else if (kind === 'direct txn') ask({ kind: 'read', key: key(), timeoutMs: 4 * Math.ceil(timeoutMs / 4) + 1 })
    else if (kind === 'direct list') this.#list(sender.member!, timeoutMs, end)
    else if (kind === 'write') ask(workload.writeRequest(key(), timeoutMs))
    else if (kind === 'command') workload.command(sender.name, caller, sender.client !== undefined, () => {})
    else if (kind === 'large get') ask({ kind: 'read', key: this.#largeKey(), timeoutMs })
    else if (kind === 'hot get') ask({ kind: 'read', key: HOT_KEY, timeoutMs })
    else if (kind === 'hot put') put(this.#paddedValue(HOT_BYTES_MAX), HOT_KEY)
    else if (kind === 'large put') {
      this.#cluster.situations.met('large-put')
      put(this.#paddedValue(LARGE_BYTES_MAX), this.#largeKey())
    } else void sender.client!.call(kind, { wave, key, timeoutMs }).then(end)
  }

  #paddedValue(bytesMax: number): Uint8Array {
    return Buffer.concat([this.#workload.value(), Buffer.alloc(this.#prng.below(bytesMax), '.')])
  }

  #list(member: Member, timeoutMs: number, end: (failure?: string) => void): void {
    const range = { from: 'k', to: 'l' }
    const request = { range, limit: 1, reverse: false, countOnly: false, separator: undefined, revision: undefined }
    const options = { consistency: 'linearizable', maxStaleMs: undefined, minRevision: undefined, timeoutMs } as const
    const { world } = this.#cluster
    const { host } = member
    const onServed = this.#beginRead(member)
    const late = world.after(2 * timeoutMs, () => end('no response'))
    host?.input(() =>
      member.node?.unrestricted.list(request, options, (outcome) => {
        if (!host.isAlive || late.callback === undefined) return
        late.callback = undefined
        if (outcome instanceof QuorateError) return end(outcome.code)
        onServed(outcome.revision)
        end()
      }),
    )
  }

  /**
   * Returns the check for a linearizable read that begins now. The node's own check would miss a read that a client or
   * an HTTP handler has shared or weakened. A member that is called directly must also have applied all that was
   * committed, which exposes a wrong read index even if no other node has applied more.
   */
  #beginRead(member: Member | undefined): (revision: number) => void {
    const { world, observer } = this.#cluster
    const { revisionMax, committedMax } = observer
    return (revision) => {
      observer.onRead(member?.name ?? 'a client', revisionMax, revision)
      if (member === undefined) return
      const applied = observer.appliedIndex(member.index)
      if (applied < committedMax)
        world.violate(`${member.name} serves a read at index ${applied}, but ${committedMax} was committed before it`)
    }
  }

  /** No other write returns these keys, whose values would exceed the size of a stored result. */
  #largeKey(): string {
    return `big${this.#prng.below(LARGE_KEYS)}`
  }

  #send(
    { wave, sender }: Burst,
    request: Request,
    done: (reply: Reply) => void,
    end: (failure?: string) => void,
  ): void {
    const onServed = request.kind === 'read' ? this.#beginRead(sender.member) : undefined
    const isOrdered = sender.client?.hasSessions === true && request.kind !== 'read'
    const write = isOrdered ? wave.order(sender.name, keysOf(request)) : undefined
    sender.caller().ask(request, (reply) => {
      const revision = revisionOf(reply)
      if (write !== undefined) write.revision = revision
      if (revision !== undefined) onServed?.(revision)
      done(reply)
      // Without a session, the library cannot retry a write whose response is lost.
      const mayBeLost = sender.client?.hasSessions === false && request.kind !== 'read'
      end(mayBeLost && reply.kind === 'unknown' ? undefined : failureOf(request, reply))
    })
  }
}

function keysOf({ command }: Exclude<Request, { kind: 'read' }>): OrderedWrite['keys'] {
  if (command.op === 'delete-range') return command.range
  return 'key' in command ? [command.key] : []
}

function revisionOf(reply: Reply): number | undefined {
  if (reply.kind === 'answered') return reply.output.revision
  return reply.kind === 'result' ? reply.result.revision : undefined
}

/** The store may reject a command of the mix, for example an `add` to a value that is not a number. */
const UNAVAILABLE = new Set(['TIMEOUT', 'NO_LEADER', 'NOT_READY', 'OVERLOADED', 'UNREACHABLE'])

function failureOf(request: Request, reply: Reply): string | undefined {
  if (reply.kind === 'unknown') return 'the outcome is unknown'
  // A slow member may confirm a short session only after its TTL.
  if (reply.kind !== 'not-applied' || reply.code === SESSION_EXPIRED) return undefined
  return request.kind !== 'command' || UNAVAILABLE.has(reply.code) ? reply.code : undefined
}
