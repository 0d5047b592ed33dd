// Runs an embedded node in a worker thread, so that a blocked main thread does not delay it.
import { pathToFileURL } from 'node:url'
import { MessageChannel, Worker, type MessagePort } from 'node:worker_threads'
import { ConfigError } from '../config/index.ts'
import type { Logger } from '../../node/ports.ts'
import { packageFile } from '../../package-root.ts'
import type { ListeningAddress } from '../running-node.ts'
import type { EmbeddedSetup } from './supervisor.ts'
import { RemoteServer } from './worker-requests.ts'

/** The worker's bundled entry point, relative to the package. */
const PROGRAM = 'dist/bundle/worker.js'

export interface WorkerSetup {
  readonly setup: EmbeddedSetup
  readonly requests: MessagePort
}

/** An error as plain data, for `postMessage`. */
export interface SerializedWorkerError {
  readonly message: string
  readonly code: string | undefined
  /** Set for a ConfigError. */
  readonly problems: readonly string[] | undefined
}

export type WorkerMessage =
  | { readonly kind: 'ready'; readonly address: ListeningAddress | undefined }
  | { readonly kind: 'refused' | 'failed' | 'close-failed'; readonly error: SerializedWorkerError }
  | {
      readonly kind: 'log'
      readonly level: keyof Logger
      readonly fields: Readonly<Record<string, unknown>>
      readonly message: string
    }

export class WorkerSupervisor {
  readonly name: string
  /** Undefined once the node has failed or its thread has exited. */
  server: RemoteServer | undefined
  httpAddress: ListeningAddress | undefined
  readonly #worker: Worker
  readonly #ended: Promise<void>
  readonly #failed = Promise.withResolvers<Error>()
  #isClosing = false
  #closeError: Error | undefined

  private constructor(setup: EmbeddedSetup) {
    const { port1, port2: requests } = new MessageChannel()
    this.name = setup.config.name
    // The application's Node.js flags must not affect the worker. An empty `execArgv` drops the command-line flags, but
    // NODE_OPTIONS still applies. If it contains --input-type, a file is rejected as the entry point, so the worker
    // evaluates a string that imports the file.
    this.#worker = new Worker(`import(${JSON.stringify(pathToFileURL(packageFile(PROGRAM)).href)})`, {
      eval: true,
      execArgv: [],
      workerData: { setup, requests } satisfies WorkerSetup,
      transferList: [requests],
    })
    // A listener would keep the process alive if the worker could not be created.
    this.server = new RemoteServer(port1)
    port1.once('close', () => (this.server = undefined))
    void this.#failed.promise.then(() => (this.server = undefined))
    this.#ended = new Promise((resolve) => this.#worker.once('exit', () => resolve()))
  }

  /** Rejects if the node cannot start. */
  static async start(setup: EmbeddedSetup, logger: Logger): Promise<WorkerSupervisor> {
    const supervisor = new WorkerSupervisor(setup)
    await new Promise<void>((resolve, reject) => {
      const onMessage = (message: WorkerMessage): void => {
        if (message.kind === 'log') return logger[message.level](message.fields, message.message)
        if (message.kind === 'ready') {
          supervisor.httpAddress = message.address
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

  get failed(): Promise<Error> {
    return this.#failed.promise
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
