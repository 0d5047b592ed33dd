// Runs a suite on mutated sources and reports whether a test fails. Worker processes are reused.
import { fork, type ChildProcess } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { Bug } from './bug.ts'

const WORKER = fileURLToPath(new URL('runner-worker.mjs', import.meta.url))

/**
 * A suite that takes longer has hung. That would be noticed in practice, but does not count as detection. CI runs the
 * mutations at low priority, where they can wait for minutes.
 */
const PATIENCE_MS = 600_000
/** Workers are replaced periodically, because vitest leaks memory with each run. */
const RUNS_MAX = 12
/** The tail of a worker's output may explain why it exited. */
const OUTPUT_MAX = 2_000

export interface Detection {
  readonly suite: string
  /** `broken` means that the suite could not run at all. */
  readonly result: 'caught' | 'survived' | 'hung' | 'broken'
  readonly seconds: number
  /** The seed that detected the bug, or the first test that failed. */
  readonly evidence: string
}

/** The worker's response. */
interface Found {
  readonly passed: number
  readonly failed: { readonly name: string; readonly message: string } | undefined
  readonly errors: readonly string[]
}

/** There is one worker per concurrent run. */
export class MutationRunners {
  readonly #idle: SuiteWorker[] = []

  /** Without a mutation, the suite runs on the original sources. */
  async run(bug: Bug | undefined, suite: string): Promise<Detection> {
    const worker = this.#idle.pop() ?? new SuiteWorker()
    const startMs = performance.now()
    const narrowedTo = suite === bug?.suites[0] ? bug?.narrowedTo : undefined
    const found = await worker.run({ id: bug?.id ?? '', suite, narrowedTo })
    if (worker.isFresh) this.#idle.push(worker)
    else worker.close()
    return { suite, seconds: (performance.now() - startMs) / 1_000, ...judge(found) }
  }

  close(): void {
    for (const worker of this.#idle.splice(0)) worker.close()
  }
}

function judge(found: Found | 'hung'): Pick<Detection, 'result' | 'evidence'> {
  if (found === 'hung') return { result: 'hung', evidence: `timed out after ${PATIENCE_MS / 1_000} s` }
  if (found.failed !== undefined) return { result: 'caught', evidence: evidenceOf(found.failed) }
  return { result: found.passed > 0 ? 'survived' : 'broken', evidence: found.errors.join('\n') }
}

function evidenceOf({ name, message }: { name: string; message: string }): string {
  const seed = /\bSEED=\d+/.exec(message)?.[0]
  return seed === undefined ? name : `${seed}: ${name}`
}

class SuiteWorker {
  readonly #child: ChildProcess = fork(WORKER, { execArgv: [], stdio: ['ignore', 'pipe', 'pipe', 'ipc'] })
  #output = ''
  #runs = 0
  #isLost = false

  constructor() {
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream?.on('data', (chunk: Buffer) => (this.#output = (this.#output + chunk.toString()).slice(-OUTPUT_MAX)))
  }

  get isFresh(): boolean {
    return !this.#isLost && this.#runs < RUNS_MAX
  }

  async run(order: { id: string; suite: string; narrowedTo: string | undefined }): Promise<Found | 'hung'> {
    this.#runs++
    const child = this.#child
    return await new Promise((resolve) => {
      const end = (found: Found | 'hung', isLost: boolean): void => {
        clearTimeout(timer)
        child.removeAllListeners()
        this.#isLost = isLost
        resolve(found)
      }
      const lost = (why: string): void =>
        end({ passed: 0, failed: undefined, errors: [`${why}: ${this.#output}`] }, true)
      const timer = setTimeout(() => end('hung', true), PATIENCE_MS)
      child.once('error', (error) => lost(error.message))
      child.once('exit', (code, signal) => lost(`the process exited with ${code ?? signal}`))
      child.once('message', (found: Found) => end(found, false))
      child.send(order)
    })
  }

  close(): void {
    this.#child.kill('SIGKILL')
  }
}
