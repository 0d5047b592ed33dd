// Changes the data that the applications follow, and reads the state of the store to which they must converge.
import { Client, op } from '../../../src/client/index.ts'
import type { Prng } from '../../../src/lib/prng.ts'
import type { World } from './world.ts'

export const DATA = 'data/'
/** Every change of the data increments this key. */
export const TICK = `${DATA}tick`
export const ELECTION = 'boss'
/** The prefix of each application's own registration, and the key that they all register. */
export const MEMBERS = 'members/'
export const SHARED = 'instance'
/** Nobody follows the keys with this prefix. It sorts after all others. */
export const BULK = '~bulk/'
/** The keys that the recipes read. */
export const TIMEOUT = 'shop/timeout'
export const PRICE = 'prices/apple'
export const JOBS = 'queue/'

export interface StoreState {
  /** The values of all keys, except the bulk. */
  readonly values: ReadonlyMap<string, string>
  /** When the latest change of the data was sent. */
  readonly changedAtMs: number
  readonly leases: readonly string[]
  readonly electionToken: number | undefined
  readonly leaderName: string | undefined
}

export class Referee {
  client: Client
  readonly #world: World
  readonly #prng: Prng
  #tick = 0
  #changedAtMs = 0

  constructor(world: World, prng: Prng) {
    this.#world = world
    this.#prng = prng
    this.client = world.cluster.client()
  }

  /** The last tick that was sent. */
  get tick(): number {
    return this.#tick
  }

  /** Continues with a client that knows only the healthy nodes, so that the referee does not depend on recovery. */
  async avoid(node: string | undefined): Promise<void> {
    const old = this.client
    const endpoints = this.#world.cluster.endpoints.filter((url) => !url.includes(`//${node}.`))
    this.client = new Client({ endpoints, followAdvertised: false, timeoutMs: 10_000 })
    await old.close()
  }

  async change(): Promise<void> {
    const key = `${DATA}${this.#prng.below(4)}`
    const value = String(++this.#tick)
    this.#changedAtMs = this.#world.nowMs
    const other = this.#prng.chance(1, 3) ? this.client.delete(key) : this.client.put(key, value)
    const writes = [TICK, TIMEOUT, PRICE].map((name) => this.client.put(name, value))
    const job = { id: value, body: '', attempts: 0 }
    if (!this.#world.calm.aborted) writes.push(this.client.putJson(`${JOBS}${'0'.repeat(15)}/${value}`, job))
    await Promise.all([other, ...writes])
  }

  /** Writes more to unrelated keys than the nodes keep in memory for their watches. */
  async writeBulk(): Promise<void> {
    const puts = Array.from({ length: 100 }, (_, nth) => op.put(BULK + nth, 'x'.repeat(2_000)))
    for (let left = 25; left > 0; left--)
      await this.client
        .txn()
        .then(...puts)
        .commit()
  }

  /** Raises the revision with writes to an unrelated key. */
  async raiseRevision(by: number): Promise<void> {
    await Promise.all(Array.from({ length: by }, () => this.client.put('unrelated', '')))
  }

  /** Compacts the whole history, so that a watch that has fallen behind cannot resume. */
  async compact(): Promise<void> {
    await this.client.get(TICK)
    await this.client.compact(this.client.lastRevision)
  }

  async read(): Promise<StoreState> {
    const { client } = this
    const [{ entries }, leases, leader] = await Promise.all([
      client.page({ to: BULK }),
      client.leases(),
      client.election(ELECTION).leader(),
    ])
    return {
      values: new Map(entries.map((entry) => [entry.keyText, entry.text()])),
      changedAtMs: this.#changedAtMs,
      leases: leases.map(({ id }) => id),
      electionToken: leader?.token,
      leaderName: this.#world.cluster.leader,
    }
  }
}

/** Compares a copy of the keys under `prefix` with the store. Returns the difference, or undefined. */
export function differenceFrom(
  { values }: StoreState,
  prefix: string,
  copy: Iterable<readonly [unknown, { text(): string }]>,
): string | undefined {
  const held = [...copy].map(([key, entry]) => `${String(key)}=${entry.text()}`).toSorted()
  const stored = [...values].flatMap(([key, value]) => (key.startsWith(prefix) ? [`${key}=${value}`] : [])).toSorted()
  return held.join() === stored.join() ? undefined : `holds [${held.join()}] instead of [${stored.join()}]`
}
