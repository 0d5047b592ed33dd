// A load generator that keeps running between measurements. It reads commands from its standard input and writes one
// response for each, both as lines of JSON. commands.ts is the generator's side.
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process'
import { execPath } from 'node:process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { killAtExit } from '../cleanup.ts'

/** Number of characters to keep from the end of the standard error. */
const STDERR_KEPT = 2_000

/** `Commands` is an object type with a method for each command. A method takes one argument at most. */
export class GeneratorProcess<Commands extends Record<keyof Commands, (argument: never) => unknown>> {
  readonly #child: ChildProcessWithoutNullStreams
  readonly #responses: AsyncIterator<string>
  readonly #exited: Promise<void>
  #stderr = ''

  constructor(command: string, args: readonly string[]) {
    const child = spawn(command, args)
    const keep = (text: unknown): void => void (this.#stderr = (this.#stderr + String(text)).slice(-STDERR_KEPT))
    child.stderr.on('data', keep)
    child.stdin.on('error', keep)
    child.on('error', keep)
    const forget = killAtExit(child)
    this.#child = child
    this.#responses = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
    this.#exited = new Promise<void>((resolve) => child.once('close', () => resolve())).then(forget)
  }

  get pid(): number {
    return this.#child.pid ?? 0
  }

  /**
   * Runs a command. Call it again only after it has settled. If the command fails or takes longer than `timeoutMs`, the
   * process exits and the call rejects.
   */
  async call<Name extends keyof Commands & string>(
    name: Name,
    argument: Parameters<Commands[Name]>[0],
    timeoutMs: number,
  ): Promise<Awaited<ReturnType<Commands[Name]>>> {
    const timer = setTimeout(() => {
      this.#stderr += `no response within ${timeoutMs} ms`
      this.#child.kill('SIGKILL')
    }, timeoutMs)
    this.#child.stdin.write(`${JSON.stringify({ name, argument })}\n`)
    const response = await this.#responses.next().finally(() => clearTimeout(timer))
    if (response.done !== true) return JSON.parse(response.value) as Awaited<ReturnType<Commands[Name]>>
    await this.#exited
    throw new Error(`the load generator failed in "${name}": ${this.#stderr.trim()}`)
  }

  async stop(): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.#exited
  }
}

/** Returns the command and the arguments that run a TypeScript file. */
export const typeScriptProgram = (file: URL): [string, string[]] => [execPath, ['--import', 'tsx', fileURLToPath(file)]]
