// Three HTTP servers backed by one real in-memory node, with connections that tests can break. Tests compare the
// client's results with the node's state.
import type { AddressInfo } from 'node:net'
import pino from 'pino'
import type { ClientCommand } from '../../src/api/commands.ts'
import {
  Client,
  TransportError,
  type ClientClock,
  type ClientOptions,
  type Transport,
  type TransportRequest,
  type TransportResponse,
  type TransportStream,
} from '../../src/client/index.ts'
import { UndiciTransport } from '../../src/client/connection/undici-transport.ts'
import { buildApp, type HttpApp } from '../../src/server/http/app.ts'
import { Prng } from '../../src/lib/prng.ts'
import { startObservedNode, type ObservedNode } from '../support/observed-node.ts'

/**
 * What happens to a request: it succeeds, is lost before arriving, is executed but its response is lost, or is
 * definitely not sent.
 */
export type RequestOutcome = 'answered' | 'lost request' | 'lost answer' | 'not sent'

const KEY_WRITES: ReadonlySet<string> = new Set(['put', 'delete', 'delete-range', 'add', 'append', 'txn'])
const SESSION_REJECTIONS: ReadonlySet<string> = new Set(['session-gone', 'sequence-forgotten'])

export class ModelCluster {
  readonly node: ObservedNode
  readonly requests: TransportRequest[] = []
  fate: (request: TransportRequest) => RequestOutcome = () => 'answered'
  /** Number of bytes after which a stream breaks. */
  streamBytes: () => number = () => Infinity
  readonly #apps: HttpApp[] = []

  private constructor(node: ObservedNode) {
    this.node = node
  }

  static async start(): Promise<ModelCluster> {
    const cluster = new ModelCluster(await startObservedNode())
    for (let count = 0; count < 3; count++) {
      const versions = { release: '0.1.0', node: 'v20.0.0' }
      const log = pino({ level: 'silent' })
      const app = buildApp({
        node: cluster.node,
        nodeFor: () => cluster.node,
        log,
        versions,
        isLoopback: true,
        allowedHosts: [],
      })
      await app.server.listen({ port: 0, host: '127.0.0.1' })
      cluster.#apps.push(app)
    }
    return cluster
  }

  get endpoints(): string[] {
    return this.#apps.map(({ server }) => `http://127.0.0.1:${(server.server.address() as AddressInfo).port}`)
  }

  client(options: Partial<ClientOptions> = {}, ports: { seed?: string; clock?: ClientClock } = {}): Client {
    const { seed = 'model cluster', clock } = ports
    return new Client(
      { endpoints: this.endpoints, followAdvertised: false, ...options },
      { transport: new BreakingTransport(this), prng: new Prng(seed), ...(clock === undefined ? {} : { clock }) },
    )
  }

  /** Requests to the batch endpoint. */
  get batches(): number {
    return this.requests.filter(({ path }) => path.startsWith('/v1/batch')).length
  }

  /** The commands that the node has received, including retries. */
  get commands(): ClientCommand[] {
    return this.node.writes.map(({ command }) => command)
  }

  /** The writes to keys that the node has executed, excluding those that their session replayed or rejected. */
  get executed(): ClientCommand[] {
    return this.node.results
      .filter(({ command, result }) => KEY_WRITES.has(command.op) && result.kind !== 'replayed')
      .filter(({ result }) => result.kind !== 'refused' || !SESSION_REJECTIONS.has(result.reason))
      .map(({ command }) => command)
  }

  /** Closes the most recently opened session, which has the same effect as its expiry. */
  async expireSession(): Promise<void> {
    const { session } = this.commands.findLast((command) => command.op === 'session-open')!
    await this.node.apply({ op: 'session-close', session })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // A server closes only after its held requests have completed.
    this.node.release()
    for (const { server } of this.#apps) server.server.closeAllConnections()
    await Promise.all(this.#apps.map(({ server }) => server.close()))
    await this.node.close()
  }
}

class BreakingTransport implements Transport {
  readonly #cluster: ModelCluster
  readonly #real = new UndiciTransport()

  constructor(cluster: ModelCluster) {
    this.#cluster = cluster
  }

  async send(request: TransportRequest): Promise<TransportResponse> {
    this.#cluster.requests.push(request)
    const fate = this.#cluster.fate(request)
    if (fate === 'not sent') throw new TransportError('not-sent', 'nobody listens there')
    if (fate === 'lost request') throw new TransportError('broken', 'the connection broke')
    const response = await this.#real.send(request)
    if (fate === 'lost answer') throw new TransportError('broken', 'the connection broke')
    return response
  }

  async stream(request: TransportRequest): Promise<TransportStream> {
    this.#cluster.requests.push(request)
    const fate = this.#cluster.fate(request)
    if (fate !== 'answered') throw new TransportError('broken', 'the connection broke')
    const stream = await this.#real.stream(request)
    return { ...stream, body: cutAfter(stream.body, this.#cluster.streamBytes()) }
  }

  close(): Promise<void> {
    return this.#real.close()
  }
}

async function* cutAfter(body: AsyncIterable<Uint8Array>, bytes: number): AsyncGenerator<Uint8Array> {
  let left = bytes
  for await (const chunk of body) {
    if (chunk.length >= left) {
      yield chunk.subarray(0, left)
      throw new TransportError('broken', 'the connection broke')
    }
    left -= chunk.length
    yield chunk
  }
}
