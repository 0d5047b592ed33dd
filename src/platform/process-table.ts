// Lists local processes and their parents. It reads /proc where available, because minimal Linux images have no `ps`.
// On other systems, such as macOS, it runs `ps`.
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'

export interface ProcessInfo {
  readonly pid: number
  readonly parent: number
  readonly group: number
}

/** Lists the running processes, excluding zombies. */
export const listProcesses = (): readonly ProcessInfo[] =>
  existsSync('/proc/self/stat') ? processesOfProc() : processesOfPs()

function processesOfProc(): ProcessInfo[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .flatMap((pid) => {
      const stat = readStat(pid)
      // The process name is in parentheses and may itself contain parentheses.
      const [state, parent, group] = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
      return toProcessInfo(pid, parent, group, state)
    })
}

function readStat(pid: string): string {
  try {
    return readFileSync(`/proc/${pid}/stat`, 'latin1')
  } catch {
    // The process has exited since the directory was read.
    return ''
  }
}

export function processesOfPs(): ProcessInfo[] {
  const { stdout } = spawnSync('ps', ['-A', '-o', 'pid=,ppid=,pgid=,state='], { encoding: 'latin1' })
  return (stdout ?? '').split('\n').flatMap((line) => {
    const [pid, parent, group, state] = line.trim().split(/\s+/)
    return toProcessInfo(pid, parent, group, state)
  })
}

function toProcessInfo(
  pid: string | undefined,
  parent: string | undefined,
  group: string | undefined,
  state: string | undefined,
): ProcessInfo[] {
  if (state === undefined || state === '' || state.startsWith('Z')) return []
  return [{ pid: Number(pid), parent: Number(parent), group: Number(group) }]
}

/**
 * Whether the initial environment of a process contains `text`. False if it cannot be read, as on macOS or for another
 * user's process.
 */
export function hasInEnvironment(pid: number, text: string): boolean {
  try {
    return readFileSync(`/proc/${pid}/environ`, 'latin1').includes(text)
  } catch {
    return false
  }
}

/** The given processes and all their descendants. */
export function treeOf(roots: Iterable<number>, table: readonly ProcessInfo[]): ReadonlySet<number> {
  const tree = new Set(roots)
  // Iterate to a fixed point, because a child may be listed before its parent.
  for (let size = -1; size !== tree.size;) {
    size = tree.size
    for (const { pid, parent } of table) if (tree.has(parent)) tree.add(pid)
  }
  return tree
}
