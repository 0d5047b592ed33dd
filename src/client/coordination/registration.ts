// A key that exists as long as its process runs. Each renewal reports whether the lease still has its key. If not, the
// key is written again, unless another writer has taken it over.
//
// Renewals and updates share one write at a time, which stores the latest value. After the first, each write is
// conditional on the key's revision, so neither a late duplicate nor an update can replace a newer key.
import { ownCopy } from '../../lib/bytes.ts'
import type { PutCommand } from '../../api/commands.ts'
import { isOtherStore, type StoreIdentity } from '../../api/store-identity.ts'
import type { ClientCore } from '../core.ts'
import { leaseRequest } from './lease-info.ts'
import { discardLease, grant, newTerm, renew, renewWhenDue, whileHeld, type LeaseTerm } from './lease-renewal.ts'
import { detached } from '../connection/detached.ts'
import { hasCode, retryAll, retryTransient, Supervisor, type ErrorPolicy } from '../connection/supervisor.ts'
import { putCommand, valueBytes } from '../options/commands.ts'
import { keyString, keyText, type Key } from '../entries/keys.ts'
import { ClientError } from '../errors/client-error.ts'
import { warn } from '../errors/warning.ts'
import { revokeLease } from '../keys/writes.ts'
import { logWrite } from '../sessions/attempt-log.ts'
import { rangeOfKey } from '../../api/ranges.ts'
import { ALLOWED, checkOptions } from '../options/option-checks.ts'
import type { CallOptions, RecoveryOptions } from '../options/options.ts'
import { checkSurplus } from '../options/surplus-check.ts'

export interface RegistrationOptions extends RecoveryOptions {
  /** TTL of the key's lease in milliseconds. If the process dies, the key expires after this time. Default: 15,000. */
  readonly ttlMs?: number | undefined
}

/** A registered key. It is deleted when the registration is closed, its `signal` is aborted or the client is closed. */
export interface Registration extends AsyncDisposable {
  /**
   * Resolves when the key has been written. While the cluster is unavailable, it stays pending without a timeout. If
   * the first write fails for another reason, such as a missing permission, it rejects and the registration ends.
   */
  readonly ready: Promise<void>
  /**
   * Whether the last renewal of the lease succeeded and found the key.
   * - During an outage, this can remain true for 90% of the TTL.
   * - If the key is deleted, the next renewal writes it again, within a third of the TTL. Do not attach other keys to
   *   the lease, because the client would then miss the deletion.
   * - If another writer overwrites the key without the registration's lease, this is false until the key is deleted or
   *   expires.
   */
  readonly isRegistered: boolean
  /**
   * Deletes the key, unless another writer has replaced it. During an outage, it reports the failure to `onProblem` and
   * still resolves within `timeoutMs`.
   */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

/** The result of `keepRegistered`. */
export interface UpdatableRegistration extends Registration {
  /**
   * Changes the value, and writes the key again if it is missing. Resolves once the key has this value, or the value of
   * a later `update`. The registration recovers from two kinds of failure:
   * - If another writer has overwritten the key without the registration's lease, `update` rejects with
   *   PRECONDITION_FAILED.
   * - During an outage, `update` rejects as `put` does.
   *
   * In both cases, the registration keeps the new value, and tries to write it again at each renewal of its lease.
   */
  update(value: string | Uint8Array): Promise<void>
}

const REPLACED =
  'was replaced by another writer, and is written again when that key is gone; give each process its own key, and change its value with update()'
const RESTORED =
  'was missing from the store and has been written again; its key was deleted, or it expired because the process was blocked or disconnected for longer than ttlMs'

export class KeptRegistration implements UpdatableRegistration {
  readonly #core: ClientCore
  readonly #supervisor: Supervisor
  readonly #subject: string
  readonly #ttlMs: number | undefined
  readonly #ended: Promise<void>
  /** The latest value. */
  #put: PutCommand
  /** The value that is used again if a proxy rejects the latest one for its size. */
  #accepted: PutCommand
  /** The number of updates so far, and the number of those that are known to be stored or superseded. */
  #updates = 0
  #storedUpdates = 0
  #term: LeaseTerm | undefined
  #isGranted = false
  /** `missing` includes a key whose write has failed, and may have been applied. */
  #key: 'missing' | 'own' | 'replaced' = 'missing'
  /** The last known revision of the registration's own key. Undefined until a write has succeeded. */
  #revision: number | undefined
  /** The store in which the key was last written or renewed. */
  #store: StoreIdentity | undefined
  #writing: Promise<void> | undefined
  /** Ends the wait for the next renewal. */
  #wake: (() => void) | undefined

