// Runs a node inside the test process, with the same startup, supervision and shutdown as `quorate serve`. It starts
// much faster than a child process, but cannot be killed or paused.
import { EventEmitter } from 'node:events'
import { superviseNode } from '../../src/cli/serve/serve-lifecycle.ts'
import type * as published from '../../src/index.ts'

/** Imports the build, because vitest would otherwise transform every module of a node. */
const PACKAGE = new URL('../../dist/index.js', import.meta.url).href

/** A running node, whether or not it has its own process. */
export interface Running {
  readonly pid: number
  readonly isRunning: boolean
  /** The exit code, or the signal that ended it. */
  readonly ended: Promise<number | string>
  signal(signal: NodeJS.Signals): void
}

/** Converts `--name value` arguments to settings. */
export const settingsIn = (args: readonly string[]): Record<string, string> =>
  Object.fromEntries(args.flatMap((word, at) => (word.startsWith('--') ? [[word.slice(2), args[at + 1]!]] : [])))

/** `print` receives the log output. */
export function startLocally(
  args: readonly string[],
  env: Readonly<Record<string, string>>,
  print: (text: string) => void,
): Running {
  const signals = new EventEmitter()
  let starting: Promise<published.RunningNode> | undefined
  let isRunning = true
  const ended = Promise.withResolvers<number>()
  const exit = (code: number): void => {
    isRunning = false
    // Like a process exit, this closes everything, even if startup is in progress or has failed.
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
