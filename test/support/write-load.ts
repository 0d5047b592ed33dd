// Writers that keep running through faults and record each outcome. Each key's value counts up, so a check can verify
// that acknowledged values exist and rejected ones do not. The client retries automatically, and the key's version
// reveals any write that was applied twice. No two loads share a key.
import { randomUUID } from 'node:crypto'
import { Client, ClientError, type ClientOptions } from '../../src/client/index.ts'
import { pauseFor } from './scale.ts'

interface KeyLog {
  /** The highest acknowledged value, and the number of acknowledged writes. */
  acknowledged: number
  acknowledgements: number
  /** The highest value whose write may have taken effect. */
  attempted: number
  /** Values that were definitely not applied. */
  readonly refused: Set<number>
  /**
   * Values with an unknown outcome. A delayed copy may still take effect until the session has acknowledged its
   * sequence number, which waits for all lower numbers, including those of other writers.
   */
  readonly unknown: Set<number>
}

export class WriteLoad {
  /** The number of this load's first writer. */
  readonly firstKey: string
  readonly #client: Client
  readonly #options: Partial<ClientOptions>
  readonly #pauseMs: number
  readonly #keys: Map<string, KeyLog>
  readonly #workers: Promise<void>[]
  #isRunning = true
  acknowledgedCount = 0
  unknownCount = 0
  refusedCount = 0
  /** The highest write latency. */
  slowestMs = 0
  /** When the latest write was acknowledged, in milliseconds of `performance.now`. */
  lastAcknowledgedMs = performance.now()

  /** Each writer waits this long after each write. */
  constructor(endpoints: string[], writers = 8, pauseMs = 0, options: Partial<ClientOptions> = {}) {
    this.#pauseMs = pauseMs
    this.#options = options
    this.#client = new Client({ endpoints, ...options })
    const prefix = `load/${randomUUID()}`
    this.firstKey = `${prefix}/0`
    this.#keys = new Map(
      Array.from({ length: writers }, (_, at) => [
        `${prefix}/${at}`,
        { acknowledged: 0, acknowledgements: 0, attempted: 0, refused: new Set(), unknown: new Set() },
      ]),
    )
    this.#workers = [...this.#keys].map(([key, log]) => this.#write(key, log))
  }

  async stop(): Promise<void> {
    this.#isRunning = false
    await Promise.all(this.#workers)
    await this.#client[Symbol.asyncDispose]()
  }

  /** Reads every key and lists any contradictions with the recorded outcomes. */
  async contradictions(endpoints: string[]): Promise<string[]> {
    await using client = new Client({ endpoints, ...this.#options })
    const found: string[] = []
    for (const [key, log] of this.#keys) {
      const entry = await client.get(key)
      const value = entry === undefined ? 0 : Number(entry.text())
      const version = entry?.version ?? 0
      if (value < log.acknowledged && !log.unknown.has(value))
        found.push(`${key}: ${log.acknowledged} was acknowledged, but ${value} is there`)
      if (value > log.attempted) found.push(`${key}: ${value} is there, but nobody wrote it`)
      if (log.refused.has(value)) found.push(`${key}: ${value} is there, but it was refused for certain`)
      if (version < log.acknowledgements || version > log.acknowledgements + log.unknown.size)
        found.push(`${key}: ${log.acknowledgements} writes (and maybe ${log.unknown.size}) made version ${version}`)
    }
    return found
  }

  async #write(key: string, log: KeyLog): Promise<void> {
    while (this.#isRunning) {
      const value = log.attempted + 1
      log.attempted = value
      const startMs = performance.now()
      try {
        await this.#client.put(key, String(value))
        log.acknowledged = value
        log.acknowledgements++
        this.acknowledgedCount++
        this.lastAcknowledgedMs = performance.now()
      } catch (error) {
        if (!(error instanceof ClientError)) throw error
        if (error.outcome === 'unknown') {
          this.unknownCount++
          log.unknown.add(value)
        } else {
          this.refusedCount++
          log.refused.add(value)
        }
      }
      this.slowestMs = Math.max(this.slowestMs, performance.now() - startMs)
      if (this.#pauseMs > 0) await pauseFor(this.#pauseMs)
    }
  }
}
