// Runs an embedded node in a worker thread, so that a blocked main thread does not delay it. Clients connect through a
// loopback port.
import { pathToFileURL } from 'node:url'
import { Worker } from 'node:worker_threads'
import { formatAddress, isWildcard } from '../config/addresses.ts'
import { ConfigError } from '../config/index.ts'
import { present } from '../../lib/assert.ts'
import { deferred } from '../../lib/deferred.ts'
import type { Logger } from '../../node/ports.ts'
import { packageFile } from '../../package-root.ts'
import type { ListeningAddress } from '../running-node.ts'
import type { EmbedOptions } from './embed-options.ts'

/** The worker's bundled entry point, relative to the package. */
const PROGRAM = 'dist/bundle/worker.js'
const ANY_PORT = '127.0.0.1:0'

/** An error as plain data, for `postMessage`. */
export interface SerializedWorkerError {
  readonly message: string
  readonly code: string | undefined
  /** Set for a ConfigError. */
  readonly problems: readonly string[] | undefined
}

export type WorkerMessage =
  | { readonly kind: 'ready'; readonly address: ListeningAddress }
  | { readonly kind: 'refused' | 'failed' | 'close-failed'; readonly error: SerializedWorkerError }
  | {
      readonly kind: 'log'
      readonly level: keyof Logger
      readonly fields: Readonly<Record<string, unknown>>
      readonly message: string
    }

export class WorkerSupervisor {
  readonly #worker: Worker
  readonly #ended: Promise<void>
  readonly #failed = deferred<Error>()
  readonly #isListening: boolean
  #address: ListeningAddress | undefined
  #isClosing = false
  #closeError: Error | undefined

  private constructor(options: EmbedOptions) {
    const { logger: _logger, reuse: _reuse, thread: _thread, ...rest } = options
    this.#isListening = typeof options.listen === 'string' || options.settings?.['listen'] !== undefined
    // The application's Node.js flags must not affect the worker. An empty `execArgv` drops the command-line flags, but
    // NODE_OPTIONS still applies. If it contains --input-type, a file is rejected as the entry point, so the worker
    // evaluates a string that imports the file.
    this.#worker = new Worker(`import(${JSON.stringify(pathToFileURL(packageFile(PROGRAM)).href)})`, {
      eval: true,
      execArgv: [],
      workerData: { ...rest, listen: options.listen || ANY_PORT },
    })
    this.#ended = new Promise((resolve) => this.#worker.once('exit', () => resolve()))
  }

  /** Rejects if the node cannot start. */
  static async start(options: EmbedOptions, logger: Logger): Promise<WorkerSupervisor> {
    const supervisor = new WorkerSupervisor(options)
    await new Promise<void>((resolve, reject) => {
      const onMessage = (message: WorkerMessage): void => {
        if (message.kind === 'log') return logger[message.level](message.fields, message.message)
        if (message.kind === 'ready') {
          supervisor.#address = message.address
          resolve()
        } else {
          const error = deserializeError(message.error)
          if (message.kind === 'failed') supervisor.#failed.resolve(error)
          else if (message.kind === 'close-failed') supervisor.#closeError = error
          else reject(error)
        }
      }
      supervisor.#worker.on('message', onMessage)
      const onEnd = (error: Error): void => {
        reject(error)
        if (!supervisor.#isClosing) supervisor.#failed.resolve(error)
      }
      supervisor.#worker.on('error', onEnd)
      void supervisor.#ended.then(() => onEnd(new Error('the worker thread of the node exited')))
    })
    return supervisor
  }

  get httpAddress(): ListeningAddress | undefined {
    return this.#isListening ? this.#address : undefined
  }

  get failed(): Promise<Error> {
    return this.#failed.promise
  }

  connect(): { readonly endpoint: string } {
    const { host, port } = present(this.#address, 'the address of a node that has started')
    // A socket on `::` also accepts IPv4, whereas ::1 does not exist if IPv6 is disabled.
    return { endpoint: `http://${formatAddress({ host: isWildcard(host) ? '127.0.0.1' : host, port })}` }
  }

  async close(): Promise<void> {
    this.#isClosing = true
    // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a thread has no origin
    this.#worker.postMessage('close')
    await this.#ended
    if (this.#closeError !== undefined) throw this.#closeError
  }
}

const deserializeError = ({ message, code, problems }: SerializedWorkerError): Error =>
  problems === undefined
    ? Object.assign(new Error(message), code === undefined ? {} : { code })
    : new ConfigError(problems)
