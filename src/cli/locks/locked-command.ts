// Runs a command while a lock or leadership is held. Terminates all its processes if the lock is lost or `quorate`
// receives a signal.
import type { ChildProcess } from 'node:child_process'
import { isatty } from 'node:tty'
import { messageOf } from '../../lib/errors.ts'
import { hasTerminal } from '../../platform/command-processes.ts'
import { needsShell, START_HINT, startCommand, type StartedCommand } from '../../platform/start-command.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import { CommandFailure, EXIT, exitCodeOfSignal } from '../shared/output.ts'
import { SAME_SIGNAL_MS, STOP_SIGNALS, type StopSignal } from '../shared/signals.ts'
import { Terminator } from './terminator.ts'

const GRACE = {
  /** Grace period after a signal, during which the lock is kept. Container engines send SIGKILL after ten seconds. */
  signalMs: 8_000,
  /** Maximum grace period after the lock is lost. */
  lostMsMax: 3_000,
  /**
   * Grace period after the lock is lost, as a fraction of the TTL. The client reports the loss when a tenth of the TTL
   * remains.
   */
  lostPart: 1 / 20,
} as const

export interface LockedCommand {
  readonly io: DataIo
  readonly words: readonly string[]
  /** Variables that are added to the inherited environment. */
  readonly env: Readonly<Record<string, string>>
  /** Aborted when the lock or leadership is lost. */
  readonly lost: AbortSignal
  readonly ttlMs: number
}

/** Resolves with the command's exit code. If the command was terminated, all its processes have exited by then. */
export async function runLockedCommand(command: LockedCommand): Promise<number> {
  const { io, words, lost, ttlMs } = command
  const [file] = words
  const isOnTerminal = hasTerminal()
  let terminator!: Terminator
  // Signal handlers run in a later turn of the event loop, after `processes` and `terminator` are assigned.
  let firstSignal: { readonly by: StopSignal; readonly atMs: number } | undefined
  const unlisten = io.onSignals(STOP_SIGNALS, (by) => {
    // The terminal also sends SIGINT to the command, which decides whether to exit.
    if (by === 'SIGINT' && isOnTerminal && isatty(0)) processes?.refresh()
    else if (firstSignal === undefined) {
      firstSignal = { by, atMs: performance.now() }
      terminator.stop(GRACE.signalMs)
    } else if (performance.now() - firstSignal.atMs >= SAME_SIGNAL_MS) terminator.stop(0)
  })
  let started: StartedCommand
  try {
    started = start(command, isOnTerminal)
  } catch (error) {
    unlisten()
    throw cannotRun(file!, error)
  }
  const { child, processes, release } = started
  const ended = exitOf(child, file!)
  if (processes === undefined) {
    unlisten()
    release()
    return (await ended).code
  }
  terminator = new Terminator(processes)

  const onLost = (): void => terminator.stop(Math.min(GRACE.lostMsMax, ttlMs * GRACE.lostPart))
  lost.addEventListener('abort', onLost, { once: true })
  if (lost.aborted) onLost()
  try {
    const end = await Promise.race([ended, terminator.givenUp])
    if (end === 'given up')
      throw new CommandFailure(
        'COMMAND',
        EXIT.notApplied,
        `${file!} could not be killed and is still running: it may belong to another user`,
      )
    // A shell's background processes ignore SIGINT, so terminate them explicitly.
    if (end.signal === 'SIGINT') terminator.stop(GRACE.signalMs)
    await terminator.allEnded()
    return end.signal === null ? end.code : exitCodeOfSignal(firstSignal?.by ?? end.signal)
  } finally {
    lost.removeEventListener('abort', onLost)
    unlisten()
    release()
  }
}

const start = ({ io, words: [file, ...args], env, ttlMs }: LockedCommand, isOnTerminal: boolean): StartedCommand =>
  startCommand(file!, args, {
    env: { ...process.env, ...env },
    isOnTerminal,
    // If `quorate` dies, the lock remains valid for at least two thirds of its TTL.
    graceSeconds: Math.floor(Math.min(GRACE.lostMsMax, ttlMs / 3) / 1_000),
    warn: (message) => void write(io.stderr, `warning: ${message}\n`),
  })

/** Call it before waiting for the lock. */
export function checkRunnable([file = '']: readonly string[]): void {
  if (needsShell(file)) throw cannotRun(file, 'it needs a shell')
}

const cannotRun = (file: string, error: unknown): CommandFailure =>
  new CommandFailure('COMMAND', EXIT.usage, `${file} cannot be run: ${messageOf(error)}${START_HINT}`)

interface ChildExit {
  readonly code: number
  readonly signal: NodeJS.Signals | null
}

const exitOf = (child: ChildProcess, file: string): Promise<ChildExit> =>
  new Promise((resolve, reject) => {
    child.on('error', (error) => reject(cannotRun(file, error)))
    child.on('exit', (code, signal) => resolve({ code: code ?? 0, signal }))
  })
