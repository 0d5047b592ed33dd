// One application process: its client, the tasks that use it, and the ways in which it stops. It counts the client's
// timers, requests and slots, so that leaks are visible.
import { setMaxListeners } from 'node:events'
import { ClientCore } from '../../../src/client/core.ts'
import { Client, ClientError } from '../../../src/client/index.ts'
import { memoryPorts } from '../../../src/client/connection/memory-endpoints.ts'
import {
  TransportError,
  type ClientClock,
  type Transport,
  type TransportRequest,
} from '../../../src/client/connection/transport.ts'
import type { Prng } from '../../../src/lib/prng.ts'
import type { Claim } from './auditor.ts'
import type { StoreState } from './referee.ts'
import { ELECTED_MS, type World } from './world.ts'

/**
 * - `abort`: aborts the signal of every object.
 * - `close`: closes every object, and aborts those that have no `close`.
 * - `close-client`: closes only the client.
 * - `crash`: the process dies, and its connections are reset.
 * - `power-loss`: the machine dies, and the nodes are not told.
 */
export type Stop = 'abort' | 'close' | 'close-client' | 'crash' | 'power-loss'

/** Returns what is wrong with an object, or undefined if it has recovered. */
export type Probe = (state: StoreState) => string | undefined

/** Thrown by listeners on purpose. */
export class ListenerError extends Error {}

/** The slots in use, by the clock of their client. */
const slotsByClock = new WeakMap<ClientClock, Set<object>>()

/** Counts the slots of all clients until the result is disposed. */
export function countSlots(): Disposable {
  const register = Reflect.get(ClientCore.prototype, 'register')
  ClientCore.prototype.register = function (resource) {
    const unregister = register.call(this, resource)
    const slots = slotsByClock.get(this.context.clock)
    slots?.add(resource)
    return () => {
      slots?.delete(resource)
      unregister()
    }
  }
  return { [Symbol.dispose]: () => void (ClientCore.prototype.register = register) }
}

export class Application {
  readonly world: World
  readonly name: string
  readonly prng: Prng
  readonly client: Client
  readonly probes = new Map<string, Probe>()
  /** Each returns what is wrong with an object after a long outage, or undefined. */
  readonly outageProbes = new Map<string, () => string | undefined>()
  readonly claims = new Map<string, Claim>()
  stoppedBy: Stop | undefined
  /** The kinds of object that have reported a problem other than a ListenerError. */
  readonly #reported = new Set<string>()
  readonly #aborted = new AbortController()
  readonly #stopped = new AbortController()
  readonly #closers = new Set<() => unknown>()
  readonly #tasks = new Map<Promise<void>, string>()
  readonly #timers = new Set<object>()
  readonly #slots = new Set<object>()
  readonly #requests = new Set<TransportRequest>()

