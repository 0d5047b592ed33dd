// Runs an embedded node in the current thread. Restarts it whenever `quorate serve` would.
import type { Logger } from '../../node/ports.ts'
import { WarningLog } from '../observability/warning-log.ts'
import type { LoadedConfig, NodeConfig } from '../config/index.ts'
import { codeOf, shouldRestart } from '../restart-policy.ts'
import { startWith, type ListeningAddress, type OpenPorts, type StartedNode } from '../start-node.ts'
import { MemoryServer } from './memory-server.ts'

export interface EmbeddedSetup extends LoadedConfig {
  readonly ports: OpenPorts
}

export class InProcessSupervisor {
  #config: NodeConfig
  readonly #log: Logger
  readonly #ports: OpenPorts
  readonly #failed: PromiseWithResolvers<Error> = Promise.withResolvers()
  #started: StartedNode | undefined
  #server: MemoryServer | undefined
  #restarting: Promise<void> | undefined
  #closing: Promise<void> | undefined

  private constructor(config: NodeConfig, log: Logger, ports: OpenPorts) {
    this.#config = config
    this.#log = log
    this.#ports = ports
  }

  /** The paths in the configuration must be absolute. Rejects if the node cannot start. */
  static async start({ config, warnings, ports }: EmbeddedSetup, given: Logger): Promise<InProcessSupervisor> {
    const { logger } = WarningLog.of(given)
    for (const warning of warnings) logger.warn({}, warning)
    const supervisor = new InProcessSupervisor(config, logger, ports)
    await supervisor.#start()
    return supervisor
  }

  async #start(): Promise<void> {
    const started = await startWith(this.#config, this.#log, this.#ports)
    // A restart must keep a port that the system has chosen, because clients know it.
    const { listen } = this.#config
    this.#config = { ...this.#config, listen: { ...listen, port: started.httpAddress?.port ?? listen.port } }
    this.#started = started
    this.#server = new MemoryServer({ ...started.services, node: started.node, logger: this.#log })
    void started.failed.then((error) => this.#onStopped(started, error))
  }

  get name(): string {
    return this.#config.name
  }

  get httpAddress(): ListeningAddress | undefined {
    return this.#started?.httpAddress
  }

  /** Resolves with the cause when the node has stopped permanently. */
  get failed(): Promise<Error> {
    return this.#failed.promise
  }

  /** Undefined while the node restarts, and after it has stopped. */
  get server(): MemoryServer | undefined {
    return this.#server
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
      .then(() => this.#start())
      .catch((second: Error) => this.#fail(second))
  }

  #fail(error: Error): void {
    this.#log.error({ code: codeOf(error) }, `${this.#config.name} had to stop: ${error.message}`)
    this.#failed.resolve(error)
  }
}
