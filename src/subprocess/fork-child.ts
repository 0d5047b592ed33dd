// Starts every child process of a node, so that a child shares nothing with the node by accident.
import { fork } from 'node:child_process'
import type { ChildProcess, ForkOptions } from 'node:child_process'
import { pathToFileURL } from 'node:url'
import { packageFile } from '../package-root.ts'

/** Built from preload-main.ts. */
const PRELOAD = 'dist/bundle/preload.js'

export interface ChildOptions extends Pick<ForkOptions, 'serialization' | 'stdio'> {
  readonly execArgv: readonly string[]
}

/** Runs a script in a new Node.js process with an IPC channel. */
export function forkChild(program: string, args: readonly string[], options: ChildOptions): ChildProcess {
  const preload = `--import=${pathToFileURL(packageFile(PRELOAD)).href}`
  return fork(program, args, { ...options, execArgv: [...options.execArgv, preload] })
}
