// The writes of the campaign. Every put has a unique value, so equal contents imply the same last put of each key.
import { expect } from 'vitest'
import { NO_CONDITION, type ClientCommand, type PutCommand } from '../../../src/api/commands.ts'
import { QuorateError } from '../../../src/api/errors.ts'
import { KV_LIMITS } from '../../../src/kv/limits.ts'
import { holdExpiry } from '../../support/held-expiry.ts'
import type { World } from './world.ts'

const KEYS = 24
const COUNTER = 'counter'
/** The shortest TTL that gets a timer. */
const TIMER_TTL_MS = KV_LIMITS.memoryTtlMsMax + 1
const DAY_MS = 86_400_000

export class Workload {
  readonly #world: World
  #count = 0

  constructor(world: World) {
    this.#world = world
  }

  /** Sends commands at the same instant, so that they share log entries and milliseconds. */
  async send(commands: readonly ClientCommand[]): Promise<void> {
    const world = this.#world
    const { cluster } = world
    await world.leader()
    const sent = commands.map((command) => cluster.write(world.pick([...cluster.nodes.keys()]), command))
    await cluster.until(() => sent.every(({ answers }) => answers.length > 0))
    await world.leader()
    for (const [at, command] of commands.entries()) {
      const result = sent[at]!.answer!
      if (command.op !== 'put' || result instanceof QuorateError || result.kind !== 'put') continue
      expect(world.model.atRevision(result.revision).content[command.key]).toBe(command.value.toString())
    }
  }

  async burst(rounds: number): Promise<void> {
    const { prng } = this.#world
    for (let round = 0; round < rounds; round++) {
      await this.send(Array.from({ length: prng.between(1, 5) }, () => this.#command()))
      if (prng.chance(1, 3)) await this.#world.pass(prng.below(400))
    }
  }

  /** These leases expire in one command, which writes a revision for each lease that has keys. */
  async leases(): Promise<void> {
    const { prng } = this.#world
    const leases = Array.from({ length: prng.between(2, 6) }, () => (++this.#count).toString(16).padStart(16, '0'))
    const ttlMs = prng.between(2, 20) * 1_000
    await this.send(leases.map((lease) => ({ op: 'lease-grant', lease, ttlMs })))
    await this.send(leases.flatMap((lease) => Array.from({ length: prng.below(3) }, () => ({ ...this.put(), lease }))))
  }

  /**
   * Creates timers, and writes to their keys when the short ones are overdue but not deleted. Each key gets at most one
   * command at a time, so that the model samples every expiry.
   */
  async backlog(): Promise<void> {
    const world = this.#world
    const { prng, model } = world
    const first = prng.below(KEYS)
    const key = (nth: number): string => `k${(first + nth) % KEYS}`
    const condition = NO_CONDITION
    const shortMs = (): number => TIMER_TTL_MS + prng.below(2_000)
    const putFor = (name: string, ttlMs: number): PutCommand => ({ ...this.put(name), ttlMs })
    const release = holdExpiry()
    await this.send([
      ...[0, 1, 2, 3, 4, 5].map((nth) => putFor(key(nth), shortMs())),
      ...[6, 7, 8].map((nth) => putFor(key(nth), DAY_MS + nth)),
      { ...putFor(COUNTER, shortMs()), value: Buffer.from('3') },
    ])
    await world.pass(TIMER_TTL_MS + prng.between(2_000, 6_000))
    const before = model.last.revision
    await this.send([
      this.put(key(0)),
      { op: 'touch', key: key(6), condition },
      { op: 'txn', compares: [], success: [this.put(key(1)), this.put(key(2))], failure: [] },
      { ...this.put(key(3)), keepsTtl: true },
      { ...this.put(key(7)), keepsTtl: true },
      { op: 'add', key: COUNTER, by: 1n, max: 3n, ttlMs: DAY_MS, condition },
      { op: 'touch', key: key(8), newTtlMs: 2 * DAY_MS, condition },
    ])
    for (const written of [key(0), key(1), COUNTER]) {
      const expiry = model.states.find(({ revision, content }) => revision > before && !(written in content))
      if (expiry !== undefined) model.expiriesBeforeWrites.push(expiry.revision)
    }
    release()
  }

  async compact(): Promise<void> {
    await this.#world.leader()
    await this.send([{ op: 'compact', revision: this.#world.model.last.revision }])
  }

  async skipRevisions(): Promise<void> {
    await this.send([{ op: 'advance-revision', revision: this.#world.model.last.revision + 10 }])
  }

  async purge(): Promise<void> {
    await this.send([{ op: 'purge', purgedKey: this.#key() }])
    this.#world.purgedRevision = this.#world.model.last.revision
  }

  put(key = this.#key()): PutCommand {
    const value = Buffer.from(`v${++this.#count}`)
    return { op: 'put', key, value, contentType: '', condition: NO_CONDITION, wantsPrevious: false }
  }

  #command(): ClientCommand {
    const choice = this.#world.prng.below(20)
    if (choice < 13) return this.put()
    if (choice < 16) return { op: 'delete', key: this.#key(), condition: NO_CONDITION, wantsPrevious: false }
    if (choice < 19) return { op: 'txn', compares: [], success: [this.put('t1'), this.put()], failure: [] }
    return { op: 'delete-range', range: { from: 'k1', to: 'k2' } }
  }

  #key(): string {
    return `k${this.#world.prng.below(KEYS)}`
  }
}
