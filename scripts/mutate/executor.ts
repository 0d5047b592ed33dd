// Runs one test file at a time, limits its time and memory, and removes the processes and files that it leaves.
import { fork, type ChildProcess } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { setTimeout as sleep } from 'node:timers/promises'
import { hasInEnvironment, listProcesses, treeOf } from '../../src/platform/process-table.ts'
import { RunLog, type FileRun, type TimeLimits } from './run-log.ts'
import type { RunRequest } from './switching-runner.ts'
import type { HostResponse } from './vitest-host.ts'
import type { Workspace } from './workspace.ts'

const POLL_MS = 50
const MEMORY_MAX_KIB = 3 * 2 ** 20
/** The host is replaced periodically, because vitest leaks memory with each run. */
const RUNS_MAX = 200

export class Executor {
  readonly #root: string
  readonly #directory: string
  #host: ChildProcess | undefined
  #hostErrors = ''
  #runs = 0

  constructor({ root, scratch }: Workspace) {
    this.#root = root
    this.#directory = mkdtempSync(`${scratch}/`)
    process.prependListener('exit', () => this.#stopHost())
  }

  /** A run of selected tests stops at the first failure. */
  async run(request: RunRequest, limits: TimeLimits): Promise<FileRun> {
    mkdirSync(join(this.#directory, 'tmp'))
    writeFileSync(join(this.#directory, 'request'), JSON.stringify(request))
    writeFileSync(join(this.#directory, 'events'), '')
    const host = (this.#host ??= this.#startHost())
    const response = new Promise<HostResponse>((resolve) => host.once('message', resolve))
    // If sending fails, the loop below notices the disconnection.
    host.send(request.path, () => {})

    const log = new RunLog(limits, performance.now())
    let errors: HostResponse | undefined
    let failure: FileRun['failure']
    while (errors === undefined && failure === undefined) {
      errors = await Promise.race([response, sleep(POLL_MS, undefined)])
      log.read(readFileSync(join(this.#directory, 'events')), performance.now())
      if (request.tests !== undefined && log.failedTest !== undefined) failure = log.failedTest
      else if (errors !== undefined) failure = errors.length > 0 ? log.failure('failed', errors[0]) : undefined
      else if (!host.connected) failure = log.failure('failed', 'vitest exited')
      else if (log.isOverdue(performance.now())) failure = log.failure('timed out')
      else if (residentKiB(log.pid) > MEMORY_MAX_KIB) failure = log.failure('ran out of memory')
    }
    if (log.pid === undefined)
      throw new Error(`vitest did not start ${request.path}: ${errors?.[0] ?? this.#hostErrors}`)
    const result = log.result(failure, performance.now())

    this.#kill(log.pid)
    const isHostReady = host.connected && (await Promise.race([response, sleep(5_000)])) !== undefined
    if (!isHostReady || ++this.#runs % RUNS_MAX === 0) this.#stopHost()
    rmSync(join(this.#directory, 'tmp'), { recursive: true, force: true, maxRetries: 5 })
    return result
  }

  #startHost(): ChildProcess {
    // Saved results must not depend on variables that select other cases.
    const inherited = Object.entries(process.env).filter(([name]) => !/^(?:VITEST|QUORATE_|SEED$|CASES$)/.test(name))
    const host = fork(join(import.meta.dirname, 'vitest-host.ts'), {
      cwd: this.#root,
      env: {
        ...Object.fromEntries(inherited),
        VITEST: 'true',
        NODE_ENV: 'test',
        NODE_COMPILE_CACHE: join(this.#root, 'node_modules/.compiled'),
        QUORATE_MUTANT_RUN: this.#directory,
        TMPDIR: this.#directory,
      },
      execArgv: ['--import', 'tsx'],
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
      detached: true,
    })
    host.stderr!.on('data', (chunk: Buffer) => (this.#hostErrors = (this.#hostErrors + chunk.toString()).slice(-2_000)))
    return host
  }

  #stopHost(): void {
    if (this.#host?.pid !== undefined) this.#kill(this.#host.pid)
    this.#host = undefined
  }

  /** Kills a process of the host's group, the orphans of the tests, and the descendants of both. */
  #kill(target: number): void {
    const host = this.#host!.pid!
    const table = listProcesses()
    const attached = treeOf([host], table)
    const roots = table.filter(({ pid, group }) =>
      group === host ? pid === target || !attached.has(pid) : hasInEnvironment(pid, `TMPDIR=${this.#directory}/tmp`),
    )
    for (const pid of treeOf(
      roots.map((root) => root.pid),
      table,
    )) {
      try {
        process.kill(pid, 'SIGKILL')
      } catch {
        // It has already exited.
      }
    }
  }
}

/** Returns 0 if the process or /proc does not exist. */
function residentKiB(pid: number | undefined): number {
  try {
    return Number(/^VmRSS:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1] ?? 0)
  } catch {
    return 0
  }
}