  constructor(core: ClientCore, key: Key, value: string | Uint8Array, options: RegistrationOptions) {
    checkOptions(options, ALLOWED.line)
    const put = putCommand(key, value, {})
    this.#put = this.#accepted = { ...put, value: ownCopy(put.value) }
    core.drain.admit('keepRegistered')
    this.#core = core
    this.#ttlMs = options.ttlMs
    this.#subject = `the registration of ${JSON.stringify(keyText(key))}`
    const clock = whileHeld(core.context.clock)
    const supervisor = new Supervisor(core, { ...options, name: 'keepRegistered', subject: this.#subject, clock })
    this.#supervisor = supervisor
    this.#ended = this.#run(supervisor.run(() => this.#attempt(), this.#policy))
    core.finishBeforeClosing(this.#ended)
    core.drain.track(this.#ended, { kind: 'background', object: supervisor })
    void this.#logged(supervisor.ready)
  }

  /** The requests run outside of the caller's async context, so a calling transaction would not notice them. */
  #logged(writing: Promise<void>): Promise<void> {
    return logWrite(this.#core, writing, () => [rangeOfKey(this.#put.key)])
  }

  get ready(): Promise<void> {
    return this.#supervisor.ready
  }

  get isRegistered(): boolean {
    return this.#supervisor.state === 'live' && this.#key === 'own'
  }

  async update(value: string | Uint8Array): Promise<void> {
    checkSurplus('registration.update', arguments[1])
    // The bytes are copied, because they may be written again long after the call.
    this.#put = { ...this.#put, value: ownCopy(valueBytes(value)) }
    const update = ++this.#updates
    while (this.#storedUpdates < update) {
      await this.#logged(this.#write()).catch((error: unknown) => {
        if (!hasCode(error, 'LEASE_NOT_FOUND')) throw error
        return this.#logged(this.#write())
      })
      if (this.#key === 'replaced' && this.#storedUpdates < update) {
        const message = `update failed: ${this.#subject} ${REPLACED}`
        throw new ClientError('PRECONDITION_FAILED', message, { outcome: 'not-applied', retryable: false })
      }
    }
  }

  async close(): Promise<void> {
    this.#supervisor.close()
    await this.#logged(this.#ended)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #attempt(): Promise<never> {
    for (;;) {
      if (this.#isGranted && this.#supervisor.hasBeenLive) await this.#renew(this.#term!)
      else await this.#write()
      this.#supervisor.markLive()
    }
  }

  async #renew(term: LeaseTerm): Promise<void> {
    const { lapses } = term
    const woken = Promise.withResolvers<void>()
    this.#wake = woken.resolve
    const renewing = (this.#key === 'missing' ? renew : renewWhenDue)(this.#core, this.#supervisor, term)
    const renewal = await Promise.race([renewing, woken.promise]).catch((error: unknown) => this.#fail(term, error))
    // An update has found that the lease is gone, and grants another one.
    if (renewal === undefined || term !== this.#term) return this.#write()
    // The write in progress finds out more recently than the renewal whether the key exists.
    if (this.#writing !== undefined) return
    // A restored store may have the key with an earlier value.
    const { identity } = this.#core.context.store
    if (isOtherStore(identity, this.#store)) this.#updates++
    this.#store = identity
    const { hasKeys } = renewal
    if (hasKeys === true && this.#key === 'missing') this.#markOwn(undefined)
    // An older node does not report the key. After a lapse, the lease may exist without it.
    else if (!(hasKeys ?? term.lapses === lapses)) this.#markMissing()
    if (this.#key !== 'own') return this.#write()
    // The caller of `update` has received the error of this write before. Renewals must not wait for its retries.
    if (this.#storedUpdates < this.#updates) this.#write().catch(() => {})
  }

  /** Starts a write, or joins the one in progress. */
  #write(): Promise<void> {
    if (this.#supervisor.hasEnded) return Promise.reject(this.#supervisor.cancellation())
    const term = (this.#term ??= newTerm(this.#core, this.#ttlMs))
    return (this.#writing ??= this.#grantAndPut(term)
      .catch((error: unknown) => this.#fail(term, error))
      .finally(() => (this.#writing = undefined)))
  }

  async #grantAndPut(term: LeaseTerm): Promise<void> {
    if (this.#isGranted && this.#supervisor.hasBeenLive) return this.#putLatest(term)
    await this.#call((options) => grant(this.#core, term, options, { isForKey: true }))
    this.#isGranted = true
    await this.#putLatest(term)
    this.#supervisor.markLive()
  }

  /** Only the first write replaces an existing key, so that two processes never fight over it. */
  async #putLatest({ id: lease }: LeaseTerm): Promise<void> {
    for (;;) {
      const [put, updates] = [this.#put, this.#updates]
      const revision = this.#key === 'own' ? this.#revision! : 0
      const condition = this.#revision === undefined ? this.#put.condition : ({ kind: 'revision', revision } as const)
      const command = { ...put, lease, condition }
      // A node hides the current revision from an account that may not read the key.
      let current: number | undefined
      try {
        // The write uses the session, because a late duplicate could attach the key to an earlier lease.
        const result = await this.#call((options) => this.#core.write(command, { name: 'put', ...options }))
        this.#storedUpdates = updates
        this.#accepted = put
        this.#store = this.#core.context.store.identity
        return this.#markOwn(result.revision)
      } catch (error) {
        if (hasCode(error, 'VALUE_TOO_LARGE') && put === this.#put) this.#put = this.#accepted
        if (!hasCode(error, 'PRECONDITION_FAILED')) throw error
        current = error.details['currentRevision'] as number | undefined
      }
      // The key may be the result of a write whose response was lost.
      if (current !== 0 && (await this.#isAttached(lease))) {
        this.#markOwn(current)
        if (this.#storedUpdates === this.#updates) return
        // Without the revision, the only safe way to replace the key is to delete it through its lease.
        if (current === undefined) await this.#call((options) => revokeLease(this.#core, lease, options))
      } else if (current === 0 || (current === undefined && revision !== 0)) this.#markMissing()
      else return this.#markReplaced()
    }
  }

  /** Reading the lease needs no permission on the key. */
  async #isAttached(lease: string): Promise<boolean> {
    const { keys } = await this.#call((options) => this.#core.run(leaseRequest(lease), options))
    return keys.some((key) => keyString(key) === this.#put.key)
  }

  #call<T>(make: (options: CallOptions) => Promise<T>): Promise<T> {
    return this.#supervisor.attempts.call(make)
  }

  /** `revision` is undefined if only a renewal has found the key. */
  #markOwn(revision: number | undefined): void {
    // Applications use `onProblem` to exit, which would be wrong now that the key is back.
    if (this.#key === 'missing' && this.#revision !== undefined && revision !== this.#revision)
      warn(`${this.#subject} ${RESTORED}`)
    this.#key = 'own'
    this.#revision = revision ?? this.#revision
  }

  #markMissing(): void {
    if (this.#key === 'own') this.#key = 'missing'
  }

  #markReplaced(): void {
    if (this.#key === 'replaced') return
    this.#key = 'replaced'
    this.#supervisor.report(`${this.#subject} ${REPLACED}`)
  }

  /** Throws the error of a request under `term`. If the lease is gone, the next write grants another one. */
  #fail(term: LeaseTerm, error: unknown): never {
    if (hasCode(error, 'LEASE_NOT_FOUND') && term === this.#term) {
      this.#term = undefined
      this.#isGranted = false
      this.#markMissing()
      this.#wake?.()
    }
    throw error
  }

  readonly #policy: ErrorPolicy = (failure) => {
    if (hasCode(failure.error, 'LEASE_NOT_FOUND')) return 'retry'
    return (this.#supervisor.hasBeenLive ? retryAll : retryTransient)(failure)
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
