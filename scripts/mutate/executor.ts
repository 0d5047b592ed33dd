// Runs one test file at a time, limits its time and memory, and removes the processes and files that it leaves.
import { fork, type ChildProcess } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { setTimeout as sleep } from 'node:timers/promises'
import { hasInEnvironment, listProcesses, treeOf } from '../../src/platform/process-table.ts'
import { RunLog, type FileRun, type TimeLimits } from './run-log.ts'
import type { RunRequest } from './switching-runner.ts'
import type { HostResponse } from './vitest-host.ts'
import type { Workspace } from './workspace.ts'

const POLL_MS = 20
const MEMORY_MAX_KIB = 3 * 2 ** 20
/** The host and the test process are replaced periodically, because both leak memory with each run. */
const PROCESSES_MAX = 200
const RUNS_MAX = 40

interface TestProcess {
  /** Resolves with the host's errors once the process has exited. */
  readonly response: Promise<HostResponse>
  pid?: number | undefined
  pool?: string | undefined
  runs: number
}

export class Executor {
  readonly #root: string
  readonly #directory: string
  #host: ChildProcess | undefined
  #hostErrors = ''
  #process: TestProcess | undefined
  #processes = 0

  constructor({ root, scratch }: Workspace) {
    this.#root = root
    this.#directory = mkdtempSync(`${scratch}/`)
    process.prependListener('exit', () => this.#stopHost())
  }

  /** A run with mutants or selected tests stops at the first failure. */
  async run(request: RunRequest, limits: TimeLimits): Promise<FileRun> {
    if (request.pool === undefined || request.pool !== this.#process?.pool) await this.#endProcess()
    const [events, requests] = [join(this.#directory, 'events'), join(this.#directory, 'request')]
    writeFileSync(events, '')
    writeFileSync(`${requests}.new`, JSON.stringify(request))
    renameSync(`${requests}.new`, requests)
    const tester = (this.#process ??= this.#startProcess(request.path))

    const log = new RunLog(limits, performance.now())
    let errors: HostResponse | undefined
    let breakdown: FileRun['failure']
    for (let size = 0; !log.hasFinished && breakdown === undefined;) {
      errors = await Promise.race([tester.response, sleep(POLL_MS, undefined)])
      const previousSize = size
      size = statSync(events).size
      if (size > previousSize) log.read(readFileSync(events), performance.now())
      if (errors !== undefined || this.#host?.connected !== true)
        breakdown = log.failure('failed', errors?.[0] ?? 'vitest exited')
      else if (log.isOverdue(performance.now())) breakdown = log.failure('timed out')
      else if (residentKiB(log.pid) > MEMORY_MAX_KIB) breakdown = log.failure('ran out of memory')
    }
    tester.pid ??= log.pid
    if (tester.pid === undefined)
      throw new Error(`vitest did not start ${request.path}: ${errors?.[0] ?? this.#hostErrors}`)
    const stopsEarly = request.active.length > 0 || request.tests !== undefined
    const failure = (stopsEarly ? log.failedTest : undefined) ?? breakdown ?? log.otherFailure
    const result = log.result(failure, performance.now())

    // A mutant that was active while modules were loaded may have a lasting effect.
    const isClean = breakdown === undefined && !request.active.some((id) => result.reachedWhileLoading.includes(id))
    tester.pool = result.pool
    if (!isClean || ++tester.runs === RUNS_MAX) await this.#endProcess()
    return result
  }

  #startProcess(path: string): TestProcess {
    mkdirSync(join(this.#directory, 'tmp'))
    const host = (this.#host ??= this.#startHost())
    const response = new Promise<HostResponse>((resolve) => host.once('message', resolve))
    // If sending fails, `run` notices the disconnection.
    host.send(path, () => {})
    return { response, runs: 0 }
  }

  async #endProcess(): Promise<void> {
    if (this.#process === undefined) return
    const { pid, response } = this.#process
    this.#process = undefined
    this.#kill(pid!)
    const isHostReady = this.#host!.connected && (await Promise.race([response, sleep(5_000)])) !== undefined
    if (!isHostReady || ++this.#processes % PROCESSES_MAX === 0) this.#stopHost()
    rmSync(join(this.#directory, 'tmp'), { recursive: true, force: true, maxRetries: 5 })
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
