// Terminates the processes of a command with SIGTERM, followed by SIGKILL after a deadline. The earliest deadline
// applies.
import { setTimeout as sleep } from 'node:timers/promises'
import type { CommandProcesses } from '../../platform/command-processes.ts'

/** How long to wait after SIGKILL before giving up on processes, which may belong to another user. */
const KILL_TIMEOUT_MS = 1_000
const POLL_MS = 50
/** How long to wait for exited processes to be reaped. In a container, their new parent may never reap them. */
const REAP_TIMEOUT_MS = 3_000

export class Terminator {
  readonly #processes: CommandProcesses
  #killAtMs = Infinity
  #killTimer: NodeJS.Timeout | undefined
  #onGivenUp!: (value: 'given up') => void
  /** Resolves if a process survives SIGKILL because it belongs to another user. */
  readonly givenUp: Promise<'given up'>

  constructor(processes: CommandProcesses) {
    this.#processes = processes
    this.givenUp = new Promise((resolve) => {
      this.#onGivenUp = resolve
    })
  }

  get isStopping(): boolean {
    return this.#killAtMs !== Infinity
  }

  stop(graceMs: number): void {
    if (!this.isStopping) {
      this.#processes.send('SIGTERM')
      // A suspended process handles SIGTERM only after SIGCONT.
      this.#processes.send('SIGCONT')
    }
    const killAtMs = performance.now() + graceMs
    if (killAtMs >= this.#killAtMs) return
    this.#killAtMs = killAtMs
    clearTimeout(this.#killTimer)
    this.#killTimer = setTimeout(() => this.#kill(), graceMs)
  }

  /**
   * Resolves when all processes have exited, or immediately if `stop` was not called. Call it after the main process
   * has exited.
   */
  async allEnded(): Promise<void> {
    if (!this.isStopping) return
    const end = new AbortController()
    void this.givenUp.then(() => end.abort())
    while (!end.signal.aborted && this.#processes.isAnyAlive()) await sleep(POLL_MS)
    clearTimeout(this.#killTimer)
    const untilMs = performance.now() + REAP_TIMEOUT_MS
    while (!end.signal.aborted && this.#processes.isAnyLeft() && performance.now() < untilMs) await sleep(POLL_MS)
  }

  #kill(): void {
    this.#processes.send('SIGKILL')
    this.#killTimer = setTimeout(() => this.#onGivenUp('given up'), KILL_TIMEOUT_MS)
  }
}
