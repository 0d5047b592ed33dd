// The supervisor's handle on the process of one store's node.
import type { ChildProcess } from 'node:child_process'
import type { Logger, MemberSearch } from '../node/ports.ts'
import { forkChild } from '../platform/fork-child.ts'
import { writeLogLine } from '../server/observability/logger.ts'
import { requestShutdown } from '../platform/node-processes.ts'
import { PendingCalls, respondTo, within, type CallRequest, type CallResponse } from './calls.ts'
import type { ChildRequest, ChildSetup, MachineProcesses } from './child-control.ts'
import type { ChildReport } from '../server/catalog/reports.ts'

const REPORT_TIMEOUT_MS = 1_500
/** Half of Prometheus's default timeout, so that one hanging store does not fail the scrape of the others. */
const METRICS_TIMEOUT_MS = 5_000
/** Exceeds the time limits of the operations themselves, so it expires only if the process hangs. */
const REQUEST_TIMEOUT_MS = 8_000
/** Shorter than the shutdown deadline of the machine's own node. */
const KILL_AFTER_MS = 7_000
const LEADERSHIP_ATTEMPTS = 3

type ChildQuery = 'report' | 'metrics'

export interface ChildExit {
  readonly signal?: NodeJS.Signals | null
  /** Null if the process was killed or could not be started. */
  readonly code: number | null
  /** Completes the sentence "The node ...". */
  readonly description: string
}

export class Child {
  readonly exited: Promise<ChildExit>
  isStopping = false
  /** Whether the node served only admin tokens when it last reported. */
  isClosed = false
  readonly #process: ChildProcess
  readonly #calls: PendingCalls<ChildRequest>
  /** At most one query of each kind is outstanding, so that requests do not accumulate for a suspended process. */
  readonly #queries = new Map<ChildQuery, Promise<unknown>>()
  #leadershipAttempts = LEADERSHIP_ATTEMPTS

  /** `program` is the `quorate` executable. `search` serves the only request that a child sends. */
  constructor(program: string, setup: ChildSetup, search: (responseMs: number) => Promise<MemberSearch>) {
    const execArgv = process.execArgv.filter((flag) => !flag.startsWith('--inspect'))
    const child = forkChild(program, ['serve-store', setup.store.name], { execArgv, writeLine: writeLogLine })
    this.#process = child
    this.#calls = new PendingCalls((call) => this.send(call))
    child.on('message', (message: CallResponse | CallRequest<number>) => {
      if ('request' in message) void respondTo(message, search).then((response) => this.send(response))
      else this.#calls.onResponse(message)
    })
    this.exited = new Promise<ChildExit>((resolve) => {
      child.on('error', ({ message }) => resolve({ code: null, description: `could not be started: ${message}` }))
      child.once('exit', (code, signal) =>
        resolve({
          code,
          signal,
          description: signal === null ? `exited with code ${code}` : `was terminated by ${signal}`,
        }),
      )
    })
    void this.exited.then(({ description }) => this.#calls.close(new Error(`the node ${description}`)))
    this.send(setup)
  }

  /** A message can only be undeliverable if the process is exiting, which `exited` reports. */
  send(message: ChildSetup | MachineProcesses | CallRequest<ChildRequest> | CallResponse): void {
    if (this.#process.connected) this.#process.send(message, () => {})
  }

  get pid(): number | undefined {
    return this.#process.pid
  }

  /** Resolves with null while the node is starting, and with undefined if the process does not respond. */
  async report(): Promise<ChildReport | null | undefined> {
    const report = (await this.#query('report', REPORT_TIMEOUT_MS)) as ChildReport | null | undefined
    this.isClosed = report?.isClosed ?? this.isClosed
    return report
  }

  /** Resolves with undefined while the node is starting, or if the process does not respond. */
  async metrics(): Promise<string | undefined> {
    return ((await this.#query('metrics', METRICS_TIMEOUT_MS)) as string | null | undefined) ?? undefined
  }

  #query(kind: ChildQuery, timeoutMs: number): Promise<unknown> {
    const query = this.#queries.get(kind) ?? this.#calls.call({ kind }).finally(() => this.#queries.delete(kind))
    this.#queries.set(kind, query)
    return within(timeoutMs, query).catch(() => undefined)
  }

  async request(request: ChildRequest): Promise<void> {
    await within(REQUEST_TIMEOUT_MS, this.#calls.call(request))
  }

  get hasRequestedLeadership(): boolean {
    return this.#leadershipAttempts === 0
  }

  /** The transfer only balances the load, so a failure needs no attention. */
  async requestLeadership(logger: Logger): Promise<void> {
    try {
      await this.request({ kind: 'lead' })
      this.#leadershipAttempts = 0
    } catch (error) {
      this.#leadershipAttempts--
      logger.debug({ childPid: this.pid, error: String(error) }, 'the preferred leader of a store did not take over')
    }
  }

  /** Sends only one signal, because a second one would make the node exit without flushing its state. */
  async stop(signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    if (!this.isStopping) {
      if (signal === 'SIGTERM') requestShutdown(this.#process)
      else this.#process.kill(signal)
    }
    this.isStopping = true
    const timer = setTimeout(() => this.#process.kill('SIGKILL'), KILL_AFTER_MS)
    await this.exited
    clearTimeout(timer)
  }
}
