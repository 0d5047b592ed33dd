// Runs real nodes on loopback: starts, kills, pauses and restarts `quorate serve`, and waits for conditions. Tests that
// kill nothing can run the nodes in-process, which is faster.
import { spawn } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { request } from 'undici'
import { assert } from '../../src/lib/assert.ts'
import type { NodeStatus } from '../../src/api/json/status.ts'
import { childEnvironment } from '../../src/cli/dev/dev-plan.ts'
import { IS_WINDOWS } from './systems.ts'
import { WAIT_MS } from './deadline.ts'
import { openPorts } from './leak-check.ts'
import { type Running, startLocally } from './local-node.ts'

/** The executable of this checkout. */
export const BIN = fileURLToPath(new URL('../../dist/cli/quorate.cjs', import.meta.url))
/** Pass this instead of an executable to run the node in the test process. It then cannot be killed or paused. */
export const LOCAL = 'local'
/** Holds a node's data directory. Its child processes inherit the variable, which identifies them even as orphans. */
export const NODE_VARIABLE = 'TEST_NODE_DIRECTORY'
/** Faster polling would take CPU time from the node that is starting. */
const READY_PAUSE_MS = 100

export interface HttpResponse {
  readonly status: number
  readonly body: Buffer
  readonly text: string
  readonly headers: Readonly<Record<string, string | string[] | undefined>>
}

export interface ClusterOptions {
  readonly nodes?: number
  readonly flags?: readonly string[]
  /** The executable for all nodes, or {@link LOCAL}. Defaults to this checkout's. */
  readonly bin?: string
  /** Where a node's data lives; by default in a temporary directory that is removed at the end. */
  readonly dataDir?: (name: string) => string
  /** Chooses the client and peer ports. Defaults to free ports of this process's block. */
  readonly ports?: PortSource
}

export type PortSource = (count: number) => Promise<number[]>

/**
 * Polls until the condition returns a value. The timeout error describes what was awaited, and that description may be
 * computed lazily.
 */
export async function until<T>(
  what: string | (() => string),
  condition: () => T | undefined | false | Promise<T | undefined | false>,
  pauseMs = 20,
): Promise<T> {
  const endMs = Date.now() + WAIT_MS
  for (;;) {
    const value = await condition()
    if (value !== undefined && value !== false) return value
    if (Date.now() > endMs) throw new Error(`waited ${WAIT_MS} ms in vain: ${typeof what === 'string' ? what : what()}`)
    await new Promise((resolve) => setTimeout(resolve, pauseMs))
  }
}

/**
 * Test ports lie below the kernel's ephemeral range, so a stopped node finds its port free when it starts. Each process
 * reserves its own block, because clusters in other processes start concurrently.
 */
const PORTS_FROM = 12_000
const PORTS_TO = 32_000
export const PORTS_A_BLOCK = 200

/** Resolves with a server on the port, or with undefined if the port is in use. */
export const listen = (port: number): Promise<Server | undefined> =>
  new Promise((resolve, reject) => {
    const server = createServer()
    server.once('error', (error: NodeJS.ErrnoException) => {
      // The failed handle counts as an open port until the close phase of this event-loop turn has run.
      if (error.code === 'EADDRINUSE') setImmediate(() => setImmediate(resolve, undefined))
      else reject(error)
    })
    server.listen(port, '127.0.0.1', () => resolve(server))
  })

export const stopListening = (server: Server): Promise<unknown> => new Promise((resolve) => server.close(resolve))

export async function isFree(port: number): Promise<boolean> {
  const server = await listen(port)
  if (server !== undefined) await stopListening(server)
  return server !== undefined
}

/**
 * Reserves consecutive blocks of ports and resolves with the first port. Listening on the first port of a block owns it
 * for the life of the process.
 */
export async function claimBlock(blocks = 1): Promise<number> {
  const claimed: Server[] = []
  for (let first = PORTS_FROM; first < PORTS_TO; first += PORTS_A_BLOCK) {
    const server = await listen(first)
    if (server === undefined) await Promise.all(claimed.splice(0).map(stopListening))
    else if (claimed.push(server.unref()) === blocks) return first - (blocks - 1) * PORTS_A_BLOCK
  }
  throw new Error(`there are no ${blocks} consecutive free blocks of ports between ${PORTS_FROM} and ${PORTS_TO}`)
}

let block: Promise<number> | undefined
let portsTaken = 0

