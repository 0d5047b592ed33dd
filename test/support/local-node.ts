// A node in the process of the test, in place of one of its own: started, supervised and ended as `quorate serve` does it. It cannot be killed
// or paused, and starts in a fraction of the time.
import { EventEmitter } from 'node:events'
import { superviseNode } from '../../src/cli/serve/serve-lifecycle.ts'
import type * as published from '../../src/index.ts'
import { deferred } from '../../src/lib/deferred.ts'

/** Compiled, because tests would transform each module of a node. */
const PACKAGE = new URL('../../dist/index.js', import.meta.url).href

/** What a test does with a running node, whether or not it has a process. */
export interface Running {
  readonly pid: number
  readonly isRunning: boolean
  /** The exit code, or the signal that ended it. */
  readonly ended: Promise<number | string>
  signal(signal: NodeJS.Signals): void
}

/** `--name value` as settings by their names. */
export const settingsIn = (args: readonly string[]): Record<string, string> =>
  Object.fromEntries(args.flatMap((word, at) => (word.startsWith('--') ? [[word.slice(2), args[at + 1]!]] : [])))

/** `print` gets the log. */
export function startLocally(
  args: readonly string[],
  env: Readonly<Record<string, string>>,
  print: (text: string) => void,
): Running {
  const signals = new EventEmitter()
  let starting: Promise<published.RunningNode> | undefined
  let isRunning = true
  const ended = deferred<number>()
  const exit = (code: number): void => {
    isRunning = false
    // The end of a process closes everything, also where the start goes on or has failed.
    const closed = starting?.then((node) => node.close()) ?? Promise.resolve()
    closed.then(
      () => ended.resolve(code),
      () => ended.resolve(code),
    )
  }
  const supervised = (async () => {
    const { createLogger, loadConfig, startNode, VERSION } = (await import(PACKAGE)) as typeof published
    const { config } = loadConfig({ flags: settingsIn(args), env })
    const nodeLog = createLogger({
      level: config.logLevel,
      pretty: false,
      node: config.name,
      destination: { write: print },
    })
    superviseNode({
      nodeLog,
      host: { pid: process.pid, connected: false, exit, on: signals.on.bind(signals) as typeof process.on },
      version: VERSION,
      config,
      start: () => (starting = startNode(config, nodeLog.log)),
    })
  })()
  supervised.catch((error: unknown) => ended.reject(error as Error))
  return {
    pid: process.pid,
    ended: ended.promise,
    get isRunning() {
      return isRunning
    },
    signal(signal) {
      if (signal === 'SIGKILL' || signal === 'SIGSTOP') throw new Error(`a node in this process cannot get ${signal}`)
      void supervised.then(() => signals.emit(signal))
    },
  }
}
