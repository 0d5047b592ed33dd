// Runs an embedded node in the current thread. Restarts it whenever `quorate serve` would, and connects clients to it
// without sockets.
import { systemClock } from '../../system-clock.ts'
import { withAbsolutePaths } from '../config/absolute-paths.ts'
import type { NodeConfig } from '../config/index.ts'
import { deferred, type Deferred } from '../../lib/deferred.ts'
import { codeOf, shouldRestart } from '../restart-policy.ts'
import { startWith, type ListeningAddress, type OpenPorts, type StartedNode } from '../start-node.ts'
import { MemoryServer } from './memory-server.ts'
import { MemoryHttp } from './memory-http.ts'

type Log = Parameters<typeof startWith>[1]

export class InProcessSupervisor {
  #config: NodeConfig
  readonly #log: Log
  readonly #ports: OpenPorts
  readonly #failed: Deferred<Error> = deferred()
  #started: StartedNode | undefined
  #server: MemoryServer | undefined
  #restarting: Promise<void> | undefined
  #closing: Promise<void> | undefined

  constructor(config: NodeConfig, log: Log, ports: OpenPorts) {
    this.#config = withAbsolutePaths(config)
    this.#log = log
    this.#ports = ports
  }

  async start(): Promise<void> {
    const started = await startWith(this.#config, this.#log, this.#ports)
    // A restart must keep a port that the system has chosen, because clients know it.
    const { listen } = this.#config
    this.#config = { ...this.#config, listen: { ...listen, port: started.httpAddress?.port ?? listen.port } }
    this.#started = started
    this.#server = new MemoryServer({ ...started.services, node: started.node, logger: this.#log })
    void started.failed.then((error) => this.#onStopped(started, error))
  }

  get httpAddress(): ListeningAddress | undefined {
    return this.#started?.httpAddress
  }

  /** Resolves with the cause when the node has stopped permanently. */
  get failed(): Promise<Error> {
    return this.#failed.promise
  }

  /** Returns an in-memory connection for a new client. */
  connect(): { readonly endpoint: string; readonly transport: MemoryHttp } {
    const transport = new MemoryHttp({ serverAt: () => this.#server, deliver: (_, arrive) => systemClock.soon(arrive) })
    return { endpoint: `http://${this.#config.name}.in-this-process`, transport }
  }

  close(): Promise<void> {
    return (this.#closing ??= this.#close())
  }

  async #close(): Promise<void> {
    await this.#restarting
    this.#server?.drain()
    try {
      await this.#started?.close()
    } finally {
      this.#server?.kill()
      this.#server = undefined
    }
  }

  #onStopped(started: StartedNode, error: Error): void {
    this.#server?.kill()
    this.#server = undefined
    if (this.#closing !== undefined) return
    if (!shouldRestart(error, this.#config)) return this.#fail(error)
    this.#log.warn({ reason: error.message }, 'restarting the node')
    this.#restarting = started
      .close()
      .then(() => this.start())
      .catch((second: Error) => this.#fail(second))
  }

  #fail(error: Error): void {
    this.#log.error({ code: codeOf(error) }, `${this.#config.name} had to stop: ${error.message}`)
    this.#failed.resolve(error)
  }
}