async function freePorts(count: number): Promise<number[]> {
  const first = await (block ??= claimBlock())
  const ports: number[] = []
  while (ports.length < count) {
    const port = first + 1 + (portsTaken++ % (PORTS_A_BLOCK - 1))
    // An earlier holder of the block may have left running nodes.
    if (await isFree(port)) ports.push(port)
  }
  return ports
}

function startProcess(
  bin: string,
  args: readonly string[],
  env: Readonly<Record<string, string>>,
  print: (text: string) => void,
): Running {
  const child = spawn(process.execPath, [bin, 'serve', ...args], {
    stdio: ['ignore', 'ignore', 'pipe'],
    // Uses the same allocator setting as `quorate dev` and the container image.
    env: { ...childEnvironment(process.env), NO_COLOR: '1', ...env },
  })
  child.stderr.on('data', (chunk: Buffer) => print(chunk.toString()))
  return {
    pid: child.pid ?? 0,
    ended: new Promise((resolve) => child.once('close', (code, signal) => resolve(code ?? signal ?? 0))),
    get isRunning() {
      return child.exitCode === null && child.signalCode === null
    },
    signal(signal) {
      // Windows cannot suspend a process, and rejects the signal that resumes one.
      if (!IS_WINDOWS || signal !== 'SIGCONT') child.kill(signal)
    },
  }
}

function withLastFlags(args: readonly string[]): string[] {
  const isReplaced = (at: number): boolean => args[at]?.startsWith('--') === true && args.includes(args[at], at + 1)
  return args.filter((word, at) => !isReplaced(word.startsWith('--') ? at : at - 1))
}

/** One member: its process, when it runs, and its address. */
export class RealNode {
  readonly name: string
  readonly url: string
  readonly dataDir: string
  readonly args: readonly string[]
  /** The executable of the next start. */
  bin: string
  #running: Running | undefined
  #output = ''

  constructor(name: string, url: string, dataDir: string, args: readonly string[], bin = BIN) {
    this.name = name
    this.url = url
    this.dataDir = dataDir
    this.args = args
    this.bin = bin
  }

  /** The stderr output of this process and its predecessors. */
  get output(): string {
    return this.#output
  }

  get pid(): number {
    return this.#running?.pid ?? 0
  }

  /** A paused process also counts as running. */
  get isRunning(): boolean {
    return this.#running?.isRunning === true
  }

