// Finds and signals all processes of a command, so that the children of a shell do not outlive it.
//
// Without a terminal, the command runs in its own process group, which a single signal reaches. On a terminal, a
// separate group would be in the background, unable to read input or receive Ctrl-C. The command therefore stays in the
// group of `quorate`, and its processes are found in the process table.
import { closeSync, constants, openSync } from 'node:fs'
import { isatty } from 'node:tty'
import { IS_WINDOWS } from './os.ts'
import { hasInEnvironment, listProcesses, treeOf } from './process-table.ts'

export interface CommandProcesses {
  send(signal: NodeJS.Signals): void
  isAnyAlive(): boolean
  /** Like `isAnyAlive`, but also counts zombies. */
  isAnyLeft(): boolean
  /** Records the current processes, so that they can still be found after their parent exits. */
  refresh(): void
}

/** Whether this process has a controlling terminal, even if its standard streams are redirected. */
export function hasTerminal(): boolean {
  if (IS_WINDOWS) return isatty(0)
  try {
    closeSync(openSync('/dev/tty', constants.O_RDONLY | constants.O_NOCTTY))
    return true
  } catch {
    return false
  }
}

/** The processes in the command's own process group. They may outlive the group leader. */
export const processGroup = (leader: number): CommandProcesses => ({
  send: (signal) => void trySignal(-leader, signal),
  isAnyAlive: () => trySignal(-leader, 0) && listProcesses().some(({ group }) => group === leader),
  isAnyLeft: () => trySignal(-leader, 0),
  refresh: () => {},
})

/**
 * The command and its descendants within the process group of `quorate`. Orphaned descendants are reparented, so they
 * are identified by `marker` in their environment.
 */
export function processTree(root: number, marker: string): CommandProcesses {
  const known = new Set([root])
  const look = (): readonly number[] => {
    const table = listProcesses()
    const ownGroup = table.find(({ pid }) => pid === process.pid)?.group
    for (const pid of known) if (!table.some((process) => process.pid === pid)) known.delete(pid)
    for (const { pid, group } of table) if (group === ownGroup && hasInEnvironment(pid, marker)) known.add(pid)
    for (const pid of treeOf(known, table)) known.add(pid)
    return [...known]
  }
  return {
    send: (signal) => {
      for (const pid of look()) trySignal(pid, signal)
    },
    isAnyAlive: () => look().length > 0,
    isAnyLeft: () => [...known].some((pid) => trySignal(pid, 0)),
    refresh: look,
  }
}

export function trySignal(target: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(target, signal)
  } catch {
    // The process has exited or belongs to another user, for example after sudo.
    return false
  }
}
