// The interface of a store under test: start it with fresh data, find its processes, kill and restart its nodes.
import { setTimeout as pause } from 'node:timers/promises'
import type { DevCertificates } from '../../../src/cli/dev/dev-plan.ts'
import { removeFolder } from '../cleanup.ts'
import type { Library } from '../load/workloads/generator.ts'
import { cpuMicros } from '../measure.ts'
import type { ServerProcess } from './server-process.ts'

export interface StartOptions {
  readonly nodes: number
  /** A client port and a peer port for each node, and then etcd's TLS ports. By default the kernel chooses them. */
  readonly ports?: readonly number[]
  /** With these, each node also serves TLS at its `tlsUrl`, and advertises that. */
  readonly certificates?: DevCertificates | undefined
  /** Additional command-line arguments for each node. */
  readonly flags?: readonly string[]
  /** The executable of a different Quorate build. */
  readonly bin?: string
  /** Returns Node.js options for the node with this index. Stores that do not run on Node.js ignore it. */
  readonly nodeArguments?: (node: number) => readonly string[]
}

export interface System {
  readonly name: string
  readonly version: string
  /** The guarantees of a write and a read in this configuration; printed with the results. */
  readonly promises: string
  /** For Quorate: the path of its executable. */
  readonly cli?: string
  /** For Quorate: the URL of its compiled client. */
  readonly clientModule?: string
  /** Starts all nodes on loopback with their data in `dir`, and resolves when all of them serve. */
  start(dir: string, options: StartOptions): Promise<RunningSystem>
}

/** A store that is compared only in puts and gets, through its npm client. */
export interface BasicStore extends System {
  /** The name and version of that client. */
  readonly client: string
  readonly library: Library
}

export interface RunningNode {
  readonly name: string
  readonly url: string
  readonly tlsUrl?: string
  readonly dataDir: string
  readonly process: ServerProcess
  /** Resolves when the node serves linearizable requests after `process.start()`. */
  ready(): Promise<void>
}

export interface RunningSystem {
  /** The initial leader comes first in this list and in the following ones. */
  readonly nodes: readonly RunningNode[]
  readonly urls: readonly string[]
  /** A node's process id changes when it restarts. */
  readonly pids: readonly number[]
  /** Waits for a leader and returns its index in `nodes`. */
  leader(): Promise<number>
  /** Returns the same cluster with the current leader listed first. */
  leaderFirst(): Promise<RunningSystem>
  /** Kills all nodes and removes their data. May be called repeatedly. */
  stop(): Promise<void>
}

/** The timeout is long enough for 18 processes to start on a slow machine. */
const WAIT_MS = 120_000
const POLL_MS = 10
const SLOW_POLL_MS = 250

/** Fast polling times a restart precisely, but for many nodes it takes the CPU time that they need to start. */
export const pollMsFor = (nodes: number): number => (nodes > 3 ? SLOW_POLL_MS : POLL_MS)

/** Polls until `claim` returns a value. `what` is for the error message. */
export async function until<T>(what: string, claim: () => Promise<T | undefined>, pollMs = POLL_MS): Promise<T> {
  const endMs = performance.now() + WAIT_MS
  for (;;) {
    const value = await claim()
    if (value !== undefined) return value
    if (performance.now() > endMs) throw new Error(`timed out after ${WAIT_MS} ms: waited for ${what}`)
    await new Promise((resolve) => setTimeout(resolve, pollMs))
  }
}

/** Retries a request to a starting node until it succeeds. A timeout reports the last error. */
export async function untilSucceeds(what: string, node: ServerProcess, request: () => Promise<unknown>): Promise<void> {
  const endMs = performance.now() + WAIT_MS
  for (;;) {
    node.assertRunning()
    try {
      await request()
      return
    } catch (error) {
      if (performance.now() > endMs)
        throw new Error(`timed out waiting for ${what}: ${String(error)}`, { cause: error })
    }
    await pause(SLOW_POLL_MS)
  }
}

/**
 * A node is considered idle below this CPU time per second. An idle node uses less than half as much, and a compacting
 * node uses more.
 */
const REST_MICROS_MAX = 100_000
/** The nodes must be idle for this long. */
export const REST_SECONDS = 0.5

/** Waits until all nodes have finished their background work, but no longer than `patienceMs`. */
export async function waitUntilIdle({ pids }: RunningSystem, patienceMs: number): Promise<void> {
  const endMs = performance.now() + patienceMs
  const used = (): number => pids.reduce((micros, pid) => micros + cpuMicros(pid), 0)
  await until('the nodes to be idle', async () => {
    const before = used()
    await pause(REST_SECONDS * 1_000)
    return used() - before < REST_MICROS_MAX * REST_SECONDS * pids.length || performance.now() > endMs
      ? true
      : undefined
  })
}

/** Waits until each node serves. If one fails, all are stopped. */
export async function startedSystem(
  dir: string,
  nodes: readonly RunningNode[],
  isLeader: (node: RunningNode) => Promise<boolean>,
): Promise<RunningSystem> {
  const stop = async (): Promise<void> => {
    await Promise.all(nodes.map(({ process }) => process.stop()))
    removeFolder(dir)
  }
  try {
    await Promise.all(nodes.map((node) => node.ready()))
    return await runningSystem(nodes, isLeader, stop)
  } catch (error) {
    await stop()
    throw error
  }
}

/** A running cluster with its leader first. */
async function runningSystem(
  nodes: readonly RunningNode[],
  isLeader: (node: RunningNode) => Promise<boolean>,
  stop: () => Promise<void>,
): Promise<RunningSystem> {
  const leaderAmong = (list: readonly RunningNode[]): Promise<number> =>
    until(
      'a leader',
      async () => {
        if (!list.some(({ process }) => process.isRunning)) list[0]!.process.assertRunning()
        const answers = await Promise.all(list.map((node) => isLeader(node)))
        const at = answers.lastIndexOf(true)
        return at < 0 ? undefined : at
      },
      pollMsFor(list.length),
    )
  const first = await leaderAmong(nodes)
  const ordered = [nodes[first]!, ...nodes.filter((_, at) => at !== first)]
  return {
    nodes: ordered,
    urls: ordered.map(({ url }) => url),
    get pids() {
      return ordered.map(({ process }) => process.pid)
    },
    leader: () => leaderAmong(ordered),
    leaderFirst: () => runningSystem(ordered, isLeader, stop),
    stop,
  }
}
