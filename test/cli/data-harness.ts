// Runs data commands in the test process, and captures their stdout, stderr and exit code.
import { Readable } from 'node:stream'
import { Command, CommanderError } from 'commander'
import { registerBackupCommands } from '../../src/cli/backup/backup-commands.ts'
import { registerInit } from '../../src/cli/init/init-command.ts'
import { registerDataCommands } from '../../src/cli/data-commands.ts'
import { registerMapReduce } from '../../src/cli/mapreduce/mapreduce-commands.ts'
import type { DataIo, OutputStream } from '../../src/cli/shared/data-io.ts'
import { withPathParsers } from '../../src/cli/shared/data-options.ts'
import { checkDroppedArguments } from '../../src/cli/shared/dropped-arguments.ts'
import { checkHelpFlags } from '../../src/cli/shared/help-flags.ts'
import { withJsonStderr } from '../../src/cli/shared/json-stderr.ts'
import type { StopSignal } from '../../src/cli/shared/signals.ts'
import { formatUsageErrors } from '../../src/cli/shared/usage-errors.ts'
import { rememberPipes } from '../../src/secret-files.ts'

export interface Run {
  readonly stdout: Buffer
  readonly stderr: string
  readonly exitCode: number | undefined
}

export interface RunOptions {
  readonly stdin?: Readable | Uint8Array | string
  readonly isTTY?: boolean
  /** Once the command handles signals, receives a function that delivers one (SIGINT by default). */
  readonly onReady?: (interrupt: (signal?: StopSignal) => void) => void
  /** Once the command watches stdout, receives a function that simulates closing it. */
  readonly onRead?: (leave: () => void) => void
  /** Called with each chunk written to stderr. */
  readonly onStderr?: (text: string) => void
  /** Replaces stdout. */
  readonly stdout?: OutputStream
  /** Replaces stderr. */
  readonly stderr?: OutputStream
}

/** A commander program that throws instead of exiting the process. */
function programFor(io: DataIo, onText: (text: string) => void): Command {
  const program = new Command('quorate').exitOverride().configureOutput({ writeOut: onText, writeErr: onText })
  registerDataCommands(program, io)
  registerInit(program, io)
  registerBackupCommands(program, io)
  registerMapReduce(program, io)
  withPathParsers(program)
  return program
}

export async function run(args: readonly string[], options: RunOptions = {}): Promise<Run> {
  const stdout: Buffer[] = []
  let stderr = ''
  let exitCode: number | undefined
  const listeners = new Set<{ signals: readonly StopSignal[]; callback: (signal: StopSignal) => void }>()
  const stdin = options.stdin instanceof Readable ? options.stdin : Readable.from([Buffer.from(options.stdin ?? '')])
  const io: DataIo = {
    stdin: Object.assign(stdin, { isTTY: options.isTTY === true }),
    stdout: options.stdout ?? sink(options.isTTY === true, (chunk) => stdout.push(chunk)),
    stderr:
      options.stderr ??
      sink(options.isTTY === true, (chunk) => {
        stderr += chunk.toString()
        options.onStderr?.(chunk.toString())
      }),
    onSignals(signals, callback) {
      const listener = { signals, callback }
      listeners.add(listener)
      options.onReady?.((signal = 'SIGINT') => {
        for (const { signals, callback } of listeners) if (signals.includes(signal)) callback(signal)
      })
      return () => listeners.delete(listener)
    },
    onReaderGone(callback) {
      options.onRead?.(callback)
      return () => {}
    },
    exitWith: (code) => (exitCode = code),
  }
  rememberPipes()
  const held = withJsonStderr(io, args.includes('--json'))
  try {
    const program = programFor(held.io, (text) => (stderr += text))
    formatUsageErrors(program, args.includes('--json'))
    checkHelpFlags(program, args)
    checkDroppedArguments(program, args)
    await program.parseAsync([...args], { from: 'user' })
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error
    exitCode = error.exitCode === 0 ? 0 : 2
  }
  held.flush()
  return { stdout: Buffer.concat(stdout), stderr, exitCode }
}

const sink = (isTTY: boolean, take: (chunk: Buffer) => void): OutputStream => ({
  isTTY,
  write(chunk, done) {
    take(Buffer.from(chunk))
    done()
    return true
  },
  on: () => undefined,
  off: () => undefined,
})
