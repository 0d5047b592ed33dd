// Runs the nodes of `quorate dev` as child processes, restarts them, and stops them together. Each child has its own
// process group, so that Ctrl-C reaches it only through the supervisor, and an IPC channel, through which it detects
// that the supervisor has exited.
import type { ChildProcess } from 'node:child_process'
import type { Writable } from 'node:stream'
import { requestShutdown, spawnWithoutTerminal } from '../../platform/node-processes.ts'
import { prefixLines } from './dev-output.ts'
import type { DevNode } from './dev-plan.ts'
import { EXIT_PERMANENT_FAILURE, EXIT_USAGE } from '../serve/serve-lifecycle.ts'

export interface SupervisorOptions {
  /** The executable and its leading arguments. The node's arguments are appended. */
  readonly command: readonly [string, ...string[]]
  readonly env: NodeJS.ProcessEnv
  readonly restart: boolean
  readonly output: Writable
  /** The colored prefix of a node's output, such as `n1|`. */
  prefix(name: string): string
  beforeStart?(name: string): void
  /** Called when a node has exited with an error code, unless it was asked to stop. */
  onFailure?(name: string): void
}

export const RESTART_DELAY_MS = 2_000
/** Must exceed the node's CLOSE_DEADLINE_MS. */
const KILL_AFTER_MS = 12_000

export class DevSupervisor {
  readonly #options: SupervisorOptions
  readonly #running = new Map<string, ChildProcess>()
  readonly #restarts = new Map<string, NodeJS.Timeout>()
  #isStopping = false
  #onEnd!: (exitCode: number) => void
  /** Resolves with an exit code once no node is running or waiting to restart. */
  readonly ended: Promise<number>

  constructor(options: SupervisorOptions) {
    this.#options = options
    this.ended = new Promise((resolve) => {
      this.#onEnd = resolve
    })
    // With two pipes per node, the listeners exceed the number at which Node.js prints a warning.
    options.output.setMaxListeners(0)
  }

  start(nodes: readonly DevNode[]): void {
    if (!this.#isStopping) for (const node of nodes) this.#spawn(node)
  }

  /** Whether the node is running or waiting to restart. */
  isActive(name: string): boolean {
    return this.#running.has(name) || this.#restarts.has(name)
  }

  /** Asks each node to shut down, and kills it after KILL_AFTER_MS. */
  stop(): void {
    if (this.#isStopping) return
    this.#isStopping = true
    for (const timer of this.#restarts.values()) clearTimeout(timer)
    this.#restarts.clear()
    for (const child of this.#running.values()) requestShutdown(child)
    setTimeout(() => this.kill(), KILL_AFTER_MS).unref()
    this.#endIfDone()
  }

  kill(): void {
    for (const child of this.#running.values()) child.kill('SIGKILL')
  }

  #spawn(node: DevNode): void {
    const { command, env, output } = this.#options
    const [program, ...before] = command
    this.#options.beforeStart?.(node.name)
    const child = spawnWithoutTerminal(program, [...before, ...node.args], env)
    this.#running.set(node.name, child)
    const prefix = this.#options.prefix(node.name)
    child.stdout?.pipe(prefixLines(prefix)).pipe(output, { end: false })
    child.stderr?.pipe(prefixLines(prefix)).pipe(output, { end: false })
    let hasEnded = false
    const end = (how: string, code?: number | null): void => {
      if (hasEnded) return
      hasEnded = true
      this.#ended(node, how, code !== EXIT_PERMANENT_FAILURE && code !== EXIT_USAGE)
      if ((code ?? 0) !== 0 && !this.#isStopping) this.#options.onFailure?.(node.name)
    }
    child.once('error', (error) => end(`could not be started: ${error.message}`))
    child.once('exit', (code, signal) =>
      end(signal === null ? `exited with code ${code}` : `was terminated by ${signal}`, code),
    )
    if (child.pid !== undefined) this.#log(prefix, `pid ${child.pid}`)
  }

  #ended(node: DevNode, how: string, isRestartable: boolean): void {
    const pid = this.#running.get(node.name)?.pid
    this.#running.delete(node.name)
    const prefix = this.#options.prefix(node.name)
    const which = pid === undefined ? 'the node' : `pid ${pid}`
    if (this.#isStopping || !this.#options.restart || !isRestartable) {
      this.#log(prefix, `${which} ${how}`)
      this.#endIfDone()
      return
    }
    this.#log(prefix, `${which} ${how}; restarting it in ${RESTART_DELAY_MS / 1_000} s`)
    const timer = setTimeout(() => {
      this.#restarts.delete(node.name)
      this.#spawn(node)
    }, RESTART_DELAY_MS)
    this.#restarts.set(node.name, timer)
  }

  #endIfDone(): void {
    if (this.#running.size === 0 && this.#restarts.size === 0) this.#onEnd(this.#isStopping ? 0 : 1)
  }

  #log(prefix: string, text: string): void {
    this.#options.output.write(`${prefix} ${text}\n`)
  }
}
