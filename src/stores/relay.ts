// Controls the relay's worker thread, which is started when the first store needs it.
import { pathToFileURL } from 'node:url'
import { Worker } from 'node:worker_threads'
import type { Logger } from '../node/ports.ts'
import { packageFile } from '../package-root.ts'
import type { NodeConfig } from '../server/config/index.ts'
import { fileShares, RELAY_SHARE } from '../server/open-files.ts'
import { openFilesLimit } from '../platform/descriptors.ts'
import { PendingCalls, type CallResponse } from './calls.ts'
import type { RelayRequest, RouteChange } from './relay-worker.ts'

const PROGRAM = 'dist/bundle/relay.js'

export class Relay {
  readonly #logger: Logger
  readonly #requiresTls: boolean
  /** The route of each relayed store, as JSON. */
  readonly #routes = new Map<string, string>()
  readonly #changing = new Set<string>()
  #calls: PendingCalls<RelayRequest> | undefined

  constructor(logger: Logger, tls?: NodeConfig['tls']) {
    this.#logger = logger
    this.#requiresTls = tls?.mode === 'require'
  }

  has(id: string): boolean {
    return this.#routes.has(id)
  }

  /** Also true while the store's port is being opened. */
  holdsPort(id: string): boolean {
    return this.has(id) || this.#changing.has(id)
  }

  /** Opens, updates or closes a store's port. Calls for one store must not overlap. */
  async set(id: string, route: RouteChange['route']): Promise<void> {
    const text = route && JSON.stringify(route)
    if (this.#routes.get(id) === text) return
    this.#calls ??= this.#start()
    this.#changing.add(id)
    await this.#calls.call({ id, route }).finally(() => this.#changing.delete(id))
    if (text === undefined) this.#routes.delete(id)
    else this.#routes.set(id, text)
  }

  /** Closes all ports, and gives the requests in progress a short time to complete before the process exits. */
  async drain(): Promise<void> {
    await this.#calls?.call('drain')
  }

  #start(): PendingCalls<RelayRequest> {
    const connectionsMax = (fileShares(openFilesLimit()).clients * RELAY_SHARE) / 2
    const workerData = { connectionsMax, requiresTls: this.#requiresTls }
    const worker = new Worker(pathToFileURL(packageFile(PROGRAM)), { execArgv: [], workerData })
    const calls = new PendingCalls<RelayRequest>((message) => worker.postMessage(message, []))
    worker.on('message', (response: CallResponse) => calls.onResponse(response))
    worker.once('error', (error: Error) => {
      this.#logger.error({ err: error }, 'the relay failed: restarting it')
      calls.close(error)
      // Each store sets its route again at its next step.
      this.#calls = undefined
      this.#routes.clear()
    })
    return calls
  }
}
