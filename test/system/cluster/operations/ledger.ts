// Writes to one store continuously, and records every acknowledged write. Each write has a key of its own, so that a
// later write cannot hide a loss.
import { expect } from 'vitest'
import { until } from '../../../support/real-cluster.ts'
import { pauseFor } from '../../../support/scale.ts'
import { call } from '../../../support/store-cluster.ts'

const WRITE_PAUSE_MS = 300
const REQUEST_TIMEOUT_MS = 2_000

interface Write {
  readonly number: number
  readonly revision: number
}

/** What a backup contains. */
export interface BackupContent {
  /** The writes that were acknowledged before it started. */
  readonly writes: readonly Write[]
  /** The number of the last write that it may contain. */
  readonly lastNumber: number
}

/** Numbers are unique across stores, because a backup can outlive its store. */
let lastNumber = 0

export class Ledger {
  readonly #name: string
  readonly #urls: () => readonly string[]
  readonly #running: Promise<void>
  /** In the order of their acknowledgement. Only one write is in progress at a time. */
  #writes: Write[] = []
  /** The writes that the latest restore must have discarded. */
  #discarded: readonly Write[] = []
  #inProgress: Promise<void> | undefined
  #isStopped = false
  #turn = 0

  /** `urls` returns the store's URL on every machine that runs. */
  constructor(name: string, urls: () => readonly string[]) {
    this.#name = name
    this.#urls = urls
    this.#running = this.#run()
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
  }

  /** Runs a backup, and returns what it must contain. */
  async during(backup: () => Promise<unknown>): Promise<BackupContent> {
    const writes = [...this.#writes]
    await backup()
    return { writes, lastNumber }
  }

  /** Call it once a restore has taken effect. The restored store continues from `firstRevision`. */
  async recordRestore(backup: BackupContent, firstRevision: number): Promise<void> {
    const lastOld = lastNumber
    await this.#inProgress
    const isOld = ({ number, revision }: Write): boolean => number <= lastOld && revision < firstRevision
    const old = this.#writes.filter(isOld)
    this.#discarded = old.filter(({ number }) => number > backup.lastNumber)
    // A write from before the restore whose revision is not below the first one stays here, and is reported as lost.
    this.#writes = [...backup.writes, ...this.#writes.filter((write) => !isOld(write))]
  }

  /** Waits for a new acknowledgement, and then checks the store's content against all of them. */
  async check(): Promise<void> {
    const before = lastNumber
    await until(`${this.#name} acknowledges a write`, () => (this.#writes.at(-1)?.number ?? 0) > before)
    const writes = [...this.#writes]
    const stored = await until(`${this.#name} can be read`, () => this.#read())
    const lost = writes.filter(({ number, revision }) => stored.get(number) !== revision)
    expect(lost.length, `acknowledged writes that ${this.#name} has lost, from ${JSON.stringify(lost[0])}`).toBe(0)
    const backwards = writes.filter(({ revision }, at) => at > 0 && revision <= writes[at - 1].revision)
    expect(backwards, `writes to ${this.#name} whose revision went backwards`).toEqual([])
    const kept = this.#discarded.filter(({ number }) => stored.has(number))
    expect(kept.length, `writes that the restore of ${this.#name} has not discarded`).toBe(0)
  }

  get count(): number {
    return this.#writes.length
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      await (this.#inProgress = this.#write(++lastNumber))
      await pauseFor(WRITE_PAUSE_MS)
    }
  }

  async #write(number: number): Promise<void> {
    const response = await this.#send('PUT', `/v1/kv/w/${number}`, 'value')
    if (response === undefined) return
    const revision = Number(response.headers['quorate-revision'])
    this.#writes.push({ number, revision })
  }

  /** Maps the number of each stored write to its revision. */
  async #read(): Promise<Map<number, number> | undefined> {
    const stored = new Map<number, number>()
    for (let cursor = ''; ;) {
      const page = (await this.#send('GET', `/v1/kv?prefix=w/&limit=1000${cursor}`))?.json
      if (page === undefined) return pauseFor(WRITE_PAUSE_MS).then(() => undefined)
      for (const { key, modRevision } of page.entries) stored.set(Number(key.slice('w/'.length)), modRevision)
      if (!page.more) return stored
      cursor = `&cursor=${encodeURIComponent(page.cursor)}`
    }
  }

  /** Uses the machines in turn. Resolves with undefined unless the request succeeds. */
  async #send(method: 'GET' | 'PUT', path: string, body?: string) {
    const urls = this.#urls()
    if (urls.length === 0) return undefined
    const url = `${urls[this.#turn++ % urls.length]}${path}`
    const response = await call(method, url, { body, timeoutMs: REQUEST_TIMEOUT_MS }).catch(() => undefined)
    return response !== undefined && response.status < 300 ? response : undefined
  }
}
