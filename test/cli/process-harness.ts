// Runs the CLI as a real process and collects its output. It uses the compiled program if that is up to date, as after
// `npm test`, and otherwise runs the sources through a loader, which takes seconds longer.
import { spawn, type ChildProcess } from 'node:child_process'
import { existsSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { DevError, checkPorts, planNodes } from '../../src/cli/dev/dev-plan.ts'
import { shellQuote } from '../../src/platform/shell.ts'
import { waitFor } from '../support/wait-for.ts'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))

function command(): readonly string[] {
  const stamp = join(ROOT, 'dist', '.built')
  const sources = readdirSync(join(ROOT, 'src'), { recursive: true, withFileTypes: true })
  const newest = Math.max(...sources.map((entry) => statSync(join(entry.parentPath, entry.name)).mtimeMs))
  const isBuilt = existsSync(stamp) && statSync(stamp).mtimeMs > newest
  return isBuilt ? [join(ROOT, 'dist/cli/quorate.cjs')] : ['--import', 'tsx', join(ROOT, 'src/cli/quorate.cts')]
}

const COMMAND = command()

export interface RunningCli {
  readonly child: ChildProcess
  readonly exitCode: Promise<number | null>
  readonly output: () => string
  /** Waits until the combined stdout and stderr match. */
  readonly until: (pattern: RegExp) => Promise<RegExpExecArray>
}

export const quorate = (args: readonly string[], env: Readonly<Record<string, string>> = {}): RunningCli =>
  run([process.execPath, ...COMMAND, ...args], { stdin: 'ignore', env })

export interface TerminalSession {
  readonly running: RunningCli
  /** Sends keystrokes; `\x03` is Ctrl-C. */
  readonly type: (text: string) => void
}

/** The shell command that runs the CLI with these arguments. */
export const commandLine = (args: readonly string[]): string =>
  [process.execPath, ...COMMAND, ...args].map(shellQuote).join(' ')

export function quorateOnTerminal(args: readonly string[]): TerminalSession {
  const line = commandLine(args)
  const script = ['/usr/bin/script', '--quiet', '--return', '--flush', '--command', `exec ${line}`, '/dev/null']
  const running = run(script, { stdin: 'pipe', env: {} })
  return { running, type: (text) => void running.child.stdin!.write(text) }
}

interface Surroundings {
  readonly stdin: 'ignore' | 'pipe'
  readonly env: Readonly<Record<string, string>>
}

function run([file, ...args]: readonly string[], { stdin, env }: Surroundings): RunningCli {
  const child = spawn(file!, args, {
    stdio: [stdin, 'pipe', 'pipe'],
    env: { PATH: process.env['PATH'], HOME: process.env['HOME'], ...env },
  })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) {
    stream!.setEncoding('utf8')
    stream!.on('data', (text: string) => (output += text))
  }
  const exitCode = new Promise<number | null>((resolve) => {
    child.once('close', resolve)
  })
  const until = (pattern: RegExp): Promise<RegExpExecArray> =>
    waitFor(() => {
      const match = pattern.exec(output)
      if (match === null) throw new Error(`nothing matches ${String(pattern)} in:\n${output}`)
      return match
    })
  return { child, exitCode, output: () => output, until }
}

/** Finds a base port for `dev` whose ports are currently free. */
export async function freeBasePort(nodes: number): Promise<number> {
  for (let attempt = 0; ; attempt++) {
    const basePort = 20_000 + Math.floor(Math.random() * 10_000)
    try {
      await checkPorts(planNodes({ nodes, basePort, dataDir: '.', logLevel: 'info' }))
      return basePort
    } catch (error) {
      if (!(error instanceof DevError) || attempt === 50) throw error
    }
  }
}

export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}
