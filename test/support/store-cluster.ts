// Runs a cluster of real processes that hosts stores: reserves their ports, creates them and waits for them, and kills
// or freezes whole machines.
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { request } from 'undici'
import type {
  CreatedStore,
  CreateStoreOptions,
  StoreList,
  StoreLocation,
  StoreStatus,
} from '../../src/api/json/stores.ts'
import { STORE_LIMITS, storeMemberName, withoutShard } from '../../src/api/stores.ts'
import {
  claimBlock,
  isFree,
  PORTS_A_BLOCK,
  RealCluster,
  until,
  type ClusterOptions,
  type RealNode,
} from './real-cluster.ts'
import { pauseFor } from './scale.ts'
import { signalAll, type StoreProcess, storeProcesses } from './store-processes.ts'

/** The highest port offset that is reserved. A cluster can therefore create 19 stores in its lifetime. */
export const OFFSET_MAX = 1_900
const REQUEST_TIMEOUT_MS = 40_000
/** A listing involves every process of the cluster, so polling it rapidly would delay what is being waited for. */
const LIST_PAUSE_MS = 200
/**
 * A dozen nodes share a few cores. A membership change needs a response from every member within one election timeout,
 * so it would stall with the default timeout.
 */
const FLAGS = ['--heartbeat-ms', '200', '--election-timeout-ms', '1000', '--log-segment-size', '4MiB']

let blocks: Promise<number> | undefined
let portsTaken = 0

/** Returns ports that are also free at every offset. */
async function portsWithOffsets(count: number): Promise<number[]> {
  const { offsetStep } = STORE_LIMITS
  const first = await (blocks ??= claimBlock((OFFSET_MAX + offsetStep) / PORTS_A_BLOCK))
  const ports: number[] = []
  for (let tried = 1; ports.length < count; tried++) {
    if (tried === offsetStep) throw new Error(`fewer than ${count} ports after ${first} are free at every offset`)
    const port = first + 1 + (portsTaken++ % (offsetStep - 1))
    const needed = Array.from({ length: OFFSET_MAX / offsetStep + 1 }, (_, at) => port + at * offsetStep)
    if ((await Promise.all(needed.map(isFree))).every(Boolean)) ports.push(port)
  }
  return ports
}

export interface CallOptions {
  /** A string is sent as it is, and anything else as JSON. */
  readonly body?: unknown
  readonly token?: string | null | undefined
  readonly timeoutMs?: number
}

export interface CallResult<Body> {
  readonly status: number
  readonly text: string
  /** Undefined unless the response is JSON. */
  readonly json: Body
  readonly headers: Readonly<Record<string, string | string[] | undefined>>
}

/** Sends one request over a new connection, so that it never reaches a port's previous listener. */
export async function call<Body = unknown>(
  method: 'GET' | 'PUT' | 'DELETE' | 'POST',
  url: string,
  { body, token, timeoutMs = REQUEST_TIMEOUT_MS }: CallOptions = {},
): Promise<CallResult<Body>> {
  const response = await request(url, {
    method,
    body: body === undefined || typeof body === 'string' ? (body ?? null) : JSON.stringify(body),
    headers: typeof token === 'string' ? { authorization: `Bearer ${token}` } : {},
    signal: AbortSignal.timeout(timeoutMs),
    reset: true,
  })
  const { statusCode: status, headers } = response
  const text = await response.body.text()
  const isJson = /^application\/(?:problem\+)?json/.test(String(headers['content-type']))
  return { status, text, headers, json: (isJson ? JSON.parse(text) : undefined) as Body }
}

/** Like {@link call}, but retries while the port is closed or the store has no leader. */
export function callWhenAvailable<Body = unknown>(...args: Parameters<typeof call>): Promise<CallResult<Body>> {
  let last = ''
  return until(
    () => `${args[0]} ${args[1]} is served; the last result was ${last}`,
    async () => {
      try {
        const response = await call<Body>(...args)
        last = `${response.status} ${response.text}`
        return response.status !== 503 && response.status !== 504 && response
      } catch (error) {
        last = String(error)
        return false
      }
    },
  )
}

export type ReadyStore = StoreStatus & { readonly token: string | null }

const sorted = (names: readonly string[] | null): string => [...(names ?? [])].sort().join()

/** Whether exactly the intended machines vote in the store and run it. */
export const isSettled = ({ health, machines, voters, nodes }: StoreStatus): boolean =>
  health === 'healthy' &&
  sorted(voters) === sorted(machines) &&
  sorted(nodes.map(({ machine }) => machine)) === sorted(machines)

