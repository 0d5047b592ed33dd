// The public keys of one issuer. The last known keys stay in use while the issuer is unreachable. That is why jose's
// remote key set is not used: it rejects every token once its cache is too old.
import { createLocalJWKSet, type JWK } from 'jose'
import { messageOf } from '../../lib/errors.ts'
import { isUrl, type JwtIssuer } from '../config/jwt-issuers.ts'
import { readKeys } from './key-source.ts'

/** A key that a reachable issuer has withdrawn is trusted for about this long. */
const REFRESH_MS = 300_000
/** Tokens with unknown keys cause at most one read in this time. */
export const PAUSE_MS = 5_000
/** A request waits this long for a read, which then continues without it. */
const WAIT_MS = 2_000

export interface IssuerKey {
  /** Identifies the key by its content, because an issuer may reuse an ID. */
  readonly text: string
  readonly jwk: JWK
  /** Returns the key if it suits the header of a token, and throws otherwise. */
  readonly select: ReturnType<typeof createLocalJWKSet>
}

export interface KeyListener {
  onKeys(): void
  /** Called when reads start to fail, fail differently, or succeed again. */
  onFailure(issuer: string, failure: string | undefined): void
}

export class IssuerKeys {
  readonly config: JwtIssuer
  /** Why the latest read has failed, if it has. */
  failure: string | undefined
  readonly #listener: KeyListener
  readonly #closing = new AbortController()
  /** The IDs that a token has named, and that a later read did not have. Each read for such a token adds one. */
  readonly #missingIds = new Set<string | undefined>()
  #keys = new Map<string, IssuerKey>()
  #reading: Promise<void> | undefined
  #dueAtMs = 0
  #pausedUntilMs = 0

  constructor(config: JwtIssuer, saved: readonly JWK[], listener: KeyListener) {
    this.config = config
    this.#listener = listener
    this.#use(saved)
  }

  get all(): JWK[] {
    return Array.from(this.#keys.values(), ({ jwk }) => jwk)
  }

  has({ text }: IssuerKey): boolean {
    return this.#keys.has(text)
  }

  /** A token needs no ID if the issuer has only one key. */
  withId(id: string | undefined): IssuerKey[] {
    const keys = [...this.#keys.values()]
    return id === undefined && keys.length === 1 ? keys : keys.filter(({ jwk }) => jwk.kid === id)
  }

  /** Reads a file at every call, and a URL if its keys are old or the latest read has failed. */
  poll(): void {
    const isFile = this.config.keys !== undefined && !isUrl(this.config.keys)
    if (!isFile && this.failure === undefined && performance.now() < this.#dueAtMs) return
    this.#missingIds.clear()
    void this.#read()
  }

  /** Looks for a new key. Resolves with false if it remains unknown whether the issuer has it. */
  async lookFor(id: string | undefined): Promise<boolean> {
    if (this.#reading === undefined) {
      if (performance.now() < this.#pausedUntilMs) return this.failure === undefined && this.#missingIds.has(id)
      this.#pausedUntilMs = performance.now() + PAUSE_MS
      void this.#read().then(() => this.failure === undefined && id !== undefined && this.#missingIds.add(id))
    }
    let timer: NodeJS.Timeout | undefined
    const late = new Promise<boolean>((resolve) => void (timer = setTimeout(resolve, WAIT_MS, false)))
    return Promise.race([late, this.#read().then(() => this.failure === undefined)]).finally(() => clearTimeout(timer))
  }

  close(): void {
    this.#closing.abort()
  }

  /** Never rejects. */
  #read(): Promise<void> {
    return (this.#reading ??= this.#readOnce().finally(() => (this.#reading = undefined)))
  }

  async #readOnce(): Promise<void> {
    const { signal } = this.#closing
    const found = await readKeys(this.config, signal).catch((error: unknown) => messageOf(error))
    // A request that waits for this read has to ask the successor of this instance.
    if (signal.aborted) return void (this.failure = 'the rules were reloaded')
    this.#dueAtMs = performance.now() + REFRESH_MS
    if (typeof found !== 'string' && this.#use(found)) this.#listener.onKeys()
    // An empty set withdraws all keys. It is also a failure, so that their clients keep retrying.
    const failure = typeof found === 'string' ? found : found.length === 0 ? 'it has no keys for signatures' : undefined
    if (failure !== this.failure) this.#listener.onFailure(this.config.issuer, failure)
    this.failure = failure
  }

  /** Returns whether the keys have changed. */
  #use(jwks: readonly JWK[]): boolean {
    const previous = this.#keys
    this.#keys = new Map(
      jwks.map((jwk) => {
        const text = JSON.stringify(jwk)
        return [text, previous.get(text) ?? { text, jwk, select: createLocalJWKSet({ keys: [jwk] }) }]
      }),
    )
    return previous.size !== this.#keys.size || [...previous.values()].some((key) => !this.has(key))
  }
}
