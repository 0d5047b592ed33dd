// Removes temporary copies of data when a command is interrupted. A `finally` block does not run if a signal or
// `process.exit` ends the process, and no purge would ever reach those files.
import { mkdtempSync, promises as fs, rmSync, writeSync } from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { messageOf } from '../lib/errors.ts'
import { IS_WINDOWS } from './os.ts'

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const
const EVERYTHING = { recursive: true, force: true }
/** Other threads and child processes can add files to a directory until it is gone. */
const ATTEMPTS_MAX = 20

const paths = new Set<string>()

/** Runs `work` with a new directory that only this user can read, and removes it however the work ends. */
export async function withTemporaryDirectory<T>(
  purpose: string,
  work: (path: string) => Promise<T>,
  parent = tmpdir(),
): Promise<T> {
  const path = mkdtempSync(`${parent}/quorate-${purpose}-`)
  const cancel = removeOnExit(path)
  try {
    return await work(path)
  } finally {
    await fs.rm(path, EVERYTHING).finally(cancel)
  }
}

/** Removes a file or directory if the process exits before the returned function is called. */
export function removeOnExit(path: string): () => void {
  if (paths.size === 0) listen('on')
  paths.add(path)
  return () => {
    paths.delete(path)
    if (paths.size === 0) listen('off')
  }
}

function listen(method: 'on' | 'off'): void {
  process[method]('exit', removeAll)
  for (const signal of SIGNALS) process[method](signal, onSignal)
}

function onSignal(signal: NodeJS.Signals): void {
  // A command that handles the signal decides when to exit.
  if (process.listenerCount(signal) > 1) return
  removeAll()
  listen('off')
  if (!IS_WINDOWS) process.kill(process.pid, signal)
  // The first process of a container survives that.
  process.exit(128 + constants.signals[signal])
}

function removeAll(): void {
  for (const path of paths) remove(path, ATTEMPTS_MAX)
}

function remove(path: string, attempts: number): void {
  try {
    rmSync(path, EVERYTHING)
  } catch (error) {
    if (attempts > 1) remove(path, attempts - 1)
    else writeSync(2, `warning: delete ${path}, which may contain stored values: ${messageOf(error)}\n`)
  }
}
