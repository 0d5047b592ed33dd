// `client.auth`: manages accounts, roles and tokens. The store validates the request bodies.
import type { Account, AuthMode, ClusterRight, Grant, Role } from '../../api/auth.ts'
import { successfulJson } from '../connection/responses.ts'
import type { ClientCore } from '../core.ts'
import type { ClientRequest } from '../connection/requests.ts'
import { ALLOWED, checkOptions } from '../options/option-checks.ts'
import type { CallOptions } from '../options/options.ts'

export type { Account, AuthMode, ClusterRight, Grant, Role }

export interface Permissions {
  readonly mode: AuthMode
  readonly roles: readonly (Role & { readonly name: string })[]
  readonly accounts: readonly (Account & { readonly name: string })[]
  readonly tokens: readonly TokenInfo[]
  /** Requests that the responding node allowed in permissive mode but would reject in enforce mode. */
  readonly missing: readonly MissingRight[]
}

export interface MissingRight {
  /** Empty for requests without a valid token. */
  readonly account: string
  readonly needs: string
  /**
   * The key prefix, lock prefix or cluster permission that the request needed. It is null if the token was missing, and
   * undefined if the node runs release 0.2.0.
   */
  readonly on?: string | null
  readonly count: number
  /** Milliseconds since the most recent such request. It is undefined if the node runs release 0.2.0. */
  readonly agoMs?: number
}

export interface TokenInfo {
  readonly id: string
  readonly account: string
  readonly note: string
  readonly createdAtMs: number
  /** Null if the token never expires. */
  readonly expiresInMs: number | null
}

/** An atomic change to permissions. Set a role or account to `null` to remove it. */
export interface PermissionChange {
  readonly mode?: AuthMode
  readonly roles?: Readonly<Record<string, Partial<Role> | null>>
  readonly accounts?: Readonly<Record<string, Account | null>>
  /** IDs of the tokens to revoke. */
  readonly revoke?: readonly string[]
}

export interface NewTokenOptions extends CallOptions {
  readonly note?: string
  /** Lifetime in milliseconds. By default, the token is valid until it is revoked. */
  readonly ttlMs?: number
  /** Registers this token, which another shard has issued, instead of generating one. */
  readonly token?: string | undefined
}

export interface NewToken {
  /** The secret token. Save it, because it cannot be retrieved later. */
  readonly token: string
  readonly id: string
  readonly account: string
  readonly expiresInMs: number | null
}

export interface Self {
  readonly mode: AuthMode
  /** Empty if the request had no valid token. */
  readonly account: string
  readonly tokenId: string | null
  readonly roles: readonly string[]
}

export class ClientAuth {
  readonly #core: ClientCore

  constructor(core: ClientCore) {
    this.#core = core
  }

  /** Creates the first administrator. Requests without a token are still allowed until the mode is set to `enforce`. */
  async init(options: NewTokenOptions = {}): Promise<NewToken> {
    checkOptions(options, ALLOWED.newToken)
    return this.#run('auth.init', 'POST', '/v1/auth/init', options, tokenDocument(options))
  }

  async createToken(account: string, options: NewTokenOptions = {}): Promise<NewToken> {
    checkOptions(options, ALLOWED.newToken)
    return this.#run('auth.createToken', 'POST', '/v1/auth/tokens', options, { account, ...tokenDocument(options) })
  }

  /** Changes permissions. Once the call resolves, the change applies to every request on every node. */
  async change(change: PermissionChange, options: CallOptions = {}): Promise<void> {
    checkOptions(options, ALLOWED.call)
    await this.#run('auth.change', 'POST', '/v1/auth', options, change)
  }

  /**
   * Lists roles, accounts and tokens. `missing` comes from the node at `endpoint`, or from any node if it is omitted.
   */
  async list(endpoint?: string, options: CallOptions = {}): Promise<Permissions> {
    checkOptions(options, ALLOWED.call)
    return this.#run('auth.list', 'GET', '/v1/auth', options, undefined, endpoint)
  }

  async self(options: CallOptions = {}): Promise<Self> {
    checkOptions(options, ALLOWED.call)
    return this.#run('auth.self', 'GET', '/v1/auth/self', options)
  }

  #run<T>(
    name: string,
    method: 'GET' | 'POST',
    path: string,
    options: CallOptions,
    document?: object,
    endpoint?: string,
  ): Promise<T> {
    const request: ClientRequest<T> = {
      name,
      kind: method === 'GET' ? 'read' : 'write',
      method,
      path,
      query: [],
      headers: document === undefined ? {} : { 'content-type': 'application/json' },
      body: document && (() => Buffer.from(JSON.stringify(document))),
      takesTimeout: method === 'POST',
      parse: (response) => successfulJson(response) as T,
    }
    return this.#core.run(request, options, endpoint)
  }
}

const tokenDocument = ({ note, ttlMs, token }: NewTokenOptions): object => ({
  token,
  note,
  ttl: ttlMs === undefined ? undefined : `${ttlMs}ms`,
})
