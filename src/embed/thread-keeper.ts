// Runs an embedded node in a worker thread, so that a blocked main thread does not delay it. Clients connect through a
// loopback port.
import { pathToFileURL } from 'node:url'
import { Worker } from 'node:worker_threads'
import { formatAddress, isWildcard } from '../config/addresses.ts'
import { ConfigError } from '../config/index.ts'
import { present } from '../lib/assert.ts'
import { deferred } from '../lib/deferred.ts'
import type { Logger } from '../node/ports.ts'
import { packageFile } from '../package-folder.ts'
import type { ListeningAddress } from '../running-node.ts'
import type { EmbedOptions } from './embed-options.ts'

/** The worker's bundled entry point, relative to the package. */
const PROGRAM = 'dist/bundle/worker.js'
const ANY_PORT = '127.0.0.1:0'

/** An error as plain data, for `postMessage`. */
export interface ToldError {
  readonly message: string
  readonly code: string | undefined
  /** Set for a ConfigError. */
  readonly problems: readonly string[] | undefined
}

export type News =
  | { readonly kind: 'ready'; readonly address: ListeningAddress }
  | { readonly kind: 'refused' | 'failed'; readonly error: ToldError }
  | {
      readonly kind: 'log'
      readonly level: keyof Logger
      readonly fields: Readonly<Record<string, unknown>>
      readonly message: string
    }

export class ThreadKeeper {
  readonly #worker: Worker
  readonly #ended: Promise<void>
  readonly #failed = deferred<Error>()
  readonly #isListening: boolean
  #address: ListeningAddress | undefined
  #isClosing = false

  private constructor(options: EmbedOptions) {
    const { logger: _logger, reuse: _reuse, thread: _thread, ...rest } = options
    this.#isListening = typeof options.listen === 'string' || options.settings?.['listen'] !== undefined
    // The application's flags must not affect the worker. `execArgv` drops those of the command line. Of those in
    // NODE_OPTIONS, --input-type would reject a file as the entry point, so the file is imported from a string.
    this.#worker = new Worker(`import(${JSON.stringify(pathToFileURL(packageFile(PROGRAM)).href)})`, {
      eval: true,
      execArgv: [],
      workerData: { ...rest, listen: options.listen || ANY_PORT },
    })
    this.#ended = new Promise((resolve) => this.#worker.once('exit', () => resolve()))
  }

  /** Rejects if the node cannot start. */
  static async start(options: EmbedOptions, logger: Logger): Promise<ThreadKeeper> {
    const keeper = new ThreadKeeper(options)
    await new Promise<void>((resolve, reject) => {
      const onNews = (news: News): void => {
        if (news.kind === 'log') return logger[news.level](news.fields, news.message)
        if (news.kind === 'ready') {
          keeper.#address = news.address
          resolve()
        } else {
          const error = errorOf(news.error)
          if (news.kind === 'failed') keeper.#failed.resolve(error)
          else reject(error)
        }
      }
      keeper.#worker.on('message', onNews)
      const onEnd = (error: Error): void => {
        reject(error)
        if (!keeper.#isClosing) keeper.#failed.resolve(error)
      }
      keeper.#worker.on('error', onEnd)
      void keeper.#ended.then(() => onEnd(new Error('the thread of the node has ended')))
    })
    return keeper
  }

  get httpAddress(): ListeningAddress | undefined {
    return this.#isListening ? this.#address : undefined
  }

  get failed(): Promise<Error> {
    return this.#failed.promise
  }

  way(): { readonly endpoint: string } {
    const { host, port } = present(this.#address, 'the address of a node that has started')
    const loopback = host.includes(':') ? '::1' : '127.0.0.1'
    return { endpoint: `http://${formatAddress({ host: isWildcard(host) ? loopback : host, port })}` }
  }

  async close(): Promise<void> {
    this.#isClosing = true
    // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a thread has no origin
    this.#worker.postMessage('close')
    await this.#ended
  }
}

const errorOf = ({ message, code, problems }: ToldError): Error =>
  problems === undefined
    ? Object.assign(new Error(message), code === undefined ? {} : { code })
    : new ConfigError(problems)
