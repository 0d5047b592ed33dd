// A client whose nodes do what the test says, in exact simulated time. It loads none of the server, so it is cheap
// enough to run once for each mutation.
import { AsyncResource } from 'node:async_hooks'
import { PassThrough } from 'node:stream'
import { onTestFinished } from 'vitest'
import { decodeBatchRequest, encodeBatchResponse } from '../../src/api/codec/batch-codec.ts'
import { Client, TransportError, type ClientOptions, type TransportRequest } from '../../src/client/index.ts'
import { Prng } from '../../src/lib/prng.ts'
import { BATCH_TYPE, foundEverywhere } from '../support/batch-responses.ts'
import { problemResponse } from '../support/fake-transport.ts'
import { RequestLog } from '../support/request-log.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

export interface SentRequest {
  readonly atMs: number
  readonly node: string
  /** The first command of a batch, such as `read` or `lease-keep-alive`, or else `put`, `watch` and so on. */
  readonly what: string
  /** The node's timeout. */
  readonly timeoutMs: number
  readonly request: TransportRequest
}

/** Unlike an `unreachable` node, a `silent` one accepts the connection. A number is the time until a success. */
export type Reaction =
  | 'silent'
  | 'unreachable'
  | 'queued'
  | 'refused'
  | 'broken'
  | number
  | { afterMs?: number; code: string; retryAfterMs?: number }

const PROGRESS = `${JSON.stringify({ event: 'progress', revision: 42 })}\n`
const urlOf = (node: string): string => `http://${node}:1`

