// The keys of the live cluster at every revision, and the time of each revision as its history reports it. The
// expiries of timers have no history, so the model samples them, and the cluster time, whenever it follows a node.
import { timerNumberOf } from '../../../src/kv/tables/timer-rows.ts'
import { present } from '../../../src/lib/assert.ts'
import type { StateStore } from '../../../src/node/ports.ts'

export const TIMERS_MAX = 1_000

export type Content = Readonly<Record<string, string>>

export interface ModelState {
  readonly revision: number
  readonly atMs: number
  readonly content: Content
  /** The number of each key's timer. */
  readonly timers: ReadonlyMap<string, number>
}

export interface Sample {
  readonly revision: number
  readonly clusterTimeMs: number
  /** By the number of the timer. */
  readonly expiries: ReadonlyMap<number, number>
}

export class Model {
  readonly states: ModelState[] = [{ revision: 1, atMs: -Infinity, content: {}, timers: new Map() }]
  /** The revisions in which a command expired the overdue keys that it then wrote. */
  readonly expiriesBeforeWrites: number[] = []
  readonly #samples: Sample[] = []

  get last(): ModelState {
    return this.states.at(-1)!
  }

  /** Adds the changes that a node has applied since the last call. */
  async follow(store: StateStore): Promise<void> {
    await this.#followChanges(store)
    const timers = await store.timers.first(TIMERS_MAX)
    const { revision, clusterTimeMs } = store.meta
    const expiries = new Map(timers.map(({ number, expiresAtMs }) => [number, expiresAtMs]))
    this.#samples.push({ revision, clusterTimeMs, expiries })
  }

  async #followChanges(store: StateStore): Promise<void> {
    while (this.last.revision < store.meta.revision) {
      const page = await store.changesFrom(this.last.revision + 1, { recordsMax: 1e6, bytesMax: 1e9 })
      const { records } = present(page, 'the changes that the model has not seen')
      if (records.length === 0) return
      for (const { at, key, value, lease, origin } of records) {
        const content = { ...this.last.content }
        if (value === undefined) delete content[key]
        else content[key] = Buffer.from(value).toString()
        const timers = new Map(this.last.timers)
        const timer = value === undefined ? undefined : timerNumberOf(lease)
        if (timer === undefined) timers.delete(key)
        else timers.set(key, timer)
        if (at.revision === this.last.revision) this.states.pop()
        this.states.push({ revision: at.revision, atMs: origin!.atMs, content, timers })
      }
    }
  }

  atRevision(revision: number): ModelState {
    return this.states.findLast((state) => state.revision <= revision)!
  }

  /** The samples from the last one before a revision to the first one after it. */
  samplesAround(revision: number): readonly Sample[] {
    const from = this.#samples.findLastIndex((sample) => sample.revision < revision)
    const to = this.#samples.findIndex((sample) => sample.revision > revision)
    return this.#samples.slice(Math.max(0, from), to === -1 ? undefined : to + 1)
  }

  /** The states that were current at a time. There are several only if a clock was set back. */
  atTime(atMs: number): ModelState[] {
    return this.states.filter((state, at) => state.atMs <= atMs && (this.states[at + 1]?.atMs ?? Infinity) > atMs)
  }
}
