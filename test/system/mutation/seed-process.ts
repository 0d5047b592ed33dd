// Runs simulation seeds sequentially in a child process on one source tree. If a mutation crashes or hangs the process,
// the next seed gets a new one.
import { fork, type ChildProcess } from 'node:child_process'
import { join } from 'node:path'
import type { SeedTask, SeedReport } from '../simulation/campaign.ts'

/**
 * A seed takes about a second of CPU time. One that takes this long has hung, which does not count as detection on a
 * busy machine.
 */
const PATIENCE_MS = 600_000
const HEAP_MB = 1_500

export interface SeedEnd {
  /** Undefined if the seed passed. */
  readonly failure: string | undefined
  readonly isLate: boolean
  readonly cpuSeconds: number
}

export class SeedProcess {
  readonly #root: string
  #child: ChildProcess | undefined

  constructor(root: string) {
    this.#root = root
  }

  async run(seed: number): Promise<SeedEnd> {
    const child = (this.#child ??= this.#fork())
    const startMs = performance.now()
    return await new Promise((resolve) => {
      const end = (result: SeedEnd): void => {
        clearTimeout(timer)
        child.removeAllListeners()
        resolve(result)
      }
      const lost = (failure: string, isLate = false): void => {
        this.close()
        end({ failure, isLate, cpuSeconds: (performance.now() - startMs) / 1_000 })
      }
      const timer = setTimeout(() => lost(`timed out after ${PATIENCE_MS / 1_000} s`, true), PATIENCE_MS)
      child.once('error', (error) => lost(error.message))
      child.once('exit', (code) => lost(`the process exited with ${code}`))
      child.once('message', ({ failure, cpuSeconds }: SeedReport) => end({ failure, isLate: false, cpuSeconds }))
      child.send({ seed, choice: {}, isChecked: false } satisfies SeedTask)
    })
  }

  close(): void {
    this.#child?.removeAllListeners()
    this.#child?.kill('SIGKILL')
    this.#child = undefined
  }

  #fork(): ChildProcess {
    const options = ['--import', 'tsx', `--max-old-space-size=${HEAP_MB}`]
    // A crash can be reproduced from its seed, so the report needs only one line.
    const stdio: ('ignore' | 'ipc')[] = ['ignore', 'ignore', 'ignore', 'ipc']
    return fork(join(this.#root, 'test/system/simulation/seed-worker.ts'), {
      cwd: this.#root,
      execArgv: options,
      stdio,
    })
  }
}
