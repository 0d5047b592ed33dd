// The network between an application and the nodes, where only some routes fail and a proxy may remove headers.
import { memoryPorts } from '../../../src/client/connection/memory-endpoints.ts'
import {
  Cancellation,
  TransportError,
  type Transport,
  type TransportRequest,
} from '../../../src/client/connection/transport.ts'
import { Client, type ClientOptions } from '../../../src/client/index.ts'
import type { World } from './world.ts'

/** The first connect timeout of the real transport. */
const CONNECT_MS = 2_000

export class Routes {
  /** The nodes whose packets are dropped without notice, also on open connections. */
  readonly dropped = new Set<string>()
  readonly #world: World
  readonly #removedHeaders: readonly string[]

  constructor(world: World, removedHeaders: readonly string[]) {
    this.#world = world
    this.#removedHeaders = removedHeaders
  }

  /** Creates a client that has the addresses of all nodes. `onRequest` is called with the node of each request. */
  client(name: string, options: Partial<ClientOptions> = {}, onRequest?: (node: string, path: string) => void): Client {
    const world = this.#world
    const { endpoints } = world.cluster
    const ports = memoryPorts(endpoints, {})!
    const exchange = async <T extends { headers: object }>(
      request: TransportRequest,
      send: (passed: TransportRequest, pass: () => Promise<void>) => Promise<T>,
    ): Promise<T> => {
      const node = /n\d/.exec(request.endpoint)![0]
      world.note('http', name, node, request.method, request.path)
      onRequest?.(node, request.path)
      const [cancelled, cancellation] = [new AbortController(), new Cancellation()]
      request.cancellation.onCancel = () => {
        cancelled.abort()
        cancellation.cancel()
      }
      if (this.dropped.has(node)) {
        request.progress?.connectStarted()
        await world.sleep(CONNECT_MS, cancelled.signal)
        throw new TransportError('not-sent', `${node} cannot be reached`)
      }
      const pass = async (): Promise<void> => {
        if (!this.dropped.has(node)) return
        await world.sleep(Infinity, cancelled.signal)
        throw new TransportError('broken', 'the request was cancelled')
      }
      const response = await send({ ...request, cancellation }, pass)
      await pass()
      const kept = Object.entries(response.headers).filter(([header]) => !this.#removedHeaders.includes(header))
      return { ...response, headers: Object.fromEntries(kept) }
    }
    const transport: Transport = {
      send: (request) => exchange(request, (passed) => ports.transport.send(passed)),
      stream: (request) =>
        exchange(request, async (passed, pass) => {
          const stream = await ports.transport.stream!(passed)
          return { ...stream, body: chunksOf(stream.body, pass) }
        }),
      close: () => ports.transport.close(),
    }
    // Renewals are then sent as on a real clock.
    const clock = { ...ports.clock, skipsIdleTime: false }
    return new Client({ endpoints, ...options }, { ...ports, clock, transport })
  }
}

/** Awaits `pass` before each chunk. */
async function* chunksOf(body: AsyncIterable<Uint8Array>, pass: () => Promise<void>): AsyncGenerator<Uint8Array> {
  for await (const chunk of body) {
    await pass()
    yield chunk
  }
}
