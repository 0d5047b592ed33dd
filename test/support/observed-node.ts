// A real single-node cluster in memory, behind a wrapper that records requests and lets a test delay them, fail them or
// supply their results. The wrapper has no store logic: anything that a test does not override goes to the real node.
import { CLUSTER_VERSION_MAX } from '../../src/api/cluster-version.ts'
import type { CommandResult, KeyEntry } from '../../src/api/command-results.ts'
import type { ClientCommand, LeaseId, LockCommand, LockKind } from '../../src/api/commands.ts'
import { QuorateError } from '../../src/api/errors.ts'
import { ALL_KEYS } from '../../src/api/ranges.ts'
import { assert } from '../../src/lib/assert.ts'
import type * as facade from '../../src/node/facade.ts'
import type { QuorateNode } from '../../src/node/quorate-node.ts'
import { MemberDisk, WALL_MS } from '../../src/testing/memory-member.ts'
import { MemoryNetwork } from '../../src/testing/memory-network.ts'
import { openMember } from '../../src/testing/open-member.ts'
import { turn, VirtualClock } from '../../src/testing/virtual-clock.ts'
import { VirtualClock as ManualClock } from './virtual-clock.ts'

type Done<T> = (outcome: T | QuorateError) => void

/** The timeout of the test's own requests, in milliseconds. */
const TIMEOUT_MS = 60_000
const READ_OPTIONS: facade.NodeReadOptions = {
  consistency: 'linearizable',
  maxStaleMs: undefined,
  minRevision: undefined,
  timeoutMs: TIMEOUT_MS,
}
const SINK_ENDINGS = ['onCompacted', 'onLagging', 'onFailure'] as const
const SINK_DELIVERIES = ['onInitial', 'onSync', 'onEvents', 'onProgress'] as const

export interface ObservedWatch {
  readonly request: facade.NodeWatchRequest
  /** The test may call the sink in place of the node. */
  readonly sink: facade.WatchSink
  /** Number of calls to `resume`. */
  resumed: number
  isCancelled: boolean
}

/** Only the methods that are recorded or can be overridden. The constructor forwards all others. */
class NodeObserver {
  /** Requests to this node bypass the wrapper. */
  readonly real: QuorateNode
  readonly close: () => Promise<void>

  readonly writes: { readonly command: ClientCommand; readonly timeoutMs: number }[] = []
  /** The results that the real node has returned for `writes`, in order. */
  readonly results: { readonly command: ClientCommand; readonly result: CommandResult }[] = []
  readonly reads: { readonly key: string; readonly options: facade.NodeReadOptions }[] = []
  readonly lists: { readonly request: facade.ListRequest; readonly options: facade.NodeReadOptions }[] = []
  readonly inspections: facade.NodeReadOptions[] = []
  readonly acquisitions: { readonly command: LockCommand; readonly timeoutMs: number; isAbandoned: boolean }[] = []
  /** Number of streams that have not been closed. */
  openStreams = 0
  /** Number of pages that were requested from streams. */
  pagesTaken = 0
  readonly watches: ObservedWatch[] = []
  readonly observations: { readonly kind: LockKind; readonly name: string; isCancelled: boolean }[] = []

  /** If set, requests fail with this error and do not reach the node. */
  failure: QuorateError | undefined
  /** Called before each write and lock request. If it returns an outcome, the request does not reach the node. */
  script: (command: ClientCommand) => CommandResult | QuorateError | undefined = () => undefined
  /** Errors that replace the results of the next writes, after the node has applied them. */
  readonly lostResults: QuorateError[] = []
  /** While true, writes, reads of single keys and the results of lock requests wait for `release`. */
  isHolding = false
  /** While true, the node delivers nothing to watches, and new watches do not reach it. */
  isWatchScripted = false
  /** The zero-based number of the page that fails in every stream. */
  failAtPage: number | undefined
  readonly #held: (() => void)[] = []

