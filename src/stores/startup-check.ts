// The part of `/readyz?stores` that waits. After a start, it fails until this machine's nodes of all stores have caught
// up, so that a rolling restart does not stop the next machine too early. Once it has passed it never fails again,
// because a store that fails later must not take `main` out of service. It ignores free space, a separate check.
import { QuorateError } from '../api/errors.ts'
import { lacksOnlySpace, type HealthReport } from '../api/json/status.ts'
import type { Logger } from '../node/ports.ts'
import { ownRows } from '../server/catalog/catalog-changes.ts'
import type { MainStore } from '../server/catalog/main-store.ts'
import type { LocalStoreReport } from '../server/catalog/reports.ts'

const PAUSE_MS = 500

const servesReads = (readiness: HealthReport): boolean => readiness.ok || lacksOnlySpace(readiness)

export class StartupCheck {
  /** `ok`, or what the machine is waiting for. */
  state = 'the catalog of stores has not been read yet'
  readonly #machine: string
  readonly #logger: Logger
  readonly #deadlineMs: number
  /** Infinity while an update is in progress. */
  #nextAtMs = 0

  constructor(machine: string, waitMs: number, logger: Logger) {
    this.#machine = machine
    this.#logger = logger
    this.#deadlineMs = performance.now() + waitMs
    if (waitMs === 0) this.state = 'ok'
  }

  /** Called periodically. */
  async update(main: MainStore | undefined, report: () => Promise<readonly LocalStoreReport[]>): Promise<void> {
    if (this.state === 'ok' || performance.now() < this.#nextAtMs) return
    if (performance.now() >= this.#deadlineMs) {
      this.#logger.warn({}, `--store-wait has passed, so /readyz?stores no longer waits, although ${this.state}`)
      this.state = 'ok'
    } else if (main !== undefined && servesReads(main.node.operability())) {
      this.#nextAtMs = Infinity
      try {
        const behind = await this.#behind(main, report)
        this.state = behind.length === 0 ? 'ok' : `these stores have not caught up here: ${behind.join(', ')}`
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error
        this.state = `the catalog of stores cannot be read: ${error.message}`
      } finally {
        this.#nextAtMs = performance.now() + PAUSE_MS
      }
    }
  }

  /** Includes the stores that are unregistered or moving away, because they may still need this machine's vote. */
  async #behind(main: MainStore, report: () => Promise<readonly LocalStoreReport[]>): Promise<string[]> {
    // Only a linearizable read shows all stores of a machine whose disk was replaced.
    const rows = ownRows(await main.readInBackground())
    const local = await report()
    const expected = [
      ...rows.filter(({ phase, machines }) => phase === 'running' && machines.includes(this.#machine)),
      ...local.filter(({ record }) => record?.phase === 'running'),
    ]
    const hasCaughtUp = (store: string): boolean =>
      local.some(
        ({ id, child }) =>
          id === store &&
          child?.isVoter === true &&
          child.isListening &&
          (child.notReady === null || child.lacksOnlySpace),
      )
    return [...new Set(expected.filter(({ id }) => !hasCaughtUp(id)).map(({ name }) => name))]
  }
}
