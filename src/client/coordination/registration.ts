// A key that exists as long as its process runs. Each renewal reports whether the lease still has its key. If not, the
// key is written again, unless another writer has taken it over.
import type { Condition, PutCommand } from '../../api/commands.ts'
import type { ClientCore } from '../core.ts'
import { discardLease, grant, newTerm, renew, renewWhenDue, whileHeld, type LeaseTerm } from './lease-renewal.ts'
import { detached } from '../connection/detached.ts'
import { hasCode, retryAll, retryTransient, Supervisor, type ErrorPolicy } from '../connection/supervisor.ts'
import { putCommand } from '../options/commands.ts'
import { keyText, type Key } from '../entries/keys.ts'
import { ALLOWED, checkOptions } from '../options/option-checks.ts'
import type { RecoveryOptions } from '../options/options.ts'

export interface RegistrationOptions extends RecoveryOptions {
  /** How long the key outlives a process that has died, in milliseconds. Default: 15,000. */
  readonly ttlMs?: number | undefined
}

const REPLACED =
  'was replaced by another writer, and is written again when that key is gone; give each process its own key'

const IF_ABSENT: Condition = { kind: 'revision', revision: 0 }

/** A registered key. It is deleted when the registration is closed, its `signal` is aborted or the client is closed. */
export class Registration implements AsyncDisposable {
  readonly #core: ClientCore
  readonly #supervisor: Supervisor
  readonly #subject: string
  readonly #ended: Promise<void>
  readonly #put: PutCommand
  #term: LeaseTerm | undefined
  #isGranted = false
  /** `missing` includes a key whose write has failed, and may have been applied. */
  #key: 'missing' | 'own' | 'replaced' = 'missing'

  constructor(core: ClientCore, key: Key, value: string | Uint8Array, options: RegistrationOptions) {
    checkOptions(options, ALLOWED.line)
    this.#put = putCommand(key, value, {})
    this.#core = core
    this.#subject = `the registration of ${JSON.stringify(keyText(key))}`
    const clock = whileHeld(core.context.clock)
    const supervisor = new Supervisor(core, { ...options, name: 'keepRegistered', subject: this.#subject, clock })
    this.#supervisor = supervisor
    this.#ended = this.#run(supervisor.run(() => this.#attempt(options.ttlMs), this.#policy))
    core.finishBeforeClosing(this.#ended)
  }

  /**
   * Resolves when the key has been written, however long the cluster is unavailable. Rejects if the first write fails
   * for another reason, such as a missing permission; the registration has then ended.
   */
  get ready(): Promise<void> {
    return this.#supervisor.ready
  }

  /**
   * Whether the last renewal succeeded and found the key. It can take 90% of the TTL to notice an outage. A key that
   * was deleted is written again at the next renewal, within a third of the TTL. After any write without the
   * registration's lease, this is false until that key is gone. Do not attach other keys to the lease, which would hide
   * its absence.
   */
  get isRegistered(): boolean {
    return this.#supervisor.state === 'live' && this.#key === 'own'
  }

  /**
   * Deletes the key, unless it was replaced. During an outage, it reports a problem and resolves within `timeoutMs`.
   */
  async close(): Promise<void> {
    this.#supervisor.close()
    await this.#ended
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #attempt(ttlMs: number | undefined): Promise<never> {
    const [core, supervisor] = [this.#core, this.#supervisor]
    const term = (this.#term ??= newTerm(core, ttlMs))
    for (;;) {
      const { lapses } = term
      let hasKey: boolean | undefined = false
      if (this.#isGranted && supervisor.hasBeenLive) {
        const renewing = this.#key === 'missing' ? renew : renewWhenDue
        hasKey = (await renewing(core, supervisor, term)).hasKeys
      } else {
        await supervisor.attempts.call((options) => grant(core, term, options))
        this.#isGranted = true
      }
      if (hasKey === true) this.#key = 'own'
      // An older node does not report the key. After a lapse, the lease may exist without it.
      else if (hasKey === false || this.#key !== 'own' || term.lapses !== lapses) await this.#write(term, hasKey)
      supervisor.markLive()
    }
  }

  /** Only the first write replaces an existing key, so that two processes never fight over it. */
  async #write({ id: lease }: LeaseTerm, hasKey: false | undefined): Promise<void> {
    const { attempts, hasBeenLive } = this.#supervisor
    if (this.#key === 'own') this.#key = 'missing'
    const command = { ...this.#put, lease, ...(hasBeenLive && { condition: IF_ABSENT }) }
    try {
      // The write uses the session, because a late duplicate could attach the key to an earlier lease.
      await attempts.call((options) => this.#core.write(command, { name: 'put', ...options }))
      this.#key = 'own'
    } catch (error) {
      if (!hasCode(error, 'PRECONDITION_FAILED')) throw error
      if (this.#key === 'replaced') return
      this.#key = hasKey === undefined ? 'own' : 'replaced'
      if (this.#key === 'replaced') this.#supervisor.report(`${this.#subject} ${REPLACED}`)
    }
  }

  readonly #policy: ErrorPolicy = (failure) => {
    if (!hasCode(failure.error, 'LEASE_NOT_FOUND'))
      return (this.#supervisor.hasBeenLive ? retryAll : retryTransient)(failure)
    this.#term = undefined
    this.#isGranted = false
    return 'retry'
  }

  async #run(registering: Promise<never>): Promise<void> {
    const supervisor = this.#supervisor
    await supervisor
      .endAfter(registering)
      .catch((error: unknown) => supervisor.report(`${this.#subject} failed`, error))
    const term = this.#term
    if (term?.mayExist !== true) return
    const failure = await detached(() => discardLease(this.#core, term, supervisor.timeoutMs))
    if (failure !== undefined)
      supervisor.report(`${this.#subject} has ended, but the key may remain for its TTL`, failure)
  }
}
