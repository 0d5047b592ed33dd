// Gives each client the node as it may use it. Also while nobody needs permission: a request may last until that has changed.
import type { AuthState } from '../../kv/index.ts'
import type { Caller, NodeFacade, Permissions } from '../facade.ts'
import type { Audit } from './audit.ts'
import type { FaultHandler } from '../../lib/contain.ts'
import { ContainedNode } from './contained-node.ts'
import { GuardedClient } from './guarded-client.ts'
import type { Proof } from './guarded-client.ts'
import { GuardedNode } from './guarded-node.ts'
import type { Common, UnguardedNode } from './guarded-node.ts'
import { Missing } from './missing.ts'
import { OpenRequests } from './open-requests.ts'
import type { Shares } from './shares.ts'

/** Sweeps between two reviews of open requests, whose tokens may have expired. */
const REVIEW_SWEEPS = 20

/** What the permissions of a client depend on, as of now. */
export interface AuthFacts {
  readonly auth: AuthState
  /** The first administrator of a new store is about to be made: nobody may use it before. */
  readonly awaitsAdministrator: boolean
  /** Cluster time, by which tokens expire. */
  readonly timeMs: number
  readonly audit: Audit | undefined
  readonly shares: RequestShares
}

/** One for each limit of the node. */
export interface RequestShares {
  readonly writes: Shares
  readonly reads: Shares
  readonly watches: Shares
}

export class Gate {
  readonly #node: UnguardedNode & NodeFacade
  readonly #facts: AuthFacts
  readonly #missing = new Missing()
  readonly #open = new OpenRequests()
  readonly #common: Common
  #sweeps = 0

  constructor(node: UnguardedNode & NodeFacade, facts: AuthFacts, spread: Common['spread']) {
    this.#node = node
    this.#facts = facts
    this.#common = { open: this.#open, shares: facts.shares, spread }
  }

  /** `credentials` is undefined without a token. `onFault` receives exceptions of callbacks. Call it for each request. */
  nodeFor(credentials: Proof | undefined, caller?: Caller, onFault?: FaultHandler): NodeFacade {
    const client = new GuardedClient(this.#facts, credentials, caller, this.#missing)
    if (onFault === undefined) return new GuardedNode(this.#node, client, this.#common)
    return new ContainedNode(onFault, this.#node, client, this.#common)
  }

  permissions(): Permissions {
    const { auth, timeMs } = this.#facts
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

  /** Permissions have changed: a revocation ends open requests at once. */
  review(): void {
    this.#open.review()
  }

  /** Call often. */
  sweep(): void {
    if (++this.#sweeps % REVIEW_SWEEPS === 0 && this.#facts.auth.mode !== 'off') this.#open.review()
  }
}

/** After a restart the tables have another order. */
const sorted = <T>(table: ReadonlyMap<string, T>): readonly (readonly [string, T])[] =>
  [...table].sort(([a], [b]) => (a < b ? -1 : 1))
