// A Quorate cluster with one shard on every three machines. A machine is a `quorate serve` process with its children.
import { kill } from 'node:process'
import type { StoreList, StoreStatus } from '../../../src/api/json/stores.ts'
import { STORE_LIMITS } from '../../../src/api/stores.ts'
import { Client } from '../../../src/client/index.ts'
import { temporaryFolder } from '../cleanup.ts'
import { cpuMicros } from '../measure.ts'
import { quorate } from './quorate.ts'
import { freePortBlock } from './server-process.ts'
import { until, type RunningNode, type RunningSystem } from './system.ts'

/** The name of the sharded store. */
export const SHARDED_STORE = 'bench'
export const MACHINES_PER_SHARD = 3
/** Listing the stores queries every machine, so it is polled slowly. */
const POLL_MS = 500
/** Responses are slow while 18 processes start on a few cores. */
const TIMEOUT_MS = 60_000

export interface ShardedMachine {
  readonly node: RunningNode
  /** The process of the shard that the machine hosts. */
  readonly childPid: number
}

const countAvailable = ({ machines }: StoreList): number => machines.filter(({ available }) => available).length

const describe = (list: StoreList): string =>
  [
    `${countAvailable(list)} machines are available`,
    ...list.stores.map(
      ({ name, health, problems }) => `${name} is ${health}${problems.length > 0 ? ` (${problems[0]!})` : ''}`,
    ),
  ].join(', ')

export class ShardedCluster {
  readonly machines: readonly ShardedMachine[]
  /** As they were when the cluster started. */
  readonly shards: readonly StoreStatus[]
  readonly #main: RunningSystem

  private constructor(main: RunningSystem, shards: readonly StoreStatus[]) {
    this.#main = main
    this.shards = shards
    this.machines = main.nodes.map((node) => {
      const children = shards.flatMap(({ nodes }) => nodes).filter(({ machine }) => machine === node.name)
      if (children.length !== 1) throw new Error(`${node.name} hosts ${children.length} shards instead of one`)
      return { node, childPid: children[0]!.pid }
    })
  }

  /** Resolves when every shard is healthy. Reports each change of state, so that a slow start can be diagnosed. */
  static async start(
    machines: number,
    flags: readonly string[],
    report: (state: string) => void,
  ): Promise<ShardedCluster> {
    const count = machines / MACHINES_PER_SHARD
    const offsets = Array.from({ length: count + 1 }, (_, at) => at * STORE_LIMITS.offsetStep)
    const ports = await freePortBlock(2 * machines, offsets)
    const main = await quorate.start(temporaryFolder('machines'), { nodes: machines, ports, flags })
    const client = new Client({ endpoints: main.urls, timeoutMs: TIMEOUT_MS })
    let lastState = ''
    const awaitList = (what: string, isReady: (list: StoreList) => boolean): Promise<StoreList> => {
      const poll = async (): Promise<StoreList | undefined> => {
        for (const { process } of main.nodes) process.assertRunning()
        const list = await client.stores.list()
        const state = describe(list)
        if (state !== lastState) report(state)
        lastState = state
        return isReady(list) ? list : undefined
      }
      return until(what, poll, POLL_MS)
    }
    try {
      await awaitList('all machines to be available', (list) => countAvailable(list) === machines)
      await client.stores.create(SHARDED_STORE, { shards: count })
      const { stores } = await awaitList(
        'all shards to be healthy',
        (list) => list.stores.filter(({ health }) => health === 'healthy').length === count,
      )
      return new ShardedCluster(main, stores)
    } catch (error) {
      await main.stop()
      throw error
    } finally {
      await client.close()
    }
  }

  /** The addresses of `main`. */
  get urls(): readonly string[] {
    return this.#main.urls
  }

  /** Returns the shard's address on the machine, which either hosts the shard or relays to it. */
  urlOf({ offset }: StoreStatus, { node }: ShardedMachine): string {
    const { hostname, port } = new URL(node.url)
    return `http://${hostname}:${Number(port) + offset}`
  }

  hostsOf({ machines }: StoreStatus): ShardedMachine[] {
    return this.machines.filter(({ node }) => machines.includes(node.name))
  }

  /** Returns the CPU time of each machine, in microseconds. Throws if a process has exited. */
  cpuMicros(): number[] {
    return this.machines.map(({ node, childPid }) => cpuMicros(node.process.pid) + cpuMicros(childPid))
  }

  /** Children exit with their parent, but not immediately. Killing them first lets their directories be removed. */
  async stop(): Promise<void> {
    for (const { childPid } of this.machines) {
      try {
        kill(childPid, 'SIGKILL')
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
      }
    }
    await this.#main.stop()
  }
}
