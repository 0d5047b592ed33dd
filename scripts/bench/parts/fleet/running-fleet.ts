// Three nodes, the processes that host their clients, and an operator's client that observes them.
import { readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { prepareCertificates } from '../../../../src/cli/dev/dev-certificates.ts'
import { temporaryFolder } from '../../cleanup.ts'
import { monotonicMs } from '../../load/commands.ts'
import type { FleetHostCommands } from '../../load/fleet/host.ts'
import { GeneratorProcess, typeScriptProgram } from '../../load/generator-process.ts'
import type { MemberOptions } from '../../load/fleet/member.ts'
import type { Dialect } from '../../load/requests.ts'
import { cpuMicros, exitedChildrenMicros } from '../../measure.ts'
import { freePortBlock } from '../../systems/server-process.ts'
import type { RunningSystem, System } from '../../systems/system.ts'
import { etcdOperator, quorateOperator, type FleetOperator } from './operator.ts'

export const HOSTS = 4

const HOST = new URL('../../load/fleet/host.ts', import.meta.url)
const REGISTRATIONS = 'services/'
const MIRRORED = { prefix: 'config/', keys: 10 }
const VERSION_KEY = `${MIRRORED.prefix}0`
/** The limit for the operator's calls and for queries to a host. An overloaded fleet makes both slow. */
const CALL_MS_MAX = 60_000
const POLL_MS = 500
const RETRY_MS = 50

/** A store, and the way in which its clients connect. */
export interface FleetSetup {
  readonly store: System
  readonly dialect: Dialect
  /** The location of the client library. */
  readonly module: string
  readonly hasTls: boolean
}

/** A change of a mirrored key. */
export interface MirroredChange {
  readonly version: number
  readonly sentAtMs: number
}

/** CPU times in microseconds. */
export type FleetCpu = Readonly<Record<'servers' | 'clients', number>>

type Connection = MemberOptions & { readonly dialect: Dialect }

const cpuOf = (pids: readonly number[]): number => pids.reduce((sum, pid) => sum + cpuMicros(pid), 0)

export class RunningFleet {
  readonly system: RunningSystem
  readonly #clients: number
  readonly #operator: FleetOperator
  readonly #connection: Connection
  readonly #stopping = new AbortController()
  readonly #hosts = Array.from(
    { length: HOSTS },
    () => new GeneratorProcess<FleetHostCommands>(...typeScriptProgram(HOST)),
  )
  #version = 0

  private constructor(clients: number, system: RunningSystem, operator: FleetOperator, connection: Connection) {
    this.system = system
    this.#clients = clients
    this.#operator = operator
    this.#connection = connection
  }

  /** Starts the nodes and the hosts, but no clients. */
  static async start({ store, dialect, module, hasTls }: FleetSetup, clients: number): Promise<RunningFleet> {
    const folder = temporaryFolder('fleet')
    const certificates = hasTls ? await prepareCertificates(folder) : undefined
    // A port that the kernel has chosen could go to a client's connection while its node restarts.
    const system = await store.start(folder, { nodes: 3, certificates, ports: await freePortBlock(9, [0]) })
    // A real fleet is not configured with the leader first.
    const nodes = system.nodes.toSorted((a, b) => a.name.localeCompare(b.name))
    const operator = dialect === 'etcd' ? etcdOperator(system.urls) : await quorateOperator(module, system.urls)
    return new RunningFleet(clients, system, operator, {
      dialect,
      module,
      endpoints: nodes.map(({ url, tlsUrl }) => tlsUrl ?? url),
      ca: certificates && readFileSync(certificates.caFile, 'utf8'),
      mirroredPrefix: MIRRORED.prefix,
    })
  }

  get hostPids(): number[] {
    return this.#hosts.map(({ pid }) => pid)
  }

  /** Resolves when every client is registered and has loaded its mirror. Returns the negotiated TLS groups. */
  async startClients(timeoutMs: number): Promise<string[]> {
    for (let key = 0; key < MIRRORED.keys; key++) await this.#write(`${MIRRORED.prefix}${key}`, '0')
    const groups = await Promise.all(
      this.#hosts.map((host, at) => {
        const own = { clients: Math.floor((this.#clients + at) / HOSTS), registrationPrefix: `${REGISTRATIONS}${at}/` }
        return host.call('start', { ...this.#connection, ...own, versionKey: VERSION_KEY }, timeoutMs)
      }),
    )
    return [...new Set(groups.flat())]
  }

  /** Rejects when the fleet is stopped, so that an abandoned fault restarts no node. */
  async pause(ms: number): Promise<void> {
    await pause(ms, undefined, { signal: this.#stopping.signal })
  }

  /** Take two readings and subtract. Nodes are the only child processes that exit in between. */
  cpuMicros(): FleetCpu {
    const running = this.system.nodes.filter(({ process }) => process.isRunning).map(({ process }) => process.pid)
    return { servers: cpuOf(running) + exitedChildrenMicros(), clients: cpuOf(this.hostPids) }
  }

  /** Writes a key that no client mirrors, and returns its revision. */
  async writeMarker(): Promise<number> {
    return this.#write('marker', '')
  }

  async change(): Promise<MirroredChange> {
    const [version, sentAtMs] = [++this.#version, monotonicMs()]
    await this.#write(VERSION_KEY, String(version))
    return { version, sentAtMs }
  }

  /** Returns the delays from the sending of a change, for the mirrors that have it. */
  async delaysMs({ version, sentAtMs }: MirroredChange): Promise<number[]> {
    const arrivals = await Promise.all(this.#hosts.map((host) => host.call('arrivalsMs', version, CALL_MS_MAX)))
    return arrivals.flat().map((atMs) => atMs - sentAtMs)
  }

  /** Counts the TLS handshakes that the clients completed in this period. Returns undefined without TLS. */
  async handshakes(fromMs: number, toMs: number): Promise<number | undefined> {
    if (this.#connection.ca === undefined) return undefined
    const counts = await Promise.all(this.#hosts.map((host) => host.call('handshakes', { fromMs, toMs }, CALL_MS_MAX)))
    return counts.reduce((a, b) => a + b)
  }

  /** Counts the registrations that are missing, or that were created again after `revision`. */
  async expiredSince(revision: number): Promise<number> {
    const revisions = await this.#retry(() => this.#operator.createRevisions(REGISTRATIONS))
    return this.#clients - revisions.filter((created) => created < revision).length
  }

  /** Counts the clients that lack the latest change or report a problem at `endMs`. Returns early if there are none. */
  async unhealthyAt(endMs: number): Promise<number> {
    for (;;) {
      const counts = await Promise.all(this.#hosts.map((host) => host.call('unhealthy', this.#version, CALL_MS_MAX)))
      const total = counts.reduce((a, b) => a + b)
      if (total === 0 || monotonicMs() > endMs) return total
      await this.pause(POLL_MS)
    }
  }

  async stopClients(): Promise<void> {
    await Promise.all(this.#hosts.map((host) => host.stop()))
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.stopClients()
    await Promise.all([this.#operator.close(), this.system.stop()])
  }

  #write(key: string, value: string): Promise<number> {
    return this.#retry(() => this.#operator.put(key, value))
  }

  /** One call with a long timeout would be slower to leave a frozen node. */
  async #retry<T>(call: () => Promise<T>): Promise<T> {
    const endMs = monotonicMs() + CALL_MS_MAX
    for (;;) {
      try {
        return await call()
      } catch (error) {
        if (monotonicMs() > endMs) throw error
        await this.pause(RETRY_MS)
      }
    }
  }
}
