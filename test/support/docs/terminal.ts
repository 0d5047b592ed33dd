// The terminals of a manual page: one shell that keeps variables and aliases, and one more for each long-running
// command.
import { spawn, type ChildProcess } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Readable, Writable } from 'node:stream'
import { until } from '../real-cluster.ts'
import type { Block } from './page.ts'

const SETUP = { bash: 'shopt -s expand_aliases; set -E', zsh: 'setopt aliases' }
export type ShellName = keyof typeof SETUP

/**
 * Reads script names from file descriptor 3 and runs each in the same shell. Writes the line of each failed command to
 * descriptor 4, and `done` after each script.
 */
const SHELL = `
exec 2>&1
set -o pipefail
trap 'echo "$LINENO" >&4' ERR
while read -r -u 3 script; do source "$script" </dev/null; echo done >&4; done`

const STOP_MS = 20_000

/** Several pages write their scripts to the same directory. */
let scripts = 0

/** The combined output of all terminals of a page. */
export class Terminals {
  readonly #shellName: ShellName
  readonly #folder: string
  readonly #env: NodeJS.ProcessEnv
  readonly #running: { readonly child: ChildProcess; readonly exited: Promise<unknown> }[] = []
  readonly #shell: ChildProcess
  #reports = ''
  printed = ''

  constructor(shell: ShellName, folder: string, env: NodeJS.ProcessEnv) {
    this.#shellName = shell
    this.#folder = folder
    this.#env = env
    this.#shell = this.#start(['-c', SETUP[shell] + SHELL])
    ;(this.#shell.stdio[4] as Readable).on('data', (text: Buffer) => (this.#reports += text.toString()))
  }

  /** Resolves with the lines of the page whose commands failed. */
  async run(block: Block): Promise<readonly number[]> {
    this.#reports = ''
    ;(this.#shell.stdio[3] as Writable).write(`${this.#script(block)}\n`)
    await until(
      () => `the commands from line ${block.line} on end; printed was: ${this.printed.slice(-2_000)}`,
      () => this.#reports.endsWith('done\n') || this.#shell.exitCode !== null,
    )
    if (this.#shell.exitCode !== null) throw new Error(`the commands from line ${block.line} on ended their shell`)
    return this.#reports.match(/^\d+$/gm)?.map(Number) ?? []
  }

  /** Runs a program to completion, captures its output, and resolves with its exit code. */
  async runProgram(args: readonly string[]): Promise<number | null> {
    const child = this.#start(args, process.execPath)
    return new Promise((resolve) => child.once('close', resolve))
  }

  /** Starts commands that run until the end of the page. */
  open(block: Block): void {
    this.#start([this.#script(block)])
  }

  /** Sends Ctrl-C to each terminal, in reverse order. */
  async close(): Promise<void> {
    for (const { child, exited } of this.#running.reverse()) {
      const kill = (signal: NodeJS.Signals): void => {
        if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, signal)
      }
      ;(child.stdio[3] as Writable).end()
      if (child !== this.#shell) kill('SIGINT')
      const timer = setTimeout(kill, STOP_MS, 'SIGKILL')
      await exited
      clearTimeout(timer)
    }
  }

  /** Pad with empty lines, so that the shell's line numbers match the page's. */
  #script({ text, line }: Block): string {
    const path = join(this.#folder, `.block-${++scripts}.sh`)
    // Otherwise the last command's failure would be reported again as the script's.
    writeFileSync(path, `${'\n'.repeat(line - 1)}${text}\ntrue\n`)
    return path
  }

  #start(args: readonly string[], command: string = this.#shellName): ChildProcess {
    const child = spawn(command, args, {
      cwd: this.#folder,
      env: this.#env,
      // Use a separate process group, because a terminal sends Ctrl-C to the whole group.
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe', 'pipe', 'pipe'],
    })
    const print = (text: Buffer): void => void (this.printed += text.toString())
    child.stdout!.on('data', print)
    child.stderr!.on('data', print)
    this.#running.push({ child, exited: new Promise((resolve) => child.once('close', resolve)) })
    return child
  }
}