export class StoreCluster {
  readonly main: RealCluster
  /** The admin token of `main`. Set it when accounts are enabled. */
  token: string | undefined
  readonly #frozen = new Set<RealNode>()

  private constructor(main: RealCluster) {
    this.main = main
  }

  /** Prepares the machines without starting them. */
  static async create(options: ClusterOptions = {}): Promise<StoreCluster> {
    const flags = [...FLAGS, ...(options.flags ?? [])]
    return new StoreCluster(await RealCluster.create({ ...options, flags, ports: portsWithOffsets }))
  }

  /** Resolves when every machine can host stores. `token` is needed with `--admin-token-file`. */
  static async start(options: ClusterOptions & { readonly token?: string } = {}): Promise<StoreCluster> {
    const cluster = await StoreCluster.create(options)
    cluster.token = options.token
    try {
      await cluster.startAll()
    } catch (error) {
      await cluster.close()
      throw error
    }
    return cluster
  }

  get machines(): readonly RealNode[] {
    return this.main.nodes
  }

  machine(name: string): RealNode {
    return this.main.node(name)
  }

  /** Prepares a machine that joins the others when it is started. */
  newcomer(name: string, flags: readonly string[] = []): Promise<RealNode> {
    return this.main.newcomer(name, [...FLAGS, ...flags])
  }

