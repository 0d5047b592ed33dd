// The relay's worker thread. It listens on the client ports of stores that other machines host, and pipes each
// connection to one of their nodes. HTTP, gRPC and TLS pass end to end.
import { HTTP_LIMITS } from '../server/http/limits.ts'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { parentPort, workerData } from 'node:worker_threads'
import { sharedLookup, systemResolver } from '../transport/system-resolver.ts'
import type { Address } from '../server/config/addresses.ts'
import { respondTo, type CallRequest } from './calls.ts'
import { requireTls } from './relay-tls.ts'
import { listenOptions } from '../lib/dual-stack.ts'

const CONNECT_TIMEOUT_MS = 1_000
/** The last target gets more time, because all targets may only be slow. */
const LAST_CONNECT_TIMEOUT_MS = 10_000
/** An address that timed out is tried last for this long, so that a dead machine does not delay every connection. */
const AVOID_MS = 10_000
/** After a node has closed a connection, an idle client has this long to close its side. */
const HALF_CLOSED_MS = 5_000
/** During a shutdown, a connection counts as idle if the node sent its latest data at least this long ago. */
const QUIET_MS = 20
const DRAIN_MS = 2_000
const SOCKET = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 } as const

/** Without `route`, the relay stops listening for the store. Established connections continue. */
export interface RouteChange {
  readonly id: string
  readonly route: { readonly listen: Address; readonly targets: readonly Address[] } | undefined
}

export type RelayRequest = RouteChange | 'drain'

interface Listener {
  readonly server: Server
  targets: readonly Address[]
  turn: number
}

const { connectionsMax, requiresTls } = workerData as { readonly connectionsMax: number; readonly requiresTls: boolean }
const listeners = new Map<string, Listener>()
const timedOutAtMs = new Map<string, number>()
/** For each client, when the node last sent data. Infinity if the client has sent data since, or the node never has. */
const connections = new Map<Socket, { respondedAtMs: number }>()

const isAvoided = ({ host }: Address): boolean => performance.now() - (timedOutAtMs.get(host) ?? -Infinity) < AVOID_MS

function accept(listener: Listener, client: Socket): void {
  // Errors of one side reach the other through `close`.
  client.on('error', () => {})
  if (connections.size >= connectionsMax) return void client.resetAndDestroy()
  connections.set(client, { respondedAtMs: Infinity })
  client.once('close', () => connections.delete(client))
  // The node's own timeouts only end its side. A client that ignores that would keep its slot indefinitely.
  client.once('finish', () => client.setTimeout(HALF_CLOSED_MS, () => client.destroy()))
  const first = listener.turn++ % Math.max(1, listener.targets.length)
  const rotated = [...listener.targets.slice(first), ...listener.targets.slice(0, first)]
  const targets = rotated.sort((a, b) => Number(isAvoided(a)) - Number(isAvoided(b)))
  if (requiresTls) requireTls(client, (request) => forward(client, targets, request))
  else forward(client, targets)
}

/**
 * Nothing is sent until a node has accepted, so trying the next node cannot duplicate a request. If `request` is given,
 * it is sent instead of the client's data.
 */
function forward(client: Socket, [target, ...others]: readonly Address[], request?: Buffer): void {
  if (client.destroyed) return
  if (target === undefined) return void client.resetAndDestroy()
  const node = connect({ ...target, ...SOCKET, lookup: sharedLookup })
  const timer = setTimeout(
    () => {
      timedOutAtMs.set(target.host, performance.now())
      node.destroy(new Error('the connection timed out'))
    },
    others.length > 0 ? CONNECT_TIMEOUT_MS : LAST_CONNECT_TIMEOUT_MS,
  )
  const tryNext = (): void => {
    clearTimeout(timer)
    forward(client, others, request)
  }
  node.once('error', tryNext)
  node.once('connect', () => {
    clearTimeout(timer)
    node.off('error', tryNext).on('error', () => {})
    if (client.destroyed) {
      node.destroy()
      return
    }
    if (request === undefined) client.pipe(node)
    else node.write(request)
    node.pipe(client)
    const connection = connections.get(client)!
    client.on('data', () => (connection.respondedAtMs = Infinity))
    node.on('data', () => (connection.respondedAtMs = performance.now()))
    passClose(client, node)
    passClose(node, client)
  })
}

/** Passes a reset on as a reset, because an orderly close would make a truncated response look complete. */
function passClose(from: Socket, to: Socket): void {
  from.once('close', (hadError) => {
    if (to.destroyed) return
    if (!hadError) to.destroySoon()
    else if (to.writableEnded) to.destroy()
    else to.resetAndDestroy()
  })
}

/**
 * The relay cannot see where a response ends, or add `Connection: close` to it. It therefore closes each connection in
 * a pause after data from the node, and gives up on those that have no such pause.
 */
async function drain(): Promise<void> {
  for (const { server } of listeners.values()) server.close()
  const deadlineMs = performance.now() + DRAIN_MS
  while (connections.size > 0 && performance.now() < deadlineMs) {
    const pauseStartMs = performance.now()
    await sleep(QUIET_MS)
    for (const [client, { respondedAtMs }] of connections)
      if (respondedAtMs < pauseStartMs && client.writableLength === 0) client.destroy()
  }
}

async function handle(request: RelayRequest): Promise<void> {
  if (request === 'drain') return drain()
  const { id, route } = request
  for (const { host } of route?.targets ?? []) void systemResolver.prepare(host)
  const known = listeners.get(id)
  if (route === undefined) {
    known?.server.close()
    listeners.delete(id)
  } else if (known === undefined) {
    const server = createServer({ ...SOCKET, pauseOnConnect: !requiresTls }, (client) => accept(listener, client))
    const listener: Listener = { server, targets: route.targets, turn: 0 }
    // A node always binds 127.0.0.1 for `localhost`, whereas the resolver may return only ::1.
    const host = route.listen.host === 'localhost' ? '127.0.0.1' : route.listen.host
    const options = { ...listenOptions(host, route.listen.port), backlog: HTTP_LIMITS.backlog }
    // Later errors concern a single incoming connection, and the server keeps listening.
    await new Promise<void>((resolve, reject) => server.on('error', reject).listen(options, resolve))
    listeners.set(id, listener)
  } else known.targets = route.targets
}

parentPort!.on('message', (message: CallRequest<RelayRequest>) => {
  void respondTo(message, handle).then((response) => parentPort!.postMessage(response, []))
})
