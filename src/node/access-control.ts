// Creates the context of each request, and authorizes open requests again. A context is used even while auth is off,
// because auth may be enabled during a long-running request.
import type { FaultHandler } from '../lib/contain.ts'
import { GuardedClient, ServerClient, type AuthContext, type ClientCredentials } from './auth/guarded-client.ts'
import { MissingPermissions } from './auth/missing-permissions.ts'
import { OpenRequests } from './auth/open-requests.ts'
import type { Caller, NodeWithValues, AuthReport } from './facade.ts'
import { RequestContext, type RequestTarget } from './request-context.ts'
import { Period } from '../lib/period.ts'

/** Open requests are authorized again at this interval, in order to detect expired tokens. */
const REVIEW_MS = 1_000

export class AccessControl {
  readonly unrestricted: NodeWithValues
  readonly #context: AuthContext
  readonly #missing = new MissingPermissions()
  readonly #open = new OpenRequests()
  readonly #target: RequestTarget
  readonly #reviews = new Period(REVIEW_MS)

  constructor(context: AuthContext, target: Omit<RequestTarget, 'open'>) {
    this.#context = context
    this.#target = { ...target, open: this.#open }
    this.unrestricted = new RequestContext(this.#target, new ServerClient(context, undefined, undefined, this.#missing))
  }

  /**
   * Call once per request. `credentials` is undefined for an anonymous client. `onFault` receives exceptions thrown by
   * callbacks.
   */
  nodeFor(credentials: ClientCredentials | undefined, caller?: Caller, onFault?: FaultHandler): NodeWithValues {
    const client = new GuardedClient(this.#context, credentials, caller, this.#missing)
    return new RequestContext(this.#target, client, onFault)
  }

  permissions(): AuthReport {
    const { auth, timeMs } = this.#context
    const { mode, roles, accounts, tokens } = auth
    return {
      mode,
      roles: sorted(roles).map(([name, { grants, cluster }]) => ({ name, grants, cluster })),
      accounts: sorted(accounts).map(([name, { roles: names }]) => ({ name, roles: names })),
      tokens: sorted(tokens).map(([id, { account, note, createdAtMs, expiresAtMs }]) => ({
        id,
        account,
        note,
        createdAtMs,
        expiresInMs: expiresAtMs === 0 ? null : Math.max(0, expiresAtMs - timeMs),
      })),
      missing: this.#missing.list(auth, timeMs),
    }
  }

  /** Call when permissions change, so that a revocation terminates open requests immediately. */
  review(): void {
    this.#open.review()
  }

  /** Called periodically. */
  sweep(elapsedMs: number): void {
    const { auth, closedReason } = this.#context
    if (this.#reviews.advance(elapsedMs) && (auth.mode !== 'off' || closedReason !== undefined)) this.#open.review()
  }
}

/** Sorts by name, because the iteration order of the tables changes after a restart. */
const sorted = <T>(table: ReadonlyMap<string, T>): readonly (readonly [string, T])[] =>
  [...table].sort(([a], [b]) => (a < b ? -1 : 1))