/** The first of the `nodes` is the leader. */
export function scriptedWorld({ nodes = ['a', 'b', 'c'], seed = 1, ...options }: ScriptedOptions = {}) {
  const virtual = new VirtualClock()
  let sleptMs = 0
  const dueTimes = new Set<number>()
  const clock = {
    now: () => virtual.now(),
    wallMs: () => virtual.now() + sleptMs,
    // Like a real timer, it keeps the async context.
    after: (delayMs, callback) => (
      dueTimes.add(virtual.now() + delayMs),
      virtual.after(delayMs, AsyncResource.bind(callback))
    ),
  }
  const streams = new Set<PassThrough>()

  function headersOf(node: string, type: string) {
    const headers = {
      'content-type': type,
      'quorate-node': node,
      'quorate-term': '1',
      ...(world.leaderless.includes(node) ? { 'quorate-no-leader': 'true' } : { 'quorate-leader': world.leader }),
      'quorate-store': world.store,
      'quorate-revision': '42',
      'quorate-create-revision': '42',
      'quorate-key-version': '1',
      'quorate-reconnect-spread': String(world.reconnectWindowMs),
      etag: '"42"',
    }
    return Object.fromEntries(Object.entries(headers).filter(([name]) => !world.missingHeaders.includes(name)))
  }

  function respond({ node, what, request }: SentRequest) {
    if (what === world.unrouted) return { status: 404, headers: {}, body: Buffer.from('Not Found') }
    if (request.path.startsWith('/v1/batch')) {
      const body = what === 'read' ? foundEverywhere(request.body) : resultsOf(request.body)
      return { status: 200, headers: headersOf(node, BATCH_TYPE['content-type']), body }
    }
    const members = nodes.map((name) => {
      const role = name === world.leader ? 'leader' : 'follower'
      return { name, id: '00', url: urlOf(name), peer: `${name}:2`, kind: 'voter', role }
    })
    const document =
      what === 'cluster'
        ? { clusterId: 'one', clusterVersion: 8, term: 1, tolerance: 1, members }
        : what === 'version'
          ? { version: '0.6.0', node: 'v20.0.0', api: 1, name: node, clusterId: 'one', life: null }
          : { revision: 42, entries: [], more: false }
    return { status: 200, headers: headersOf(node, 'application/json'), body: Buffer.from(JSON.stringify(document)) }
  }

  function openStream({ node, request }: SentRequest) {
    const body = new PassThrough()
    const close = () => void (streams.delete(body), body.destroy(new TransportError('broken', 'closed')))
    const beat = () => {
      if (body.destroyed || !world.hasHeartbeats) return
      body.write(PROGRESS)
      clock.after(world.heartbeatMs, beat)
    }
    streams.add(body.on('error', () => {}))
    request.cancellation.onCancel = close
    beat()
    return { status: 200, headers: headersOf(node, 'application/x-ndjson'), body, close }
  }

  async function exchange(request: TransportRequest, succeed) {
    const timeoutMs = Number(/timeout=(\d+)/.exec(request.path)?.[1])
    const sent = {
      atMs: clock.now(),
      node: new URL(request.endpoint).hostname,
      what: whatOf(request),
      timeoutMs,
      request,
    }
    world.sent.push(sent)
    const reaction = world.react(sent)
    if (reaction === 'refused') throw new TransportError('not-sent', `${request.endpoint} refuses connections`)
    if (reaction === 'broken') throw new TransportError('broken', 'the connection was reset')
    const isUnsent = reaction === 'unreachable' || reaction === 'queued'
    if (isUnsent) request.progress.connectStarted(reaction === 'queued')
    await new Promise<void>((resolve, reject) => {
      const kind = isUnsent ? 'not-sent' : 'broken'
      request.cancellation.onCancel = () => reject(new TransportError(kind, 'cancelled'))
      if (typeof reaction !== 'string')
        clock.after(typeof reaction === 'number' ? reaction : (reaction.afterMs ?? 0), resolve)
    })
    if (typeof reaction === 'number') return succeed(sent)
    const { status, body } = await problemResponse(reaction.code, 503, { retryAfterMs: reaction.retryAfterMs })(request)
    const headers = headersOf(sent.node, 'application/problem+json')
    return succeed === respond ? { status, headers, body } : { status, headers, body: [body], close() {} }
  }

  const transport = new RequestLog().observe('client', clock, {
    send: (request) => exchange(request, respond),
    stream: (request) => exchange(request, openStream),
    close: async () => {},
  })
  const client = new Client(
    { endpoints: nodes.map(urlOf), sessions: false, followAdvertised: false, ...options },
    { transport, clock, prng: new Prng(seed) },
  )

  async function runUntil(endMs: number, isDone = () => false): Promise<void> {
    for (await virtual.drain(); !isDone(); await virtual.drain()) {
      const atMs = Math.min(endMs, ...dueTimes)
      const isDue = dueTimes.delete(atMs)
      virtual.advance(Math.max(0, atMs - virtual.now()))
      if (!isDue) return
    }
  }

  const world = {
    client,
    clock,
    leader: nodes[0],
    /** The headers of these nodes say that they know no leader. */
    leaderless: [] as string[],
    /** A proxy removes these headers. */
    missingHeaders: [] as string[],
    /** The name and ID of the store. */
    store: 'main 0000000000000001',
    reconnectWindowMs: 0,
    hasHeartbeats: true,
    heartbeatMs: 5_000,
    /** A gateway responds to these requests with 404. */
    unrouted: '',
    react: (_sent: SentRequest): Reaction => 0,
    sent: [] as SentRequest[],
    pass: (ms: number) => runUntil(clock.now() + ms),
    /** Advances the time without running timers, as in a busy process. */
    block: (ms: number) => virtual.stall(ms),
    /** Advances only the wall clock, as on a machine that sleeps. */
    sleep: (ms: number) => void (sleptMs += ms),
    breakStreams: () => streams.forEach((body) => body.destroy(new TransportError('broken', 'reset'))),
    /** Advances the time until the promise settles. Returns how long that took, and the error if there is one. */
    async time(promise: Promise<unknown>) {
      const startedMs = clock.now()
      let outcome
      promise.then(
        () => (outcome = {}),
        (error) => (outcome = { error }),
      )
      await runUntil(startedMs + 120_000, () => outcome !== undefined)
      if (outcome === undefined) throw new Error('the promise has not settled within two minutes')
      return { ms: Math.round(clock.now() - startedMs), ...outcome }
    },
    /** Lets the client find the leader, and forgets the requests that this took. */
    async warmUp() {
      for (let count = 0; count < 3 + nodes.length; count++) await world.time(client.get('key'))
      world.sent = []
    },
    /** The times of the requests of one kind, counted from the first one. */
    timesOf(what: string): number[] {
      const times = world.sent.filter((sent) => sent.what === what).map(({ atMs }) => atMs)
      return times.map((atMs) => Math.round(atMs - times[0]))
    },
  }
  onTestFinished(async () => void (await world.time(client.close())))
  return world
}

interface ScriptedOptions extends Partial<ClientOptions> {
  readonly nodes?: readonly string[]
  readonly seed?: number
}

function whatOf({ method, path, body }: TransportRequest): string {
  if (path.startsWith('/v1/batch')) return decodeBatchRequest(body)[0].op
  return method === 'PUT' ? 'put' : /^(?:\/v1)?\/(\w+)/.exec(path)[1]
}

const RESULTS = {
  put: { kind: 'put', isCreated: true },
  lock: { kind: 'lock', isHeld: true, token: 42 },
}

const resultsOf = (body: Uint8Array) =>
  encodeBatchResponse(
    decodeBatchRequest(body).map(({ op, lease }) => ({
      kind: 'result',
      result: { revision: 42, lease, ...(RESULTS[op] ?? { kind: 'lease', ttlMs: 15_000 }) },
    })),
  )
