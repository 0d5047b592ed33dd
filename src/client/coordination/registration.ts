// A key that exists as long as its process runs. If its lease is lost, the key is written again with a new one.
import type { Condition, PutCommand } from '../../api/commands.ts'
import type { ClientCore } from '../core.ts'
import { discardLease, grant, newTerm, renewWhenDue, whileHeld, type LeaseTerm } from './lease-renewal.ts'
import { hasCode, retryAll, retryTransient, Supervisor, type ErrorPolicy } from '../connection/supervisor.ts'
import { putCommand } from '../options/commands.ts'
import { keyText, type Key } from '../entries/keys.ts'
import { ALLOWED, checkOptions } from '../options/option-checks.ts'
import type { RecoveryOptions } from '../options/options.ts'

export interface RegistrationOptions extends RecoveryOptions {
  /** How long the key outlives a process that has died, in milliseconds. Default: 15,000. */
  readonly ttlMs?: number | undefined
}

const IF_ABSENT: Condition = { kind: 'revision', revision: 0 }

/** A registered key. It is deleted when the registration is closed, its `signal` is aborted or the client is closed. */
export class Registration implements AsyncDisposable {
  readonly #core: ClientCore
  readonly #supervisor: Supervisor
  readonly #subject: string
  readonly #ended: Promise<void>
  #term: LeaseTerm | undefined

  constructor(core: ClientCore, key: Key, value: string | Uint8Array, options: RegistrationOptions) {
    checkOptions(options, ALLOWED.line)
    const put = putCommand(key, value, {})
    this.#core = core
    this.#subject = `the registration of ${JSON.stringify(keyText(key))}`
    const clock = whileHeld(core.context.clock)
    const supervisor = new Supervisor(core, { ...options, name: 'keepRegistered', subject: this.#subject, clock })
    this.#supervisor = supervisor
    const { timeoutMs, signal } = supervisor
    // The write uses the session, because a late duplicate could attach the key to an earlier lease.
    const write = (command: PutCommand) => core.write(command, { name: 'put', timeoutMs, signal })
    /** The lease with which the key was written, and its lapses at that time. */
    let written: Pick<LeaseTerm, 'id' | 'lapses'> | undefined
    const attempt = async (): Promise<never> => {
      const term = (this.#term ??= newTerm(core, options.ttlMs))
      for (;;) {
        if (written?.id !== term.id) {
          await grant(core, term, { timeoutMs, signal })
          await write({ ...put, lease: term.id })
        } else await renewWhenDue(core, supervisor, term)
        // After a lapse, the lease may exist without its key.
        if (written?.id === term.id && written.lapses !== term.lapses)
          await write({ ...put, lease: term.id, condition: IF_ABSENT }).catch((error: unknown) => {
            if (!hasCode(error, 'PRECONDITION_FAILED')) throw error
          })
        written = { id: term.id, lapses: term.lapses }
        supervisor.markLive()
      }
    }
    this.#ended = this.#run(supervisor.run(attempt, this.#policy))
    core.finishBeforeClosing(this.#ended)
  }

  /**
   * Resolves when the key has been written, however long the cluster is unavailable. Rejects if the first write fails
   * for another reason, such as a missing permission; the registration has then ended.
   */
  get ready(): Promise<void> {
    return this.#supervisor.ready
  }

  /** Whether the key has been written and the last renewal of its lease succeeded. */
  get isRegistered(): boolean {
    return this.#supervisor.state === 'live'
  }

  /** Deletes the key. During an outage, it reports a problem and resolves after `timeoutMs`. */
  async close(): Promise<void> {
    this.#supervisor.close()
    await this.#ended
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  readonly #policy: ErrorPolicy = (failure) => {
    if (!hasCode(failure.error, 'LEASE_NOT_FOUND'))
      return (this.#supervisor.hasBeenLive ? retryAll : retryTransient)(failure)
    this.#term = undefined
    return 'retry'
  }

  async #run(registering: Promise<never>): Promise<void> {
    const supervisor = this.#supervisor
    await supervisor
      .endAfter(registering)
      .catch((error: unknown) => supervisor.report(`${this.#subject} failed`, error))
    if (this.#term?.mayExist !== true) return
    const failure = await discardLease(this.#core, this.#term, supervisor.timeoutMs)
    if (failure !== undefined)
      supervisor.report(`${this.#subject} has ended, but the key may remain for its TTL`, failure)
  }
}
