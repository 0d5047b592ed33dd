// Starts every child process of a node, so that a child shares nothing with the node by accident.
import { fork, type ChildProcess, type ForkOptions } from 'node:child_process'
import { closeSync } from 'node:fs'
import type { Readable } from 'node:stream'
import { isatty } from 'node:tty'
import { pathToFileURL } from 'node:url'
import { asBuffer } from '../lib/bytes.ts'
import { LineSplitter } from '../lib/lines.ts'
import { packageFile } from '../package-root.ts'
import { reopenNonBlocking, statDescriptor } from './descriptors.ts'

/** Built from preload-main.ts. */
const PRELOAD = 'dist/bundle/preload.js'

/** If a node has no console, as under `quorate dev`, Windows would open a window for each child. */
const NO_WINDOW = { windowsHide: true }

export interface ChildOptions extends Pick<ForkOptions, 'serialization'> {
  readonly execArgv: readonly string[]
  /**
   * Writes a line to this process's stderr without blocking. It receives the output that the child cannot write there
   * itself. Without it, all output of the child is discarded.
   */
  readonly writeLine?: (line: string) => void
  /** Makes the child's stderr a stream for the caller to read. Do not combine it with `writeLine`. */
  readonly pipesStderr?: boolean
}

/** Runs a script in a new Node.js process with an IPC channel. */
export function forkChild(program: string, args: readonly string[], options: ChildOptions): ChildProcess {
  const { execArgv, writeLine, pipesStderr = false, ...rest } = options
  const preload = `--import=${pathToFileURL(packageFile(PRELOAD)).href}`
  const outputs = [1, 2].map((fd) => (writeLine === undefined ? 'ignore' : outputFor(fd)))
  if (pipesStderr) outputs[1] = 'pipe'
  try {
    const child = fork(program, args, {
      ...rest,
      ...NO_WINDOW,
      execArgv: [...execArgv, preload],
      stdio: ['ignore', ...outputs, 'ipc'],
    })
    for (const stream of [child.stdout, child.stderr]) if (stream && writeLine) forwardLines(stream, writeLine)
    return child
  } finally {
    for (const output of outputs) if (typeof output === 'number') closeSync(output)
  }
}

/**
 * Chooses the child's stdout or stderr. Node.js switches them to blocking mode when a child starts and when it exits.
 * That mode is shared with every process that has inherited the descriptor, so a stalled log reader would then freeze
 * this process. The mode does not matter for a file, and a terminal is needed to choose the log format.
 */
function outputFor(fd: number): 'inherit' | 'pipe' | number {
  const [output, stderr] = [statDescriptor(fd), statDescriptor(2)]
  if (output.isFile() || isatty(fd)) return 'inherit'
  // Under systemd, stdout is the same socket as stderr.
  return reopenNonBlocking(fd) ?? (output.dev === stderr.dev && output.ino === stderr.ino ? 'pipe' : 'inherit')
}

/** Forwards whole lines, so that the output of different processes does not mix within a line. */
function forwardLines(stream: Readable, writeLine: (line: string) => void): void {
  const splitter = new LineSplitter()
  const forward = (line: Uint8Array): void => writeLine(`${asBuffer(line).toString()}\n`)
  stream.on('data', (chunk: Buffer) => splitter.push(chunk).forEach(forward))
  stream.on('error', ({ message }) => writeLine(`the output of a child process cannot be read: ${message}\n`))
  stream.on('close', () => splitter.pendingBytes > 0 && forward(splitter.flush()))
}
