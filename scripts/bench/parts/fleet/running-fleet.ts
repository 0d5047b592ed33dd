// Three Quorate nodes, the processes that host their clients, and an operator's client that observes them.
import { setTimeout as pause } from 'node:timers/promises'
import type * as Published from '../../../../src/client/index.ts'
import { temporaryFolder } from '../../cleanup.ts'
import { monotonicMs } from '../../load/commands.ts'
import type { FleetHostCommands } from '../../load/fleet-host.ts'
import { GeneratorProcess, typeScriptProgram } from '../../load/generator-process.ts'
import type { RunningSystem, System } from '../../systems/system.ts'

export const HOSTS = 4

const HOST = new URL('../../load/fleet-host.ts', import.meta.url)
const REGISTRATIONS = 'services/'
const MIRRORED = { prefix: 'config/', keys: 10 }
const VERSION_KEY = `${MIRRORED.prefix}0`
const START_MS_MAX = 300_000
/** The limit for the operator's calls and for queries to a host. An overloaded fleet makes both slow. */
const CALL_MS_MAX = 60_000
const POLL_MS = 500

/** A change of a mirrored key. */
export interface MirroredChange {
  readonly version: number
  readonly sentAtMs: number
  readonly acknowledgedAtMs: number
}

export class RunningFleet {
  readonly clients: number
  readonly system: RunningSystem
  readonly #operator: Published.Client
  readonly #hosts = Array.from(
    { length: HOSTS },
    () => new GeneratorProcess<FleetHostCommands>(...typeScriptProgram(HOST)),
  )
  #version = 0

  private constructor(clients: number, system: RunningSystem, operator: Published.Client) {
    this.clients = clients
    this.system = system
    this.#operator = operator
  }

  /** Resolves when every client is registered and has loaded its mirror. The clients are those of the same build. */
  static async start(build: System, clients: number): Promise<RunningFleet> {
    const { Client }: typeof Published = await import(build.clientModule!)
    const system = await build.start(temporaryFolder('fleet'), { nodes: 3 })
    // A real fleet is not configured with the leader first.
    const endpoints = system.nodes.toSorted((a, b) => a.name.localeCompare(b.name)).map(({ url }) => url)
    const fleet = new RunningFleet(clients, system, new Client({ endpoints }))
    try {
      await fleet.#populate(build.clientModule!, endpoints)
      return fleet
    } catch (error) {
      await fleet.stop()
      throw error
    }
  }

  get hostPids(): number[] {
    return this.#hosts.map(({ pid }) => pid)
  }

  /** Writes a key that no client mirrors, and returns its revision. */
  async writeMarker(): Promise<number> {
    return this.#write('marker', '')
  }

  async change(): Promise<MirroredChange> {
    const [version, sentAtMs] = [++this.#version, monotonicMs()]
    await this.#write(VERSION_KEY, String(version))
    return { version, sentAtMs, acknowledgedAtMs: monotonicMs() }
  }

  /** Returns each mirror's delay from the sending of a change. It is infinite if the change has not arrived. */
  async delaysMs({ version, sentAtMs }: MirroredChange): Promise<number[]> {
    const arrivals = await Promise.all(this.#hosts.map((host) => host.call('arrivalsMs', version, CALL_MS_MAX)))
    const delays = arrivals.flat().map((atMs) => atMs - sentAtMs)
    return Array.from({ length: this.clients }, (_, at) => delays[at] ?? Infinity)
  }

  /** Counts the registrations that are missing, or that were created again after `revision`. */
  async expiredSince(revision: number): Promise<number> {
    let kept = 0
    for await (const entry of this.#operator.list(REGISTRATIONS, { timeoutMs: CALL_MS_MAX }))
      if (entry.createRevision < revision) kept++
    return this.clients - kept
  }

  /** Waits until every client has the latest change and reports no problem. Returns false if `endMs` comes first. */
  async becomesHealthy(endMs: number): Promise<boolean> {
    for (;;) {
      const counts = await Promise.all(this.#hosts.map((host) => host.call('unhealthy', this.#version, CALL_MS_MAX)))
      if (counts.every((count) => count === 0)) return true
      if (monotonicMs() > endMs) return false
      await pause(POLL_MS)
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#hosts.map((host) => host.stop()))
    await Promise.all([this.#operator.close(), this.system.stop()])
  }

  /** Retries with the default timeout, because a longer one would make the client slower to leave a frozen node. */
  async #write(key: string, value: string): Promise<number> {
    const endMs = monotonicMs() + CALL_MS_MAX
    for (;;) {
      try {
        return (await this.#operator.put(key, value)).revision
      } catch (error) {
        if (monotonicMs() > endMs) throw error
        await pause(POLL_MS)
      }
    }
  }

  async #populate(clientModule: string, endpoints: readonly string[]): Promise<void> {
    for (let key = 0; key < MIRRORED.keys; key++) await this.#operator.put(`${MIRRORED.prefix}${key}`, '0')
    const common = { clientModule, endpoints, mirroredPrefix: MIRRORED.prefix, versionKey: VERSION_KEY }
    await Promise.all(
      this.#hosts.map((host, at) => {
        const own = { clients: Math.floor((this.clients + at) / HOSTS), registrationPrefix: `${REGISTRATIONS}${at}/` }
        return host.call('start', { ...common, ...own }, START_MS_MAX)
      }),
    )
  }
}
