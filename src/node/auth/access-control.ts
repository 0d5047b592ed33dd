// Gives each client a view of the node that enforces the client's permissions. The view is used even while auth is off,
// because auth may be enabled during a long-running request.
import type { Caller, NodeWithValues, AuthReport } from '../facade.ts'
import type { FaultHandler } from '../../lib/contain.ts'
import { FaultIsolatedNode } from './fault-isolated-node.ts'
import { GuardedClient, type AuthContext, type ClientCredentials } from './guarded-client.ts'
import { GuardedNode, type SharedGuardState, type UnguardedNode } from './guarded-node.ts'
import { MissingPermissions } from './missing-permissions.ts'
import { OpenRequests } from './open-requests.ts'

/** Open requests are authorized again after this many sweeps, in order to detect expired tokens. */
const REVIEW_SWEEPS = 20

export class AccessControl {
  readonly #node: UnguardedNode & NodeWithValues
  readonly #context: AuthContext
  readonly #missing = new MissingPermissions()
  readonly #open = new OpenRequests()
  readonly #common: SharedGuardState
  #sweeps = 0

  constructor(
    node: UnguardedNode & NodeWithValues,
    context: AuthContext,
    awaitPropagation: SharedGuardState['awaitPropagation'],
  ) {
    this.#node = node
    this.#context = context
    this.#common = { open: this.#open, shares: context.shares, awaitPropagation }
  }

  /**
   * Call once per request. `credentials` is undefined for an anonymous client. `onFault` receives exceptions thrown by
   * callbacks.
   */
  nodeFor(credentials: ClientCredentials | undefined, caller?: Caller, onFault?: FaultHandler): NodeWithValues {
    const client = new GuardedClient(this.#context, credentials, caller, this.#missing)
    if (onFault === undefined) return new GuardedNode(this.#node, client, this.#common)
    return new FaultIsolatedNode(onFault, this.#node, client, this.#common)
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
  sweep(): void {
    if (++this.#sweeps % REVIEW_SWEEPS === 0 && this.#context.auth.mode !== 'off') this.#open.review()
  }
}

/** Sorts by name, because the iteration order of the tables changes after a restart. */
const sorted = <T>(table: ReadonlyMap<string, T>): readonly (readonly [string, T])[] =>
  [...table].sort(([a], [b]) => (a < b ? -1 : 1))
