// Carries requests from clients in the application's thread to the `MemoryServer` of a worker thread. It uses a message
// channel, because other local processes could connect to a port.
import type { MessagePort } from 'node:worker_threads'
import type { MemoryHttpServer } from './memory-http.ts'
import type { MemoryRequest, MemoryServer, ResponseSink, ServedRequest } from './memory-server.ts'

type ClientMessage = readonly [id: number, kind: 'request', MemoryRequest] | readonly [id: number, 'resume' | 'hang-up']

type ServerMessage =
  | readonly [id: number, kind: 'head', status: number, headers: Readonly<Record<string, string>>]
  | readonly [id: number, kind: 'chunk', bytes: Uint8Array, isPaused: boolean]
  | readonly [id: number, 'end' | 'break']

/** The worker pauses a response after this many bytes, until the client has taken them. */
const WINDOW_BYTES = 512 * 1024

/** Returns a function that sends a message. Those of one turn travel together, and wake the other thread once. */
function senderOf(port: MessagePort): (message: ClientMessage | ServerMessage) => void {
  const queue: unknown[] = []
  return (message) => {
    if (queue.push(message) === 1) process.nextTick(() => port.postMessage(queue.splice(0)))
  }
}

/** A message would otherwise contain the whole buffer of which the bytes are a part. */
const detached = (bytes: Uint8Array): Uint8Array => new Uint8Array(bytes)

/** Runs in the application's thread. */
export class RemoteServer implements MemoryHttpServer {
  readonly #sinks = new Map<number, ResponseSink>()
  readonly #send: (message: ClientMessage) => void
  #lastId = 0

  constructor(port: MessagePort) {
    this.#send = senderOf(port)
    port.on('message', (messages: ServerMessage[]) => messages.forEach((message) => this.#receive(message)))
    port.once('close', () => this.#sinks.forEach((_, id) => this.#receive([id, 'break'])))
  }

  serve({ method, path, headers, body }: MemoryRequest, sink: ResponseSink): ServedRequest {
    const id = ++this.#lastId
    this.#sinks.set(id, sink)
    this.#send([id, 'request', { method, path, headers, body: body && detached(body) }])
    const hangUp = (): void => {
      if (this.#sinks.delete(id)) this.#send([id, 'hang-up'])
    }
    return { resume: () => this.#send([id, 'resume']), hangUp }
  }

  #receive(message: ServerMessage): void {
    const [id, kind] = message
    const sink = this.#sinks.get(id)
    if (sink === undefined) return
    if (kind === 'head') return sink.onHead(message[2], message[3])
    if (kind === 'chunk') {
      if (sink.onChunk(Buffer.from(message[2].buffer)) && message[3]) this.#send([id, 'resume'])
      return
    }
    this.#sinks.delete(id)
    if (kind === 'end') sink.onEnd()
    else sink.onBreak()
  }
}

/** Runs in the worker thread. `server` returns undefined while the node restarts. */
export function serveRequests(port: MessagePort, server: () => MemoryServer | undefined): void {
  const open = new Map<number, ServedRequest>()
  const send = senderOf(port)
  port.on('message', (messages: ClientMessage[]) => messages.forEach(receive))
  const receive = (message: ClientMessage): void => {
    const [id, kind] = message
    if (kind === 'request') return serve(id, message[2])
    if (kind === 'resume') return open.get(id)?.resume()
    open.get(id)?.hangUp()
    open.delete(id)
  }
  const serve = (id: number, request: MemoryRequest): void => {
    let sentBytes = 0
    let isFinished = false
    const finish = (kind: 'end' | 'break'): void => {
      isFinished = true
      open.delete(id)
      send([id, kind])
    }
    const served = server()?.serve(request, {
      onHead: (status, headers) => send([id, 'head', status, headers]),
      onChunk(bytes) {
        const isPaused = (sentBytes += bytes.length) >= WINDOW_BYTES
        if (isPaused) sentBytes = 0
        send([id, 'chunk', detached(bytes), isPaused])
        return !isPaused
      },
      onEnd: () => finish('end'),
      onBreak: () => finish('break'),
    })
    if (served === undefined) finish('break')
    else if (!isFinished) open.set(id, served)
  }
}
