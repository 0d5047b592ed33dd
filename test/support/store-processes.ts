// Finds the child processes that run a machine's stores. It reads /proc, so it also finds orphans and frozen processes.
import { readdirSync, readFileSync } from 'node:fs'
import { NODE_VARIABLE, type RealNode } from './real-cluster.ts'

export interface StoreProcess {
  readonly pid: number
  readonly store: string
  readonly machine: string
  /** True if its parent has exited. */
  readonly isOrphan: boolean
}

/** The errors for a process that has exited or belongs to another user. */
const UNREADABLE: ReadonlySet<unknown> = new Set(['ENOENT', 'ESRCH', 'EACCES', 'EPERM'])

function readProcessFile(pid: string, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'utf8')
  } catch (error) {
    if (UNREADABLE.has((error as NodeJS.ErrnoException).code)) return ''
    throw error
  }
}

export function storeProcesses(machines: readonly RealNode[]): StoreProcess[] {
  const pids = readdirSync('/proc').filter((entry) => /^\d+$/.test(entry))
  return pids.flatMap((pid) => {
    const store = /serve-store[\0 ]([^\0 ]+)/.exec(readProcessFile(pid, 'cmdline'))?.[1]
    if (store === undefined) return []
    const variables = readProcessFile(pid, 'environ').split('\0')
    const machine = machines.find(({ dataDir }) => variables.includes(`${NODE_VARIABLE}=${dataDir}`))
    const parent = /^PPid:\s+(\d+)$/m.exec(readProcessFile(pid, 'status'))?.[1]
    if (machine === undefined || parent === undefined) return []
    return [{ pid: Number(pid), store, machine: machine.name, isOrphan: Number(parent) !== machine.pid }]
  })
}

/** Ignores processes that have exited in the meantime. */
export function signalAll(processes: readonly StoreProcess[], signal: NodeJS.Signals): void {
  for (const { pid } of processes) {
    try {
      process.kill(pid, signal)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
    }
  }
}
