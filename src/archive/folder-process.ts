// Runs the directory backend in a child process. A slow or hung network drive blocks I/O threads, and a process cannot
// exit while they are blocked. The node can kill the child instead.
import { fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { deferred } from '../lib/deferred.ts'
import type { Deferred } from '../lib/deferred.ts'
import { IS_SOURCE, packageFile } from '../package-folder.ts'
import type { Answer, Call } from './folder-program.ts'
import { ArchiveError } from './place.ts'
import type { ArchivePlace } from './place.ts'

/** The script of the child process, relative to the package. */
const PROGRAM = IS_SOURCE ? 'src/archive/folder-program.ts' : 'dist/bundle/backup-process.js'
const TIMEOUT_MS = 60_000
/** The child exits after this much idle time, because a node without the backup duty does not need it. */
const IDLE_MS = 60_000
/** Size of the first page of a listing, and the factor by which each further page grows. */
const PAGE = 32

interface Waiting {
  readonly answer: Deferred<unknown>
  readonly timer: NodeJS.Timeout
}

export interface ProcessOptions {
  /** The node's name. */
  readonly writer: string
  /** Kills the child and fails its pending operations. */
  readonly signal: AbortSignal
  readonly timeoutMs?: number
}

export class FolderProcess implements ArchivePlace {
  readonly name: string
  readonly #program = packageFile(PROGRAM)
  readonly #options: ProcessOptions
  readonly #waiting = new Map<number, Waiting>()
  #child: ChildProcess | undefined
  #idle: NodeJS.Timeout | undefined
  #calls = 0

  constructor(path: string, options: ProcessOptions) {
    this.name = path
    this.#options = options
    options.signal.addEventListener('abort', () => this.#end('the node ends'), { once: true })
  }

  async put(name: string, content: Uint8Array): Promise<void> {
    await this.#ask('put', name, content)
  }

  async get(name: string): Promise<Buffer> {
    return Buffer.from((await this.#ask('get', name)) as Uint8Array)
  }

  async *list(prefix: string, after = ''): AsyncGenerator<string, void> {
    let last = after
    for (let count = PAGE; ; count *= PAGE) {
      const names = (await this.#ask('names', prefix, last, count)) as string[]
      yield* names
      if (names.length < count) return
      last = names.at(-1)!
    }
  }

  async folders(): Promise<string[]> {
    return (await this.#ask('folders')) as string[]
  }

  async remove(name: string): Promise<boolean> {
    return (await this.#ask('remove', name)) as boolean
  }

  #ask(operation: Call['operation'], ...args: readonly unknown[]): Promise<unknown> {
    const { signal, timeoutMs = TIMEOUT_MS } = this.#options
    if (signal.aborted) return Promise.reject(this.#failure('the node ends'))
    clearTimeout(this.#idle)
    const number = ++this.#calls
    const answer = deferred<unknown>()
    const timer = setTimeout(() => this.#end(`nothing for ${timeoutMs / 1_000} s. Is its drive there?`), timeoutMs)
    this.#waiting.set(number, { answer, timer })
    const child = (this.#child ??= this.#start())
    child.send({ number, operation, args } satisfies Call, (error) => {
      if (error !== null && child === this.#child) this.#end(error.message)
    })
    return answer.promise
  }

  #start(): ChildProcess {
    const child = fork(this.#program, [this.name, this.#options.writer], {
      // Flags of an application that embeds the node, such as --input-type, can prevent the child from starting.
      execArgv: IS_SOURCE ? process.execArgv : [],
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    })
    const endOf = (reason: string) => (): void => {
      if (child === this.#child) this.#end(reason)
    }
    child.on('message', (answer: Answer) => this.#settle(answer))
    child.on('error', (error) => endOf(error.message)())
    child.on('exit', endOf('the process that uses it has ended'))
    // The child must not keep the node's process alive.
    child.unref()
    child.channel?.unref()
    return child
  }

  #settle({ number, value, failure }: Answer): void {
    const waiting = this.#waiting.get(number)
    if (waiting === undefined) return
    this.#waiting.delete(number)
    clearTimeout(waiting.timer)
    if (failure === undefined) waiting.answer.resolve(value)
    else waiting.answer.reject(new ArchiveError(failure.code, failure.message))
    if (this.#waiting.size === 0) this.#idle = setTimeout(() => this.#end('it is idle'), IDLE_MS).unref()
  }

  /** Kills the child and rejects all pending operations. The next call starts a new child. */
  #end(reason: string): void {
    const child = this.#child
    this.#child = undefined
    clearTimeout(this.#idle)
    child?.kill('SIGKILL')
    for (const { answer, timer } of this.#waiting.values()) {
      clearTimeout(timer)
      answer.reject(this.#failure(reason))
    }
    this.#waiting.clear()
  }

  #failure(reason: string): ArchiveError {
    return new ArchiveError('PLACE_FAILED', `the folder for backups ${this.name} does not answer: ${reason}`)
  }
}