  /** The machines that are neither stopped nor frozen. */
  get responsive(): RealNode[] {
    return this.machines.filter((machine) => machine.isRunning && !this.#frozen.has(machine))
  }

  /** The store's URL on a machine, which either hosts the store or relays to it. */
  url({ offset }: Pick<StoreLocation, 'offset'>, machine: string): string {
    return this.machine(machine).url.replace(/\d+$/, (port) => String(Number(port) + offset))
  }

  urls(store: Pick<StoreLocation, 'offset'>): string[] {
    return this.machines.map(({ name }) => this.url(store, name))
  }

  /** Sends a request to `main` with its admin token, by default through the first responsive machine. */
  admin<Body = unknown>(
    method: Parameters<typeof call>[0],
    path: string,
    body?: unknown,
    via = this.responsive[0]!,
  ): Promise<CallResult<Body>> {
    return call<Body>(method, `${via.url}${path}`, { body, token: this.token })
  }

  /** Like {@link StoreCluster.admin}, but retries during elections and throws unless the request succeeds. */
  async succeed<Body = unknown>(
    ...[method, path, body, via = this.responsive[0]!]: Parameters<StoreCluster['admin']>
  ): Promise<Body> {
    const response = await callWhenAvailable<Body>(method, `${via.url}${path}`, { body, token: this.token })
    if (response.status >= 300) throw new Error(`${method} ${path} returned ${response.status} ${response.text}`)
    return response.json
  }

  list(via?: RealNode): Promise<StoreList> {
    return this.succeed<StoreList>('GET', '/v1/stores', undefined, via)
  }

  /** Polls the list of stores until the condition returns a value. */
  untilList<T>(what: string, condition: (list: StoreList) => T | undefined | false): Promise<T> {
    let list: StoreList | undefined
    return until(
      () => `${what}; the last list was ${JSON.stringify(list)}`,
      async () => {
        if (list !== undefined) await pauseFor(LIST_PAUSE_MS)
        return condition((list = await this.list()))
      },
    )
  }

  /** Waits until a store or a single shard meets the condition, by default {@link isSettled}. */
  waitFor(name: string, condition: (store: StoreStatus) => boolean = isSettled): Promise<StoreStatus> {
    return this.untilList(`the store ${name} satisfies ${condition.toString()}`, ({ stores }) =>
      stores.find((store) => store.name === name && condition(store)),
    )
  }

  /** Waits until the store is settled and can be reached through every responsive machine. */
  async ready(name: string): Promise<StoreStatus> {
    const store = await this.waitFor(name)
    for (const machine of this.responsive) {
      await until(`${name} is ready through ${machine.name}`, async () => {
        const response = await call('GET', `${this.url(store, machine.name)}/readyz`).catch(() => undefined)
        return response?.status === 200
      })
    }
    return store
  }

  /** Waits until a machine has led the store. It reads the log, because a later election may choose another leader. */
  async hasLed(store: string, machine: string): Promise<void> {
    const marks = [`"node":"${storeMemberName(store, machine)}"`, '"role":"leader"']
    const isElected = (line: string): boolean => marks.every((mark) => line.includes(mark))
    await until(`${machine} has led ${store}`, () => this.machine(machine).output.split('\n').some(isElected))
  }

  async createStore(name: string, options: CreateStoreOptions = {}): Promise<ReadyStore> {
    const { token } = await this.succeed<CreatedStore>('PUT', `/v1/stores/${name}`, options)
    return { ...(await this.ready(name)), token }
  }

  async createShards(name: string, shards: number): Promise<ReadyStore[]> {
    const { token } = await this.succeed<CreatedStore>('PUT', `/v1/stores/${name}`, { shards })
    const shard = async (index: number): Promise<ReadyStore> => ({ ...(await this.ready(`${name}.${index}`)), token })
    return Promise.all(Array.from({ length: shards }, (_, index) => shard(index)))
  }

  /** Moves a store, and waits until it is settled on its new machines. */
  async moveStore(name: string, from: string, to: string): Promise<StoreStatus> {
    await this.succeed('POST', `/v1/stores/${name}/move`, { from, to })
    await this.waitFor(name, ({ machines }) => machines.includes(to) && !machines.includes(from))
    return this.ready(name)
  }

  /** Drops a store or a set of shards, and waits until its processes have exited. */
  async dropStore(name: string): Promise<void> {
    await this.succeed('DELETE', `/v1/stores/${name}`)
    await until(`no process runs ${name}`, () => this.children().every(({ store }) => withoutShard(store) !== name))
  }

  /** Writes a key through a machine. The write may be retried, and so applied more than once. */
  async put(store: Pick<StoreLocation, 'offset'>, machine: string, key: string, value: string): Promise<void> {
    const url = `${this.url(store, machine)}/v1/kv/${key}`
    const { status, text } = await callWhenAvailable('PUT', url, { body: value })
    if (status >= 300) throw new Error(`PUT ${url} returned ${status} ${text}`)
  }

  /** Reads a key through a machine. Resolves with undefined if the key does not exist. */
  async get(store: Pick<StoreLocation, 'offset'>, machine: string, key: string): Promise<string | undefined> {
    const url = `${this.url(store, machine)}/v1/kv/${key}`
    const { status, text } = await callWhenAvailable('GET', url)
    if (status !== 200 && status !== 404) throw new Error(`GET ${url} returned ${status} ${text}`)
    return status === 200 ? text : undefined
  }

  /** The store's directory on a machine. It contains `node` and the copies that were set aside. */
  directory({ id }: Pick<StoreLocation, 'id'>, machine: string): string {
    return join(this.machine(machine).dataDir, 'stores', id)
  }

  /** Lists the store's copies that a machine has set aside. */
  previousCopies(store: Pick<StoreLocation, 'id'>, machine: string): string[] {
    const directory = this.directory(store, machine)
    return existsSync(directory) ? readdirSync(directory).filter((name) => name.startsWith('previous-')) : []
  }

  /** Lists the processes that run stores. */
  children({ store, machine }: { readonly store?: string; readonly machine?: string } = {}): StoreProcess[] {
    return storeProcesses(machine === undefined ? this.machines : [this.machine(machine)]).filter(
      (child) => store === undefined || child.store === store,
    )
  }

  /** Kills a machine's node and all its children, like a power failure. */
  async kill(name: string): Promise<void> {
    const machine = this.machine(name)
    this.#frozen.delete(machine)
    machine.signal('SIGKILL')
    await until(`all processes of ${name} have exited`, () => {
      // The order of the checks matters: the node may start another child until it has exited.
      const hasExited = !machine.isRunning
      const children = this.children({ machine: name })
      signalAll(children, 'SIGKILL')
      return hasExited && children.length === 0
    })
    await machine.exit()
  }

  /** Suspends a machine's node and all its children. */
  freeze(name: string): void {
    this.#frozen.add(this.machine(name))
    this.#signal(name, 'SIGSTOP')
  }

  /** Starts or resumes a machine, and does not wait for it. */
  resume(name: string): void {
    const machine = this.machine(name)
    this.#frozen.delete(machine)
    if (machine.isRunning) this.#signal(name, 'SIGCONT')
    else machine.start()
  }

  /** Starts or resumes every machine, and waits until all can host stores. */
  async startAll(): Promise<void> {
    for (const { name } of this.machines) this.resume(name)
    await Promise.all(this.machines.map((machine) => machine.ready()))
    await until('the cluster has its final version', async () => {
      const { bootstrapping } = await this.succeed<{ readonly bootstrapping?: boolean }>('GET', '/v1/cluster')
      return bootstrapping !== true
    })
    await this.untilList(
      'all machines are available',
      ({ current, machines }) => current && machines.every(({ available }) => available),
    )
  }

  async close(): Promise<void> {
    await Promise.all(this.machines.map(({ name }) => this.kill(name)))
    await this.main.close()
  }

  #signal(name: string, signal: NodeJS.Signals): void {
    this.machine(name).signal(signal)
    signalAll(this.children({ machine: name }), signal)
  }
}