  start(extra: readonly string[] = [], env: Readonly<Record<string, string>> = {}): this {
    // A node rejects a repeated flag, so those in `extra` replace the usual ones.
    const args = withLastFlags([...this.args, ...extra])
    const print = (text: string): void => void (this.#output += text)
    this.#running =
      this.bin === LOCAL
        ? startLocally(args, env, print)
        : startProcess(this.bin, args, { ...env, [NODE_VARIABLE]: this.dataDir }, print)
    return this
  }

  signal(signal: NodeJS.Signals): void {
    this.#running?.signal(signal)
  }

  /** Resolves with the exit code, or the signal that ended it. */
  async exit(): Promise<number | string> {
    return (await this.#running?.ended) ?? 0
  }

  async stop(signal: NodeJS.Signals = this.bin === LOCAL ? 'SIGTERM' : 'SIGKILL'): Promise<number | string> {
    if (this.isRunning) {
      if (signal === 'SIGKILL') this.signal('SIGCONT')
      this.signal(signal)
    }
    return this.exit()
  }

  async http(
    method: 'GET' | 'PUT' | 'DELETE' | 'POST',
    path: string,
    body?: string | Uint8Array,
  ): Promise<HttpResponse> {
    const response = await request(`${this.url}${path}`, { method, body: body ?? null, headersTimeout: 70_000 })
    const bytes = Buffer.from(await response.body.arrayBuffer())
    return { status: response.statusCode, body: bytes, text: bytes.toString(), headers: response.headers }
  }

  async status(): Promise<NodeStatus | undefined> {
    try {
      const response = await this.http('GET', '/v1/status')
      return response.status === 200 ? (JSON.parse(response.text) as NodeStatus) : undefined
    } catch {
      return undefined
    }
  }

  ready(): Promise<unknown> {
    return until(
      () => `${this.name} is ready; its log ends with: ${this.#output.slice(-1_000)}`,
      async () => {
        const response = await this.http('GET', '/readyz').catch(() => undefined)
        return response?.status === 200
      },
      READY_PAUSE_MS,
    )
  }
}

interface NodeLocation {
  readonly name: string
  readonly dataDir: string
  readonly http: string
  readonly peer: string
}

const argsOf = ({ name, dataDir, http, peer }: NodeLocation, flags: readonly string[]): readonly string[] =>
  ['--name', name, '--data-dir', dataDir, '--listen', http, '--peer-listen', peer, '--ballast-size', '0'].concat(flags)

export class RealCluster {
  nodes: readonly RealNode[]
  readonly initialCluster: string
  readonly #folder: string
  readonly #ports: PortSource
  readonly #portsBefore = openPorts()

  private constructor(folder: string, nodes: readonly RealNode[], initialCluster: string, ports: PortSource) {
    this.#folder = folder
    this.#ports = ports
    this.nodes = nodes
    this.initialCluster = initialCluster
  }

  /** Prepares the members; `start` of each, or {@link RealCluster.start}, runs them. */
  static async create(options: ClusterOptions = {}): Promise<RealCluster> {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-cluster-'))
    const count = options.nodes ?? 3
    const portSource = options.ports ?? freePorts
    const ports = await portSource(2 * count)
    const names = Array.from({ length: count }, (_, at) => `n${at + 1}`)
    const initialCluster = names.map((name, at) => `${name}=127.0.0.1:${ports[2 * at + 1]}`).join(',')
    const nodes = names.map((name, at) => {
      const dataDir = options.dataDir?.(name) ?? join(folder, name)
      const [http, peer] = [`127.0.0.1:${ports[2 * at]}`, `127.0.0.1:${ports[2 * at + 1]}`]
      const flags = ['--initial-cluster', initialCluster, ...(options.flags ?? [])]
      return new RealNode(name, `http://${http}`, dataDir, argsOf({ name, dataDir, http, peer }, flags), options.bin)
    })
    return new RealCluster(folder, nodes, initialCluster, portSource)
  }

  static async start(options: ClusterOptions = {}): Promise<RealCluster> {
    const cluster = await RealCluster.create(options)
    try {
      await cluster.whole()
    } catch (error) {
      await cluster.close()
      throw error
    }
    return cluster
  }

  /** Prepares a node that joins the others when it is started. */
  async newcomer(name: string, flags: readonly string[] = []): Promise<RealNode> {
    const [http, peer] = (await this.#ports(2)).map((port) => `127.0.0.1:${port}`)
    const dataDir = join(this.#folder, name)
    const members = this.initialCluster.replaceAll(/[^,]+=/g, '')
    const node = new RealNode(
      name,
      `http://${http}`,
      dataDir,
      argsOf({ name, dataDir, http: http!, peer: peer! }, ['--join', members, ...flags]),
    )
    this.nodes = [...this.nodes, node]
    return node
  }

  /** Restores a shared cluster, so that all members are running and serving. */
  async whole(): Promise<void> {
    for (const node of this.nodes) {
      if (node.isRunning) node.signal('SIGCONT')
      else node.start()
    }
    await Promise.all(this.nodes.map((node) => node.ready()))
  }

  get urls(): string[] {
    return this.nodes.map((node) => node.url)
  }

  node(name: string): RealNode {
    const found = this.nodes.find((node) => node.name === name)
    if (found === undefined) throw new Error(`there is no node ${name}`)
    return found
  }

  /** Returns the leader of the highest term that any node reports. */
  leader(among: readonly RealNode[] = this.nodes): Promise<RealNode> {
    return until('there is a leader', async () => {
      const all = await Promise.all(among.map((node) => node.status()))
      const best = all.filter((status) => status !== undefined).sort((a, b) => b.term - a.term)[0]
      const leader = all.find((status) => status?.role === 'leader' && status.term === best?.term)
      return leader && this.node(leader.name)
    })
  }

  async followers(): Promise<RealNode[]> {
    const leader = await this.leader()
    return this.nodes.filter((node) => node !== leader)
  }

  /** Waits until all nodes report the same applied state. */
  converged(): Promise<unknown> {
    return until('all nodes have applied the same', async () => {
      const all = await Promise.all(this.nodes.map((node) => node.status()))
      return all.every(
        (status) =>
          status !== undefined && status.appliedIndex === all[0]?.appliedIndex && status.revision === all[0].revision,
      )
    })
  }

  async close(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.stop()))
    await rm(this.#folder, { recursive: true, force: true })
    const kept = openPorts() - this.#portsBefore
    assert(kept <= 0, `nodes in this process have closed and keep ${kept} ports`)
  }
}
