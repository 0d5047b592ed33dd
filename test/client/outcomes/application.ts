// One application of the outcome test: a client with random options, which makes bursts of calls and interrupts them.
import { Client, ClientError } from '../../../src/client/index.ts'
import type { Prng } from '../../../src/lib/prng.ts'
import type { VirtualClock } from '../../../src/testing/virtual-clock.ts'
import { SCENARIOS, type GeneratedCall, type ScenarioContext } from './calls.ts'
import { FaultyNetwork, someDelayMs } from './network.ts'
import { idsIn, type RecordedStore } from './store.ts'

export interface CallRecord {
  readonly id: number
  readonly name: string
  call?: GeneratedCall
  /** Undefined until the call has settled. */
  outcome?: 'success' | 'not-applied' | 'unknown'
  result?: unknown
  error?: ClientError
  /** What the network had seen of the call when it failed. */
  wasSent?: boolean
  wasInDoubt?: boolean
}

export interface OutcomeWorld {
  readonly clock: VirtualClock
  readonly store: RecordedStore
  readonly records: CallRecord[]
  /** The situations that have occurred. */
  readonly reached: Set<string>
}

const BURSTS = 4

/** Interrupts the client between two of its `await`s. */
const afterMicrotasks = (count: number, action: () => void): void =>
  count === 0 ? action() : queueMicrotask(() => afterMicrotasks(count - 1, action))

export class Application {
  readonly client: Client
  readonly network: FaultyNetwork
  readonly #world: OutcomeWorld
  readonly #prng: Prng
  /** For each call, the functions that learn when one of its requests is sent or ends. */
  readonly #listeners = new Map<number, (() => void)[]>()
  readonly #abortPercent: number
  readonly #notePercent: number

  constructor(world: OutcomeWorld, prng: Prng) {
    const { clock, store, reached } = world
    this.#world = world
    this.#prng = prng
    this.#abortPercent = prng.pick([0, 30, 60])
    this.#notePercent = prng.pick([0, 0, 30])
    this.network = new FaultyNetwork(store, clock, prng.fork('network'), reached)
    const options = {
      endpoints: ['http://a:1', 'http://b:1', 'http://c:1'].slice(prng.pick([0, 0, 2])),
      followAdvertised: false,
      sessions: prng.chance(4, 5),
      ...(prng.chance(1, 4) && { name: 'application' }),
      ...(prng.chance(1, 3) && { inflightMax: prng.between(1, 4), waitingMax: prng.pick([3, 100]) }),
    }
    const ports = {
      transport: this.network,
      prng: prng.fork('client'),
      processName: 'process',
      clock: {
        now: clock.now,
        wallMs: () => clock.wallMs() + this.network.sleptMs,
        after: (delayMs, callback) => clock.after(delayMs, callback),
      },
    }
    this.client = new Client(options, ports)
  }

  /** Resolves when all calls have settled. */
  async run(): Promise<void> {
    const prng = this.#prng
    const { clock, store } = this.#world
    const running: Promise<unknown>[] = []
    const stop = prng.pick([
      () => {},
      () => running.push(this.client.close()),
      () => running.push(this.client.shutdown({ graceMs: 1 + someDelayMs(prng) })),
    ])
    const countStep = this.#afterSteps(prng.between(5, 60), stop)
    this.network.onStep = (ids) => {
      countStep()
      for (const id of new Set(ids)) for (const listener of this.#listeners.get(id) ?? []) listener()
    }
    const context: ScenarioContext = {
      client: this.client,
      store,
      prng,
      call: (name, build) => this.#call(name, build),
      contest: (key, isLarge) => {
        const write = () => void store.put(key, isLarge && prng.chance(3, 4))
        for (let left = prng.below(3); left > 0; left--)
          this.#onStepOf(idsIn(key)[0], this.#afterSteps(prng.between(1, 8), write))
        return store.put(key, isLarge)
      },
    }
    for (let burst = 0; burst < BURSTS; burst++) {
      for (let left = prng.between(1, 8); left > 0; left--) running.push(prng.pick(SCENARIOS)(context))
      await new Promise<void>((resolve) => clock.after(someDelayMs(prng), resolve))
    }
    await Promise.all(running)
  }

  /** Returns a function that counts steps. The action follows the last one, within the same turn or after a delay. */
  #afterSteps(steps: number, action: () => void): () => void {
    const prng = this.#prng
    let left = steps
    return () => {
      if (--left !== 0) return
      if (prng.chance(1, 2)) this.#world.clock.after(prng.below(prng.pick([3, 30, 1_000])), action)
      else afterMicrotasks(prng.between(1, 12), action)
    }
  }

  #onStepOf(id: number, listener: () => void): void {
    this.#listeners.set(id, [...(this.#listeners.get(id) ?? []), listener])
  }

  /** Aborts before the call, at the first step after the store has applied it, or at any other step or time. */
  #signalOf(id: number): AbortSignal {
    const prng = this.#prng
    const { clock, store } = this.#world
    const controller = new AbortController()
    const abort = (): void => controller.abort()
    if (prng.chance(1, 12)) abort()
    else if (prng.chance(1, 3)) {
      this.#onStepOf(id, () => store.applicationsOf(id).length > 0 && afterMicrotasks(prng.between(1, 3), abort))
    } else {
      const countStep = this.#afterSteps(prng.between(1, 7), abort)
      this.#onStepOf(id, countStep)
      // The call itself is the first step, so that it can be aborted while it is queued.
      countStep()
      if (prng.chance(1, 3)) clock.after(someDelayMs(prng), abort)
    }
    return controller.signal
  }

  async #call(name: string, build) {
    const prng = this.#prng
    const { records } = this.#world
    const id = records.length + 1
    const record: CallRecord = { id, name }
    records.push(record)
    const call = (record.call = await build(id))
    const options = {
      ...(prng.chance(1, 2) && { timeoutMs: 1 + someDelayMs(prng) }),
      ...(prng.chance(this.#abortPercent, 100) && { signal: this.#signalOf(id) }),
      ...(call.isCoordination !== true && prng.chance(this.#notePercent, 100) && { note: 'a note' }),
    }
    try {
      record.result = await call.make(options)
      record.outcome = 'success'
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      const seen = { wasSent: this.network.wasSent(id), wasInDoubt: this.network.isInDoubt(id) }
      Object.assign(record, {
        outcome: error.outcome,
        error,
        ...seen,
      })
    }
    // The client's next request would acknowledge the sequence number, after which the store rejects a late request.
    if (prng.chance(2, 3)) this.network.deliverLate(id)
    return record.result
  }
}
