// Resolves a client's credentials to an account and checks its permissions. Nothing is cached, so a permission change
// takes effect as soon as this node has applied it.
import type { ClientCommand } from '../../api/commands.ts'
import { QuorateError } from '../../api/errors.ts'
import { needsOf } from '../../api/needs.ts'
import type { Need } from '../../api/needs.ts'
import type { Caller, Credentials, SelfReport } from '../facade.ts'
import { awaitingAdministrator, unauthenticated } from '../refusals.ts'
import type { WriteAuthor } from '../writes/pending-write.ts'
import type { AuthFacts } from './gate.ts'
import { describeNeed } from './describe-need.ts'
import type { Missing } from './missing.ts'

/** A token, or the common name of a verified client certificate. */
export type Proof = Credentials | { readonly commonName: string }

export class GuardedClient implements WriteAuthor {
  readonly #facts: AuthFacts
  readonly #credentials: Proof | undefined
  readonly #caller: Caller | undefined
  readonly #missing: Missing
  /** The missing permissions that have already been counted for this request in permissive mode. */
  #counted: Set<string> | undefined

  /** Create one instance per request. `missing` counts the requests that only permissive mode allows. */
  constructor(facts: AuthFacts, credentials: Proof | undefined, caller: Caller | undefined, missing: Missing) {
    this.#facts = facts
    this.#credentials = credentials
    this.#caller = caller
    this.#missing = missing
  }

  /** Empty unless the client has a valid token or a certificate that names an account. */
  get account(): string {
    if (this.#credentials === undefined) return ''
    if ('commonName' in this.#credentials)
      return this.#facts.auth.accounts.has(this.#credentials.commonName) ? this.#credentials.commonName : ''
    const { tokenId, hash } = this.#credentials
    const token = this.#facts.auth.tokens.get(tokenId)
    if (token?.hash !== hash) return ''
    return token.expiresAtMs !== 0 && this.#facts.timeMs >= token.expiresAtMs ? '' : token.account
  }

  get #tokenId(): string | undefined {
    return this.#credentials !== undefined && 'tokenId' in this.#credentials ? this.#credentials.tokenId : undefined
  }

  /** True if the client presented credentials that this node does not know, or that are no longer valid. */
  get isUnknown(): boolean {
    return this.#credentials !== undefined && this.account === ''
  }

  /**
   * Returns an author that keeps its account after the token expires, so that its lock queue entry can still be
   * released.
   */
  lasting(): WriteAuthor {
    return { account: this.account, refusal: (command) => this.refusalOf(needsOf(command)) }
  }

  report(): SelfReport {
    const { mode, accounts } = this.#facts.auth
    const { account } = this
    const tokenId = account === '' ? null : (this.#tokenId ?? null)
    return { mode, account, tokenId, roles: accounts.get(account)?.roles ?? [] }
  }

  get isAdmin(): boolean {
    return this.#facts.auth.rightsOf(this.account).isAdmin
  }

  /** Whether this client may see the leases and locks of other accounts. */
  get seesAll(): boolean {
    return !this.isEnforced || this.isAdmin
  }

  /** True while no request needs authorization. */
  get isFree(): boolean {
    return this.#facts.auth.mode === 'off' && !this.#facts.awaitsAdministrator
  }

  get hasAccounts(): boolean {
    return this.#facts.auth.accounts.size > 0
  }

  get isEnforced(): boolean {
    return this.#facts.auth.mode === 'enforce'
  }

  /** Authorizes a queued write again after permissions have changed. */
  refusal(command: ClientCommand): QuorateError | undefined {
    return this.decide(needsOf(command))
  }

  /** Makes the final decision on a request. A denial is written to the audit log. */
  decide(needs: readonly Need[]): QuorateError | undefined {
    const refusal = this.refusalOf(needs)
    if (refusal === undefined) this.#count(needs)
    else this.audit(needs.map(describeNeed), refusal.code)
    return refusal
  }

  /** Like `decide`, but does not audit a denial, because the caller will check again. */
  passes(needs: readonly Need[]): boolean {
    if (this.refusalOf(needs) !== undefined) return false
    this.#count(needs)
    return true
  }

  /** `on` describes what was denied. */
  audit(on: readonly string[], outcome: string): void {
    const { audit } = this.#facts
    if (audit === undefined) return
    const { account } = this
    audit.onDenied({ account, token: this.#tokenId, address: this.#caller?.remoteAddress }, on, outcome)
  }

  /** Returns an error for the first missing permission. If none is required, any valid account passes. */
  refusalOf(needs: readonly Need[]): QuorateError | undefined {
    const auth = this.#facts.auth
    if (auth.mode === 'off' && this.#facts.awaitsAdministrator) return awaitingAdministrator()
    // Account changes are checked in every mode. Otherwise anyone could create an administrator that outlives the
    // switch to `enforce`.
    const isOpen = auth.mode !== 'enforce' && (!this.hasAccounts || needs.every(({ kind }) => kind !== 'accounts'))
    if (isOpen) return undefined
    const { account } = this
    const rights = auth.rightsOf(account)
    const missing = needs.find((need) => !rights.allows(need))
    if (missing === undefined && account !== '') return undefined
    return account === '' || missing === undefined ? unauthenticated() : denied(account, missing)
  }

  #count(needs: readonly Need[]): void {
    const { auth } = this.#facts
    if (auth.mode !== 'permissive') return
    const { account } = this
    const rights = auth.rightsOf(account)
    const missing = account === '' ? [undefined] : needs.filter((need) => !rights.allows(need))
    this.#counted ??= new Set()
    for (const need of missing) this.#missing.note(account, need, this.#facts.timeMs, this.#counted)
  }
}

const denied = (account: string, need: Need): QuorateError =>
  new QuorateError(
    'PERMISSION_DENIED',
    `The account ${account} has no permission to ${describeNeed(need)}. quorate auth role changes what its roles allow.`,
  )
