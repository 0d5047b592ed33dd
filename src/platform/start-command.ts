// Starts a user's command so that all its processes can be stopped, and so that they stop if this process is killed.
import { spawn, spawnSync, type ChildProcess } from 'node:child_process'
import { messageOf } from '../lib/errors.ts'
import { processGroup, processTree, trySignal, type CommandProcesses } from './command-processes.ts'
import { MARKER_VARIABLE, Watchdog } from './command-watchdog.ts'
import { IS_WINDOWS } from './os.ts'
import { enterJob, type WindowsJob } from './windows-job.ts'

interface StartOptions {
  readonly env: NodeJS.ProcessEnv
  readonly isOnTerminal: boolean
  /** The time between SIGTERM and SIGKILL if this process is killed. */
  readonly graceSeconds: number
  readonly warn: (message: string) => void
}

export interface StartedCommand {
  readonly child: ChildProcess
  /** Undefined if the command could not be started. `child` then emits an error. */
  readonly processes: CommandProcesses | undefined
  /** Call it after the command has exited or failed to start. */
  readonly release: () => void
}

export const startCommand = IS_WINDOWS ? startInJob : startWithWatchdog

export const needsShell = (file: string): boolean => IS_WINDOWS && /\.(?:bat|cmd)$/i.test(file)

/** Completes the message for a command that could not be started. */
export const START_HINT = IS_WINDOWS ? '. To run a batch file such as npm, put "cmd /c call" before it' : ''

function startWithWatchdog(file: string, args: readonly string[], options: StartOptions): StartedCommand {
  const { env, isOnTerminal, graceSeconds } = options
  const watchdog = new Watchdog(graceSeconds)
  const release = (): void => watchdog.end()
  const child = spawn(file, args, {
    stdio: 'inherit',
    env: { ...env, [MARKER_VARIABLE]: watchdog.marker },
    detached: !isOnTerminal,
  })
  if (child.pid === undefined) return { child, processes: undefined, release }
  watchdog.watch(isOnTerminal ? child.pid : -child.pid)
  return { child, processes: isOnTerminal ? processTree(child.pid, watchdog.marker) : processGroup(child.pid), release }
}

function startInJob(file: string, args: readonly string[], { env, warn }: StartOptions): StartedCommand {
  let job: WindowsJob | undefined
  try {
    job = enterJob()
  } catch (error) {
    const [reason] = messageOf(error).split('\n')
    warn(`the child processes of ${file} may outlive the lock; install the optional package koffi (${reason})`)
  }
  const child = spawn(file, args, { stdio: 'inherit', env })
  const running = (): number[] => job?.descendants() ?? (child.exitCode === null ? [child.pid!] : [])
  let isStopped = false
  const processes: CommandProcesses = {
    // Windows cannot ask a process to exit, so every signal terminates it.
    send() {
      isStopped = true
      for (const pid of running()) {
        if (job === undefined) spawnSync('taskkill', ['/f', '/t', '/pid', String(pid)])
        trySignal(pid, 'SIGKILL')
      }
    },
    isAnyAlive: () => running().length > 0,
    isAnyLeft: () => false,
    refresh: () => {},
  }
  const release = (): void => {
    if (!isStopped) job?.release()
  }
  return { child, processes: child.pid === undefined ? undefined : processes, release }
}
