// A real in-memory node behind three endpoints, with slow writes, a thin link and slow DNS, in simulated time.
import { expect, onTestFinished } from 'vitest'
import { QuorateError } from '../../src/api/errors.ts'
import { Client, TransportError, type ClientOptions, type TransportRequest } from '../../src/client/index.ts'
import { Prng } from '../../src/lib/prng.ts'
import { MemoryHttp } from '../../src/server/embed/memory-http.ts'
import { MemoryServer } from '../../src/server/embed/memory-server.ts'
import { startPausedNode } from '../support/observed-node.ts'
import { RequestLog } from '../support/request-log.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

const STEP_MS = 50
/** Like a full accept queue, a longer queue drops new requests. */
const QUEUE_MS_MAX = 10_000
export const ENDPOINTS = ['http://a:1', 'http://b:1', 'http://c:1']

export async function slowWorld(seed = 'slow world') {
  const node = await startPausedNode()
  const clock = new VirtualClock()
  const prng = new Prng(seed)
  const log = new RequestLog()
  const world = {
    node,
    clock,
    /** How long the next write takes to commit. */
    writeMs: (_bytes: number): number => 0,
    /** While true, no write commits and no linearizable read finishes, although the node has a leader. */
    isStalled: false,
    roundTripMs: 0,
    /** Requests wait in one queue and take this long each, even if their clients have given up. */
    requestMs: 0,
    bytesPerMs: Infinity,
    /** The time at which names are resolved. */
    resolvedAtMs: 0,
    isSilent: (_endpoint: string): boolean => false,
    /** Whether the request's connection has been dropped without notice. */
    isDropped: (_request: TransportRequest): boolean => false,
    /** How long the request waits for its connection. */
    delayMs: (_request: TransportRequest): number => 0,
    /** May change a request, as a proxy would. */
    onSend: (_request): unknown => undefined,
    /** The requests that have left the client, and the commands that have reached the node. */
    sent: [] as TransportRequest[],
    received: [] as string[],
    pass,
    settle,
    client,
  }

  /** Like a real node, responds with TIMEOUT when the request's time is up, and still applies the write. */
  function slowly(delayMs: number, timeoutMs: number, work: (done) => void, done): void {
    const timer = clock.after(timeoutMs, () => {
      done(new QuorateError('TIMEOUT', 'The request is slow.', { outcome: 'unknown' }))
      done = () => {}
    })
    const finish = (outcome) => (timer.cancel(), done(outcome))
    const tryWork = () => (world.isStalled ? clock.after(STEP_MS, tryWork) : work(finish))
    clock.after(delayMs, tryWork)
  }
  const [write, inspect] = [node.write.bind(node), node.inspect.bind(node)]
  node.write = (command, timeoutMs, done) => {
    world.received.push(command.op)
    const delayMs = world.writeMs(command.op === 'put' ? command.value.length : 0)
    slowly(delayMs, timeoutMs, (finish) => write(command, timeoutMs, finish), done)
  }
  node.inspect = (options, look, done) => slowly(0, options.timeoutMs, (finish) => inspect(options, look, finish), done)

  const server = new MemoryServer({
    node,
    nodeFor: () => node,
    versions: { release: 'test', node: 'test' },
    logger: { debug() {}, error: (fields) => expect.unreachable(String(fields.err)) },
    onAssertionFailure: (error) => expect.unreachable(error.message),
    newLeaseId: () => '00000000000000aa',
    after: (delayMs, callback) => clock.after(delayMs, callback),
    wallMs: () => clock.now(),
  })
  const http = new MemoryHttp({
    serverAt: () => server,
    deliver: (endpoint, arrive) => void clock.after(world.roundTripMs / 2, () => world.isSilent(endpoint) || arrive()),
  })

  const wait = ({ cancellation }: TransportRequest, untilMs: number, kind: 'not-sent' | 'broken') =>
    new Promise<void>((resolve, reject) => {
      cancellation.onCancel = () => reject(new TransportError(kind, 'cancelled'))
      clock.after(untilMs - clock.now(), resolve)
    })
  let [linkFreeAtMs, queueEmptyAtMs] = [0, 0]
  /** Small requests have their own connections, so they do not queue behind large ones. */
  async function upload(request: TransportRequest): Promise<void> {
    if (world.delayMs(request) > 0) await wait(request, clock.now() + world.delayMs(request), 'not-sent')
    if (clock.now() < world.resolvedAtMs) {
      request.progress?.lookupStarted()
      await wait(request, world.resolvedAtMs, 'not-sent').finally(() => request.progress?.lookupEnded(false))
    }
    world.onSend(request)
    world.sent.push(request)
    if (world.isDropped(request) || queueEmptyAtMs > clock.now() + QUEUE_MS_MAX)
      await wait(request, clock.now() + 600_000, 'broken')
    queueEmptyAtMs = Math.max(queueEmptyAtMs, clock.now()) + world.requestMs
    if (world.requestMs > 0) await wait(request, queueEmptyAtMs, 'broken')
    if (request.body === undefined || request.body.length < 10_000) return
    linkFreeAtMs = Math.max(linkFreeAtMs, clock.now()) + request.body.length / world.bytesPerMs
    await wait(request, linkFreeAtMs, 'broken')
  }
  const transport = {
    send: (request) => upload(request).then(() => http.send(request)),
    stream: (request) => upload(request).then(() => http.stream(request)),
    close: async () => {},
  }

  function client(options: Partial<ClientOptions> = {}, name = 'client'): Client {
    const ports = { transport: log.observe(name, clock, transport), clock, prng: prng.fork(name) }
    return new Client({ endpoints: ENDPOINTS, followAdvertised: false, ...options }, ports)
  }

  /** Cluster time stands still during a stall. */
  async function pass(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += STEP_MS) {
      clock.advance(STEP_MS)
      await node.advance(world.isStalled ? 0 : STEP_MS)
    }
  }

  /** Advances the time until the promise settles. */
  async function settle<T>(promise: Promise<T>): Promise<T> {
    const state = { isSettled: false }
    void Promise.allSettled([promise]).then(() => (state.isSettled = true))
    for (const limitMs = clock.now() + 120_000; !state.isSettled; await pass(STEP_MS))
      expect(clock.now(), 'the time that the call has taken').toBeLessThan(limitMs)
    return promise
  }

  onTestFinished(() => node.close())
  return Object.assign(world, { server })
}