  constructor(real: QuorateNode, close: () => Promise<void>) {
    this.real = real
    this.close = close
    for (const target of [real, real.unrestricted])
      for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(Object.getPrototypeOf(target))))
        if (typeof value === 'function' && !(name in this)) Object.assign(this, { [name]: value.bind(target) })
  }

  /** The server's own requests are observed too. */
  get unrestricted(): this {
    return this
  }

  get revision(): number {
    return this.real.nodeInfo().revision
  }

  /** Number of requests that are waiting for `release`. */
  get held(): number {
    return this.#held.length
  }

  release(): void {
    this.isHolding = false
    for (const proceed of this.#held.splice(0)) proceed()
  }

  #unlessHeld(proceed: () => void): void {
    if (this.isHolding) this.#held.push(proceed)
    else proceed()
  }

  write(command: ClientCommand, timeoutMs: number, done: Done<CommandResult>): void {
    this.writes.push({ command, timeoutMs })
    this.#unlessHeld(() => {
      const scripted = this.failure ?? this.script(command)
      if (scripted !== undefined) {
        setImmediate(done, scripted)
        return
      }
      this.real.write(command, timeoutMs, (result) => {
        if (!(result instanceof QuorateError)) this.results.push({ command, result })
        done(this.lostResults.shift() ?? result)
      })
    })
  }

  read(key: string, options: facade.NodeReadOptions, done: Done<facade.NodeReadResult>): void {
    this.reads.push({ key, options })
    this.#unlessHeld(() =>
      this.failure === undefined ? this.real.unrestricted.read(key, options, done) : done(this.failure),
    )
  }

  readAtRevision(key: string, at: number, options: facade.NodeReadOptions, done: Done<facade.NodeReadResult>): void {
    this.reads.push({ key, options })
    if (this.failure === undefined) this.real.unrestricted.readAtRevision(key, at, options, done)
    else done(this.failure)
  }

  list(request: facade.ListRequest, options: facade.NodeReadOptions, done: Done<facade.NodeListResult>): void {
    this.lists.push({ request, options })
    if (this.failure === undefined) this.real.unrestricted.list(request, options, done)
    else done(this.failure)
  }

  stream(request: facade.ListRequest, options: facade.NodeReadOptions, done: Done<facade.EntryStream>): void {
    this.lists.push({ request, options })
    if (this.failure !== undefined) return done(this.failure)
    this.real.unrestricted.stream(request, options, (stream) => {
      if (!(stream instanceof QuorateError)) this.#observeStream(stream)
      done(stream)
    })
  }

  #observeStream(stream: facade.EntryStream): void {
    const [next, mark, close] = [stream.next.bind(stream), stream.mark.bind(stream), stream.close.bind(stream)]
    let page = 0
    this.openStreams++
    stream.close = () => {
      this.openStreams--
      return close()
    }
    stream.next = async () => {
      this.pagesTaken++
      if (page++ !== this.failAtPage) return next()
      // Let the server send the earlier pages before the failure.
      await turn()
      throw new QuorateError('INTERNAL', 'The page cannot be read.')
    }
    stream.mark = () => {
      const [marked, rewind] = [page, mark()]
      return () => {
        page = marked
        rewind()
      }
    }
  }

  watch(request: facade.NodeWatchRequest, sink: facade.WatchSink): facade.WatchHandle {
    let handle: facade.WatchHandle | undefined
    const [fromNode, fromTest] = [{} as facade.WatchSink, {} as facade.WatchSink]
    for (const name of SINK_DELIVERIES) {
      fromTest[name] = (...args) => sink[name](...args)
      fromNode[name] = (...args) => this.isWatchScripted || sink[name](...args)
    }
    for (const name of SINK_ENDINGS) {
      fromNode[name] = (reason) => sink[name](reason)
      // Nothing may be delivered after the test has ended the watch.
      fromTest[name] = (reason) => {
        handle?.cancel()
        sink[name](reason)
      }
    }
    const watch: ObservedWatch = { request, sink: fromTest, resumed: 0, isCancelled: false }
    this.watches.push(watch)
    if (this.failure !== undefined) sink.onFailure(this.failure)
    else if (!this.isWatchScripted) handle = this.real.unrestricted.watch(request, fromNode)
    return {
      resume: () => {
        watch.resumed++
        handle?.resume()
      },
      report: () => handle?.report(),
      reached: () => (this.isWatchScripted ? undefined : handle?.reached?.()),
      cancel: () => {
        watch.isCancelled = true
        handle?.cancel()
      },
    }
  }

  inspect<T>(
    options: facade.NodeReadOptions,
    look: (view: facade.CoordinationView) => T,
    done: Done<facade.Freshness & { found: T }>,
  ): void {
    this.inspections.push(options)
    if (this.failure === undefined) this.real.unrestricted.inspect(options, look, done)
    else done(this.failure)
  }

  acquire(command: LockCommand, timeoutMs: number, done: Done<CommandResult>): { abandon(): void } {
    const acquisition = { command, timeoutMs, isAbandoned: false }
    this.acquisitions.push(acquisition)
    const scripted = this.failure ?? this.script(command)
    if (scripted !== undefined) setImmediate(done, scripted)
    const respond: typeof done = (outcome) => this.#unlessHeld(() => done(outcome))
    const handle = scripted === undefined ? this.real.unrestricted.acquire(command, timeoutMs, respond) : undefined
    return {
      abandon: () => {
        acquisition.isAbandoned = true
        handle?.abandon()
      },
    }
  }

  observe(kind: LockKind, name: string, onHolder, onFailure): { cancel(): void } {
    const observation = { kind, name, isCancelled: false }
    this.observations.push(observation)
    const handle = this.real.unrestricted.observe(kind, name, onHolder, onFailure)
    return {
      cancel: () => {
        observation.isCancelled = true
        handle.cancel()
      },
    }
  }

  // The remaining methods set up and examine the real node's state. They are neither recorded nor overridden.

  apply(command: ClientCommand): Promise<CommandResult> {
    return promised((done) => this.real.write(command, TIMEOUT_MS, done))
  }

  /** Revokes a lease, which has the same effect as its expiry. */
  async expireLease(lease: LeaseId): Promise<void> {
    await this.apply({ op: 'lease-revoke', lease })
  }

  async entry(key: string): Promise<KeyEntry | undefined> {
    return (await promised<facade.NodeReadResult>((done) => this.real.unrestricted.read(key, READ_OPTIONS, done))).entry
  }

  /** All keys, in order. */
  async keys(): Promise<string[]> {
    const all = { range: ALL_KEYS, limit: 100_000, reverse: false, countOnly: false, keysOnly: true }
    const request = { ...all, separator: undefined, revision: undefined }
    const { items, rest } = await promised<facade.NodeListResult>((done) =>
      this.real.unrestricted.list(request, READ_OPTIONS, done),
    )
    assert(rest === undefined, 'the keys do not fit into one page')
    return items.map((item) => (item.kind === 'entry' ? item.entry.key : item.prefix))
  }

  leases(): Promise<readonly facade.NodeLeaseSummary[]> {
    return this.#inspected((view) => view.leases('', 1_000))
  }

  lock(name: string, kind: LockKind = 'lock'): Promise<facade.LockQueue> {
    return this.#inspected((view) => view.lock(kind, name))
  }

  async #inspected<T>(look: (view: facade.CoordinationView) => T): Promise<T> {
    return (await promised<{ found: T }>((done) => this.real.unrestricted.inspect(READ_OPTIONS, look, done))).found
  }
}

