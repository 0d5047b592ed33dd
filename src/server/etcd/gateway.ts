// The JSON gateway: etcd's API over HTTP/1.1 under /v3/. A streaming call responds with one line per message.
import type { GatewayExchange, ProtocolHost } from '../http/protocol-handler.ts'
import type { RpcContext, StreamHandler, StreamWriter } from './context.ts'
import { fromJson, sequenceFromJson, toJson } from './json.ts'
import { enclosed, isLarge, jsonPieces } from './large-messages.ts'
import { METHODS, type RpcMethod, type StreamMethod, type UnaryMethod } from './methods.ts'
import type { Encodable } from './schema.ts'
import { SendQueue } from './send-queue.ts'
import { CODE, ETCD, GrpcError } from './status.ts'
import { WatchQuota, WATCHES_MAX, type EtcdServer } from './server.ts'
import { asStatus, monitorLeader, timeoutOf, CallState } from './call-state.ts'

const BY_PATH: ReadonlyMap<string, RpcMethod> = new Map(
  [...METHODS.values()].flatMap((method) => method.paths.map((path): [string, RpcMethod] => [path, method])),
)

const HTTP_STATUS: Readonly<Record<number, number>> = {
  [CODE.invalidArgument]: 400,
  [CODE.outOfRange]: 400,
  [CODE.notFound]: 404,
  [CODE.failedPrecondition]: 412,
  [CODE.permissionDenied]: 403,
  [CODE.unauthenticated]: 401,
  [CODE.unimplemented]: 501,
  [CODE.unavailable]: 503,
  [CODE.resourceExhausted]: 429,
}

export function serveExchange(host: ProtocolHost, store: EtcdServer, exchange: GatewayExchange): void {
  const { authorization, host: authority, 'grpc-timeout': timeout } = exchange.headers
  const { localUrl, caller, measured, memory } = exchange
  const token = authorization?.replace(/^bearer +/i, '')
  // Here, a token needs no "Bearer".
  measured.activity = store.activityOf(token, caller, exchange.headers)
  const watches = new WatchQuota(WATCHES_MAX)
  const requiresLeader = exchange.headers['grpc-metadata-hasleader'] === 'true'
  const state = new CallState({
    host,
    store,
    memory,
    watches,
    token,
    caller,
    forwardedFor: exchange.headers['x-forwarded-for'],
    localUrl,
    authority,
    measured,
    requiresLeader,
  })
  const call = new GatewayCall(exchange, state)
  const method = BY_PATH.get(exchange.path)
  if (method?.isWrite !== true) measured.markAsRead()
  if (method === undefined) return call.end(new GrpcError(CODE.notFound, `Unknown path /v3/${exchange.path}.`))
  if ('handle' in method) call.serveOne(method, timeoutOf(timeout))
  else call.serveMany(method)
}

class GatewayCall implements StreamWriter<object> {
  readonly #exchange: GatewayExchange
  readonly #state: CallState
  #method: StreamMethod | undefined
  #handler: StreamHandler<object> | undefined
  #stopLeaderCheck: (() => void) | undefined
  /** Undefined until the first message is sent. */
  #queue: SendQueue | undefined
  #isOver = false

  constructor(exchange: GatewayExchange, state: CallState) {
    this.#exchange = exchange
    this.#state = state
  }

  serveOne(method: UnaryMethod, timeoutMs: number): void {
    const respond = async (): Promise<void> => {
      const request = fromJson(method.request, this.#exchange.body)
      if (method.ignoresHasLeader !== true) this.#state.checkLeader()
      const found = await method.handle(this.#state.context(timeoutMs), request)
      if (isLarge(method.response, found)) this.#exchange.respondInChunks(jsonPieces(method.response, found))
      else this.#exchange.respond(200, toJson(method.response, found))
    }
    respond().catch((error: unknown) => this.end(error))
  }

  /** Serves a streaming call. The body contains all of the client's messages. If one is invalid, none is executed. */
  serveMany(method: StreamMethod): void {
    this.#method = method
    try {
      const { body } = this.#exchange
      const requests = method.isSingle ? [fromJson(method.request, body)] : sequenceFromJson(method.request, body)
      this.#state.checkLeader()
      const handler = method.open(this)
      this.#handler = handler
      const { store, node } = this.context()
      if (this.#state.requiresLeader) this.#stopLeaderCheck = monitorLeader(store, () => this.end(ETCD.noLeader()))
      const { isFinite = false } = method
      this.#exchange.listen({
        isFinite,
        watcher: method.isWatch === true ? node.client() : undefined,
        onGone: () => this.#close(),
        onShutdown: () => this.end(ETCD.stopped()),
        onLoginExpired: () => {
          if (method.isOpenEnded === true && !isFinite) this.end(ETCD.loginExpired())
        },
      })
      for (const request of requests) if (!this.#isOver) handler.take(request)
      // As in etcd, any other stream stays open even if all of its watches are cancelled.
      if (isFinite && !this.#isOver) handler.ended()
    } catch (error) {
      this.end(error)
    }
  }

  context(): RpcContext {
    return this.#state.context()
  }

  send(message: Encodable<object>): boolean {
    if (this.#isOver || this.#method === undefined) return false
    if (this.#method.isSingle) {
      this.#exchange.respond(200, toJson(this.#method.response, message))
      this.#close()
      return true
    }
    const type = this.#method.response
    this.#queue ??= new SendQueue({
      memory: this.#exchange.memory,
      output: this.#exchange.begin(),
      type,
      encodeWhole: (whole) => Buffer.from(`{"result":${toJson(type, whole)}}\n`),
      encodePieces: (large) => enclosed('{"result":', jsonPieces(type, large), '}\n'),
      onDrained: () => this.#handler?.drained(),
      onError: (error) => this.#exchange.abort(error),
    })
    return this.#queue.send(message)
  }

  /** Ends the call. It must never throw, because it is the final error handler for the call's promises and timers. */
  end(error?: unknown): void {
    if (this.#isOver) return
    try {
      this.#finish(error)
    } catch (fault) {
      this.#exchange.abort(fault)
    }
  }

  #finish(error: unknown): void {
    this.#close()
    const queue = this.#queue
    if (error === undefined)
      return queue === undefined ? this.#exchange.end() : queue.finish(() => this.#exchange.end())
    const { code, message, limit } = asStatus(this.#state, error)
    const status = HTTP_STATUS[code] ?? 500
    if (queue === undefined)
      return this.#exchange.respond(status, JSON.stringify({ error: message, message, code, limit }))
    const line = `${JSON.stringify({ error: { grpc_code: code, http_code: status, message, limit } })}\n`
    queue.finish(() => this.#exchange.end(line))
  }

  #close(): void {
    this.#isOver = true
    this.#stopLeaderCheck?.()
    this.#handler?.closed()
  }
}
