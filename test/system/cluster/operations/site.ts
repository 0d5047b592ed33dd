// The machines of a campaign, and the terminal of its operator: starts and stops machines, takes one down at random,
// and runs the built CLI.
import { execFile } from 'node:child_process'
import { readdir, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { expect } from 'vitest'
import type { ClusterStatus } from '../../../../src/api/json/status.ts'
import type { Prng } from '../../../../src/lib/prng.ts'
import { BIN, RealNode, until } from '../../../support/real-cluster.ts'
import { pauseFor } from '../../../support/scale.ts'
import { call, StoreCluster } from '../../../support/store-cluster.ts'

/** Well above the minute after which a command gives up without progress. */
const COMMAND_LIMIT_MS = 150_000
const ATTEMPTS = 4
export const POLL_MS = 250

export interface CommandResult {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

export const peerOf = ({ args }: RealNode): string => args[args.indexOf('--peer-listen') + 1]

export class Site {
  readonly cluster: StoreCluster
  /** The machine that the current step takes down at random, if any. */
  victim: string | undefined
  readonly #log: (line: string) => void
  /** Every node that has run, for its log. */
  readonly #nodes: Set<RealNode>
  /** The machines that have been started, and not stopped since. */
  readonly #started: Set<string>
  readonly #commands = new AbortController()
  #outage: { readonly end: () => void; readonly ended: Promise<void> } | undefined

  constructor(cluster: StoreCluster, log: (line: string) => void) {
    this.cluster = cluster
    this.#log = log
    this.#nodes = new Set(cluster.machines)
    this.#started = new Set(this.names)
  }

  get names(): string[] {
    return this.cluster.machines.map(({ name }) => name).sort()
  }

  /** The running machines that the current step does not take down at random. */
  get undisturbed(): string[] {
    return this.names.filter((name) => this.#started.has(name) && name !== this.victim)
  }

  get directory(): string {
    return dirname(this.cluster.machines[0].dataDir)
  }

  get logs(): string {
    return [...this.#nodes].map(({ output }) => output).join('')
  }

  /** The URLs of a store on the machines that run. */
  urls(offset: number): string[] {
    return this.cluster.responsive.map(({ name }) => this.cluster.url({ offset }, name))
  }

  start(name: string): void {
    if (this.#started.has(name)) return
    this.#log(`start ${name}`)
    this.#started.add(name)
    this.cluster.resume(name)
  }

  async stop(name: string, how: 'crash' | 'stop'): Promise<void> {
    this.checkRunning()
    this.#log(`${how} ${name}`)
    this.#started.delete(name)
    if (how === 'crash') await this.cluster.kill(name)
    // A process that has only just been started does not handle signals yet.
    else expect([0, 'SIGTERM'], `the exit of ${name}`).toContain(await this.cluster.machine(name).stop('SIGTERM'))
  }

  /** Call it before a command that makes the machine exit. */
  expectExit(name: string): void {
    this.#started.delete(name)
  }

  checkRunning(): void {
    const exited = [...this.#started].filter((name) => !this.cluster.machine(name).isRunning)
    expect(exited, 'machines that have exited unexpectedly').toEqual([])
  }

  /** Deletes the data of a stopped machine, except the entry `keep`. */
  async wipe(name: string, keep?: string): Promise<void> {
    const { dataDir } = this.cluster.machine(name)
    this.#log(`wipe ${name}${keep === undefined ? '' : `, except ${keep}`}`)
    for (const entry of await readdir(dataDir)) if (entry !== keep) await rm(join(dataDir, entry), { recursive: true })
  }

  /** Prepares a machine at a new address. If the name exists, that machine must be stopped, and keeps its data. */
  async place(name: string): Promise<void> {
    this.forget(name)
    this.#nodes.add(await this.cluster.newcomer(name))
  }

  forget(name: string): void {
    this.cluster.main.nodes = this.cluster.machines.filter((machine) => machine.name !== name)
  }

  /** Changes the command of a stopped machine, so that it looks for its cluster at these addresses. */
  setJoin(name: string, peers: string): void {
    const { url, dataDir, args } = this.cluster.machine(name)
    const at = args.findIndex((word) => word === '--join' || word === '--initial-cluster')
    const node = new RealNode(name, url, dataDir, args.toSpliced(at, 2, '--join', peers))
    this.forget(name)
    this.cluster.main.nodes = [...this.cluster.machines, node]
    this.#nodes.add(node)
  }

  /**
   * In two of three steps, takes one of the machines down, either now or during the next commands. It returns after a
   * few seconds, or at the end of the step.
   */
  async disturb(prng: Prng, candidates: readonly string[]): Promise<void> {
    const [isDisturbed, victim] = [prng.chance(2, 3), candidates[prng.below(candidates.length)]]
    const [delayMs, how] = [prng.chance(1, 2) ? 0 : prng.between(100, 2_000), prng.chance(2, 3) ? 'crash' : 'stop']
    const durationMs = prng.between(500, 8_000)
    if (!isDisturbed) return
    this.victim = victim
    let end
    const isEnded = new Promise<void>((resolve) => (end = resolve))
    const down = Promise.race([pauseFor(delayMs), isEnded]).then(() => this.stop(victim, how))
    const ended = down.then(() => Promise.race([pauseFor(durationMs), isEnded])).then(() => this.start(victim))
    // `endOutage` reports a failure.
    ended.catch(() => {})
    this.#outage = { end, ended }
    if (delayMs === 0) await down
  }

  async endOutage(): Promise<void> {
    this.#outage?.end()
    await this.#outage?.ended
    this.#outage = undefined
  }

  /** Runs a command, which must end. Commands that use the cluster get the addresses of all machines. */
  async quorate(...args: string[]): Promise<CommandResult> {
    const env = {
      ...process.env,
      NO_COLOR: '1',
      QUORATE_ENDPOINTS: this.cluster.main.urls.join(),
      QUORATE_TIMEOUT: '30s',
    }
    const options = { env, cwd: this.directory, timeout: COMMAND_LIMIT_MS, killSignal: 'SIGKILL' as const }
    this.#log(`quorate ${args.join(' ')}`)
    const result = await new Promise<CommandResult>((resolve) => {
      const { signal } = this.#commands
      execFile(process.execPath, [BIN, ...args], { ...options, signal }, (error, stdout, stderr) =>
        resolve({ code: error === null ? 0 : error.code, stdout, stderr }),
      )
    })
    if (result.code !== 0) this.#log(`  exit code ${result.code}: ${result.stderr.trim()}`)
    expect(result.code, `the exit code of quorate ${args.join(' ')}, which must end`).toBeTypeOf('number')
    return result
  }

  /**
   * Runs a command until it succeeds. It may fail only in a step that takes a machine down. The operator then starts
   * that machine, and repeats the command unless `hasTakenEffect`.
   */
  async insist(
    args: readonly string[],
    hasTakenEffect?: (result: CommandResult) => Promise<boolean>,
  ): Promise<CommandResult> {
    for (let attempt = 1; ; attempt++) {
      const result = await this.quorate(...args)
      if (result.code === 0) return result
      if (this.victim === undefined || attempt === ATTEMPTS)
        throw new Error(`quorate ${args.join(' ')} exited with ${result.code}: ${result.stderr}`)
      await this.endOutage()
      await this.cluster.machine(this.victim).ready()
      if (await hasTakenEffect?.(result)) return result
      await pauseFor(1_000 * attempt)
    }
  }

  /** The members of a store, according to its own leader and not to the catalog. */
  membersOf(offset: number): Promise<ClusterStatus['members']> {
    return until(`the store at offset ${offset} has a leader`, async () => {
      for (const name of this.undisturbed) {
        const url = `${this.cluster.url({ offset }, name)}/v1/cluster`
        const response = await call<ClusterStatus>('GET', url, { timeoutMs: 3_000 }).catch(() => undefined)
        if (typeof response?.json?.tolerance === 'number') return response.json.members
      }
      await pauseFor(POLL_MS)
      return undefined
    })
  }

  async close(): Promise<void> {
    this.#commands.abort()
    await Promise.allSettled([this.endOutage()])
    await this.cluster.close()
  }
}