  constructor(world: World, prng: Prng, name: string) {
    this.world = world
    this.name = name
    this.prng = prng
    setMaxListeners(0, this.stopped)
    const { endpoints } = world.cluster
    const ports = memoryPorts(endpoints, this)!
    const clock = this.#countTimers(ports.clock)
    slotsByClock.set(clock, this.#slots)
    const options = { endpoints, readFrom: prng.pick(['leader', 'any'] as const) }
    const transport = world.requests.observe(name, clock, this.#observe(ports.transport))
    this.client = new Client(options, { ...ports, clock, transport, processName: name })
  }

  /** The signal that the application passes to the library. */
  get signal(): AbortSignal {
    return this.#aborted.signal
  }

  /** Aborted when the application stops in any way. The library never sees it. */
  get stopped(): AbortSignal {
    return this.#stopped.signal
  }

  get isRunning(): boolean {
    return this.stoppedBy === undefined
  }

  /** What the kit's `isolate` and `silence` take. The kit knows a client by the object that opened its ports. */
  get link(): Client {
    return this as unknown as Client
  }

  get #isDead(): boolean {
    return this.stoppedBy === 'crash' || this.stoppedBy === 'power-loss'
  }

  violate(what: string): void {
    this.world.violate(`${this.name} ${what}`)
  }

  sleep(ms: number, ...signals: readonly AbortSignal[]): Promise<void> {
    return this.world.sleep(ms, this.stopped, ...signals)
  }

  /** The `onProblem` option of an object. */
  reporting(kind: string): { onProblem: (problem: Error) => void } {
    return {
      onProblem: (problem) => {
        const cause = problem instanceof ClientError ? problem : (problem.cause ?? problem)
        this.world.note('problem', this.name, kind, codeOf(cause))
        if (cause instanceof ListenerError) return
        if (cause instanceof ClientError || cause === problem) this.#reported.add(kind)
        else this.violate(`got an internal error from its ${kind}: ${describe(cause)}`)
      },
    }
  }

  /** Requires the object to have reported a problem after a long outage, and not to claim that it is current. */
  expectReport(kind: string, isCurrent = (): boolean => false): void {
    this.outageProbes.set(kind, () => {
      if (!this.#reported.has(kind)) return 'has reported nothing'
      return isCurrent() ? 'claims to be current' : undefined
    })
  }

  /** Calls `close` when the application stops with `close`. */
  onClose(close: () => unknown): void {
    if (this.stoppedBy === 'close') this.run('close', async () => void (await close()))
    else this.#closers.add(close)
  }

  /** Runs a task. It may fail only because the application has stopped. */
  run(kind: string, task: () => Promise<void>): void {
    const running = task()
      .catch((error: unknown) => {
        if (!this.#isDueToStop(error)) this.violate(`ended its ${kind} with ${codeOf(error)}: ${describe(error)}`)
      })
      .finally(() => this.#tasks.delete(running))
    this.#tasks.set(running, kind)
  }

  /** Runs `step` again and again until the application stops. */
  loop(kind: string, step: () => Promise<void>): void {
    this.run(kind, async () => {
      while (this.isRunning) {
        await step()
        await this.sleep(this.prng.between(100, 1_000))
      }
    })
  }

  /**
   * Makes a call that the manual allows to fail in an outage, and resolves with undefined if it does. The call must
   * succeed if it starts after the faults.
   */
  async attempt<T>(kind: string, call: () => Promise<T>): Promise<T | undefined> {
    const startMs = this.world.nowMs
    try {
      return await call()
    } catch (error) {
      const isInOutage = startMs < this.world.lastFaultMs + ELECTED_MS
      if (!(error instanceof ClientError) || !error.retryable || !isInOutage) throw error
      this.world.note('failed', this.name, kind, error.code)
      return undefined
    }
  }

  #isDueToStop(error: unknown): boolean {
    if (!(error instanceof ClientError) || this.isRunning) return false
    return error.code === (this.stoppedBy === 'abort' || this.stoppedBy === 'close' ? 'ABORTED' : 'CLOSED')
  }

  /** Resolves when all tasks have ended. After `abort` and `close`, the client is still open. */
  async stop(how: Stop): Promise<void> {
    this.world.note('stop', this.name, how)
    this.stoppedBy = how
    if (how === 'power-loss') this.world.cluster.silence(this.link)
    if (how === 'close') for (const close of this.#closers) this.onClose(close)
    if (how === 'abort' || how === 'close') this.#aborted.abort()
    else this.run('client', () => this.client.close())
    this.#stopped.abort()
    while (this.#tasks.size > 0) await Promise.all(this.#tasks.keys())
  }

  /** Lists what has not ended. An open client keeps the timers of its session and of discovery. */
  leftovers({ isClientOpen }: { isClientOpen: boolean }): string[] {
    const requests = [...this.#requests].map(({ method, path }) => `the request ${method} ${path}`)
    return [
      ...[...this.#tasks.values()].map((kind) => `the task ${kind}`),
      ...(this.#slots.size > 0 ? [`${this.#slots.size} slots`] : []),
      ...(isClientOpen ? requests.filter((request) => /watch|locks|elections/.test(request)) : requests),
      ...(this.#timers.size > 0 && !isClientOpen ? [`${this.#timers.size} timers`] : []),
    ]
  }

  #countTimers(clock: ClientClock): ClientClock {
    const after: ClientClock['after'] = (delayMs, callback, routine) => {
      const fire = (): void => {
        this.#timers.delete(timer)
        callback()
      }
      const timer = clock.after(delayMs, fire, routine)
      this.#timers.add(timer)
      return {
        cancel: () => {
          this.#timers.delete(timer)
          timer.cancel()
        },
      }
    }
    return { now: () => clock.now(), after }
  }

  /** Traces and counts the requests. A dead process sends none. */
  #observe(transport: Transport): Transport {
    const exchange = async <T extends { status: number }>(request: TransportRequest, send: () => Promise<T>) => {
      if (this.#isDead) throw new TransportError('not-sent', 'the process is dead')
      const node = /n\d/.exec(request.endpoint)![0]
      const note = (what: string | number) =>
        this.world.note('http', this.name, node, request.method, request.path, what)
      note(`sent ${request.body?.length ?? 0} bytes`)
      this.#requests.add(request)
      try {
        const response = await send()
        note(response.status)
        return response
      } catch (error) {
        note((error as TransportError).kind)
        throw error
      } finally {
        this.#requests.delete(request)
      }
    }
    return {
      send: (request) => exchange(request, () => transport.send(request)),
      stream: async (request) => {
        const stream = await exchange(request, () => transport.stream!(request))
        if (!request.cancellation.isCancelled) this.#requests.add(request)
        const cancel = request.cancellation.onCancel
        request.cancellation.onCancel = () => {
          this.#requests.delete(request)
          cancel?.()
        }
        const close = (): void => {
          this.#requests.delete(request)
          stream.close()
        }
        return { ...stream, close }
      },
      close: () => transport.close(),
    }
  }
}

const codeOf = (error: unknown): string => (error instanceof ClientError ? error.code : 'an error')
const describe = (error: unknown): string =>
  error instanceof ClientError || !(error instanceof Error) ? String(error) : String(error.stack)
