// A mirror that starts at one member and can reach all others. It must be as fresh as the guarantees say while it is
// current, and keep receiving changes.
import type { Client, Mirror } from '../../../../src/client/index.ts'
import type { Prng } from '../../../../src/lib/prng.ts'
import type { SimulatedCluster } from '../cluster.ts'
import { simulatedClient } from '../library-client.ts'
import type { Member } from '../member.ts'
import { SimulatedHttp } from '../simulated-http.ts'

const STALE_MS_MAX = 20_000
const SILENT_MS_MAX = 20_000

export class MirrorCheck {
  readonly #cluster: SimulatedCluster
  readonly #name: string
  readonly #client: Client
  readonly #mirror: Mirror
  /** The revisions that the mirror lacks, with the times at which some node had applied them. */
  readonly #missing: { revision: number; atMs: number }[] = []
  #latest: { revision: number; atMs: number }

  constructor(cluster: SimulatedCluster, prng: Prng, first: Member) {
    const endpoints = [...new Set([first.name, ...cluster.names])].map((name) => `http://${name}`)
    const transport = new SimulatedHttp(cluster, prng.fork('http'))
    this.#cluster = cluster
    this.#name = `the mirror that started at ${first.name}`
    this.#client = simulatedClient(cluster, prng, transport, false, { endpoints, readFrom: 'first' })
    this.#mirror = this.#client.mirror({ prefix: 'tick/', keysOnly: true, onProblem: () => {} })
    this.#latest = { revision: 0, atMs: cluster.world.nowMs }
  }

  get isCurrent(): boolean {
    return this.#mirror.isCurrent
  }

  check(): void {
    const { world, observer, worst } = this.#cluster
    const { nowMs } = world
    const { revision, isCurrent } = this.#mirror
    this.#missing.push({ revision: observer.revisionMax, atMs: nowMs })
    while (this.#missing.length > 0 && this.#missing[0]!.revision <= revision) this.#missing.shift()
    if (revision > this.#latest.revision) this.#latest = { revision, atMs: nowMs }
    const staleMs = isCurrent ? nowMs - (this.#missing[0]?.atMs ?? nowMs) : 0
    const silentMs = nowMs - this.#latest.atMs
    worst.note('stale-mirror', staleMs)
    worst.note('silent-mirror', silentMs)
    if (staleMs > STALE_MS_MAX) world.violate(`${this.#name} is current, but ${staleMs} ms out of date`)
    if (silentMs > SILENT_MS_MAX) world.violate(`${this.#name} has received no change for ${silentMs} ms`)
  }

  close(): void {
    void this.#client.close()
  }
}
