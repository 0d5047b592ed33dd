// Runs a backup scheduler on a manual clock, so that days pass instantly. The backends and states are real.
import type { Archive } from '../../../src/backup/schedule/archive.ts'
import { BackupScheduler, type BackupSchedule } from '../../../src/backup/schedule/scheduler.ts'
import type { LogCopy, StateCopy } from '../../../src/node/facade.ts'
import { onTestFinished } from 'vitest'
import { VirtualClock } from '../../support/virtual-clock.ts'
import type { TestSource } from './test-source.ts'

export const MINUTE_MS = 60_000
export const HOUR_MS = 60 * MINUTE_MS
export const DAY_MS = 24 * HOUR_MS
const START_MS = Date.UTC(2026, 2, 1)
const SCHEDULE: BackupSchedule = { everyMs: DAY_MS, logEveryMs: 10_000, keepMs: 14 * DAY_MS }

export class SchedulerHarness {
  readonly clock = new VirtualClock()
  readonly scheduler: BackupScheduler
  readonly warnings: string[] = []
  /** Error of the simulated wall clock. */
  aheadMs = 0
  /** The signal with which a stopping scheduler has opened the destination again. */
  signal
  #working = 0

  /** @param startMs The initial time of the clock, to continue after another harness. */
  constructor(source: TestSource, archive: Archive, schedule: Partial<BackupSchedule> = {}, startMs = 0) {
    this.clock.advance(startMs)
    const note = (_: unknown, message: string): void => void this.warnings.push(message)
    source.clusterTimeMs = () => this.clock.now()
    const own = {
      identity: () => source.identity(),
      claimBackupAssignment: () => source.claimBackupAssignment(),
      summarizeState: (timeoutMs: number) => source.summarizeState(timeoutMs),
      summarizeOwnState: () => source.summarizeOwnState(),
      copyOwnState: () => source.copyOwnState(),
      lastPurgeIndex: () => source.lastPurgeIndex(),
      hasHadKeys: () => source.hasHadKeys(),
      copyLog: (index: number): Promise<LogCopy | 'compacted' | undefined> => source.copyLog(index),
      copyState: async (timeoutMs: number): Promise<StateCopy> => {
        this.#working++
        try {
          const copy = await source.copyState(timeoutMs)
          return { ...copy, close: () => copy.close().finally(() => void this.#working--) }
        } catch (error) {
          this.#working--
          throw error
        }
      },
    }
    this.scheduler = new BackupScheduler(
      own,
      this.#watched(archive),
      { ...SCHEDULE, ...schedule },
      {
        release: '1',
        logger: { debug() {}, info() {}, warn: note, error: note },
        clock: this.clock,
        timeOfDay: () => this.#date(),
        reopen: async (signal) => {
          this.signal = signal
          return archive.backend
        },
      },
    )
    this.scheduler.start()
    onTestFinished(() => this.scheduler.close())
  }

  /** The true wall-clock time. */
  get nowMs(): number {
    return START_MS + this.clock.now()
  }

  #date(): number {
    return this.nowMs + this.aheadMs
  }

  /** Advances the clock and waits until the scheduler has finished the work that became due. */
  async pass(ms: number): Promise<void> {
    await this.settled()
    this.clock.stall(Math.max(0, ms - 10_000))
    this.clock.advance(Math.min(ms, 10_000))
    await this.settled()
  }

  async settled(): Promise<void> {
    for (let quiet = 0; quiet < 3; quiet = this.clock.timerCount === 1 && this.#working === 0 ? quiet + 1 : 0)
      // Spinning would take the processor from the I/O threads.
      await new Promise((resolve) => (quiet === 0 ? setTimeout(resolve, 1) : setImmediate(resolve)))
  }

  /** Counts the backend operations in progress. */
  #watched(archive: Archive): Archive {
    const { backend } = archive
    for (const operation of ['put', 'get', 'remove'] as const) {
      const original = backend[operation].bind(backend) as (...args: unknown[]) => Promise<unknown>
      const counted = (...args: unknown[]): Promise<unknown> => {
        this.#working++
        return original(...args).finally(() => void this.#working--)
      }
      Object.assign(backend, { [operation]: counted })
    }
    const list = backend.list.bind(backend)
    backend.list = async function* (this: SchedulerHarness, ...args: Parameters<typeof list>) {
      this.#working++
      try {
        yield* list(...args)
      } finally {
        this.#working--
      }
    }.bind(this)
    return archive
  }
}