export type ObservedNode = NodeObserver & facade.NodeWithValues

const promised = <T>(call: (done: Done<T>) => void): Promise<T> =>
  new Promise((resolve, reject) => {
    call((outcome) => (outcome instanceof QuorateError ? reject(outcome) : resolve(outcome)))
  })

/** The time of every change on a node with a manual clock. */
export const MODIFIED_AT = new Date(WALL_MS).toISOString()

/** Starts the node `n1` with a clock that follows real time. Call `close` at the end. */
export async function startObservedNode(): Promise<ObservedNode> {
  const clock = new VirtualClock()
  return start(
    clock,
    (until) => clock.advance(TIMEOUT_MS, { until }),
    () => clock.close(),
  )
}

/**
 * Starts the node `n1` with a clock that moves only in `advance`, so that TTLs, timestamps and uptime have exact
 * values. Call `close` at the end.
 */
export async function startPausedNode(): Promise<ObservedNode & { advance(ms: number): Promise<void> }> {
  const manual = new ManualClock()
  const clock = {
    now: () => manual.now(),
    after: (delayMs, callback) => manual.after(delayMs, callback),
    soon: (callback) => void setImmediate(callback),
    wallMs: () => WALL_MS,
  } as VirtualClock
  const advance = async (ms: number): Promise<void> => {
    manual.advance(ms)
    await manual.drain()
  }
  const advanceUntil = async (until: () => boolean): Promise<boolean> => {
    while (!until() && manual.now() < TIMEOUT_MS) await advance(10)
    return until()
  }
  return Object.assign(await start(clock, advanceUntil), { advance })
}

async function start(
  clock: VirtualClock,
  advanceUntil: (until: () => boolean) => Promise<boolean>,
  onClose = (): void => {},
): Promise<ObservedNode> {
  const self = { id: '0000000000000001', name: 'n1', peer: '127.0.0.1:7701' }
  const member = await openMember({
    self,
    members: [self],
    url: 'http://127.0.0.1:7700',
    boot: 1,
    seed: 'observed node',
    disk: new MemberDisk(1),
    network: new MemoryNetwork({ schedule: () => {}, after: (delayMs, callback) => clock.after(delayMs, callback) }),
    clock,
    logger: { debug() {}, info() {}, warn() {}, error() {} },
  })
  const { node } = member
  let failure: Error | undefined
  void node.failed.then((error) => (failure = error))
  const until = (): boolean => node.readiness().ok && node.nodeInfo().clusterVersion === CLUSTER_VERSION_MAX
  assert(await advanceUntil(until), 'the node did not become ready')
  return new NodeObserver(node, async () => {
    member.kill()
    onClose()
    await turn()
    if (failure !== undefined) throw failure
  }) as ObservedNode
}
