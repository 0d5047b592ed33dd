// Follows the events of a running test file, to tell whether it hangs and what its result is.
import type { FileFacts, RunEvent, TestRecord } from './switching-runner.ts'

export interface RunFailure {
  readonly kind: 'failed' | 'timed out' | 'ran out of memory'
  /** The name of the test, or an error message. */
  readonly detail: string
  /** The ids of the tests that had started. */
  readonly started: readonly string[]
}

export interface FileRun extends FileFacts {
  readonly tests: readonly TestRecord[]
  /** The time outside tests, once the modules are loaded. */
  readonly hooksMs: number
  readonly failure: RunFailure | undefined
}

/** Returns the milliseconds allowed for a test or, without an id, for the hooks between two tests. */
export type TimeLimits = (id?: string) => number

/** Loading may include starting vitest and transforming every module, on a busy machine. */
const LOADING_MS = 120_000

export class RunLog {
  pid: number | undefined
  failedTest: RunFailure | undefined
  /** An error in a hook of a suite, while loading, or in the background. */
  otherFailure: RunFailure | undefined
  hasFinished = false
  readonly #limits: TimeLimits
  readonly #tests: TestRecord[] = []
  /** The names of the running tests, by id. */
  readonly #running = new Map<string, string>()
  readonly #started: string[] = []
  #facts: FileFacts = { reachedOutsideTests: [], reachedWhileLoading: [] }
  #bytesRead = 0
  #loadedAt: number | undefined
  #lastEventAt: number

  constructor(limits: TimeLimits, now: number) {
    this.#limits = limits
    this.#lastEventAt = now
  }

  /** Takes the whole log so far, whose last line may be incomplete. */
  read(log: Buffer, now: number): void {
    const end = log.lastIndexOf('\n') + 1
    for (const line of log.toString('utf8', this.#bytesRead, end).split('\n').slice(0, -1))
      this.#apply(JSON.parse(line) as RunEvent, now)
    this.#bytesRead = end
  }

  #apply(event: RunEvent, now: number): void {
    this.#lastEventAt = now
    switch (event.kind) {
      case 'loading':
        this.pid = event.pid
        break
      case 'loaded':
        this.#loadedAt = now
        break
      case 'started':
        this.#running.set(event.id, event.name)
        this.#started.push(event.id)
        break
      case 'ended':
        this.#running.delete(event.test.id)
        this.#tests.push(event.test)
        if (event.test.hasFailed) this.failedTest ??= this.failure('failed', event.test.name)
        break
      case 'finished':
        this.hasFinished = true
        this.#facts = event.facts
        if (event.error !== undefined) this.otherFailure = this.failure('failed', `outside its tests: ${event.error}`)
    }
  }

  isOverdue(now: number): boolean {
    const silentMs = now - this.#lastEventAt
    if (this.#loadedAt === undefined) return silentMs > LOADING_MS
    if (this.#running.size === 0) return silentMs > this.#limits()
    return [...this.#running.keys()].every((id) => silentMs > this.#limits(id))
  }

  failure(kind: RunFailure['kind'], detail = [...this.#running.values()][0] ?? 'outside its tests'): RunFailure {
    return { kind, detail: detail.split('\n')[0]!, started: [...this.#started] }
  }

  result(failure: RunFailure | undefined, now: number): FileRun {
    const testsMs = this.#tests.reduce((sum, { ms }) => sum + ms, 0)
    const hooksMs = Math.max(0, Math.round(now - (this.#loadedAt ?? now) - testsMs))
    return { ...this.#facts, tests: this.#tests, hooksMs, failure }
  }
}
