// `client.auth`: manages accounts, roles and tokens. The store validates the request bodies.
import {
  AuthAnswer,
  AuthSelfAnswer,
  TokenAnswer,
  type NewToken,
  type Permissions,
  type Self,
} from '../../api/json/accounts.ts'
import type { Account, AuthMode, ClusterRight, Grant, Role } from '../../api/auth.ts'
import { parseNodeJson } from '../connection/admin-responses.ts'
import { parserOf } from '../connection/responses.ts'
import type { ClientCore } from '../core.ts'
import { jsonRequest, readRequest, WITHOUT_TIMEOUT } from '../connection/requests.ts'
import { ALLOWED, checkObject, checkOptions } from '../options/option-checks.ts'
import type { CallOptions } from '../options/options.ts'

export type { Account, AuthMode, ClusterRight, Grant, Role }

/** An atomic change to permissions. Set a role or account to `null` to remove it. */
export interface PermissionChange {
  /** The new enforcement mode. */
  readonly mode?: AuthMode
  /** Roles by name. If a role already exists, all its permissions are replaced. */
  readonly roles?: Readonly<Record<string, Partial<Role> | null>>
  /** Required if a grant has the empty prefix, and so covers every name. */
  readonly all?: boolean | undefined
  /** Accounts by name. Removing an account revokes its tokens. */
  readonly accounts?: Readonly<Record<string, Account | null>>
  /** IDs of the tokens to revoke. */
  readonly revoke?: readonly string[]
}

export interface NewTokenOptions extends CallOptions {
  /** The purpose of the token, shown in listings. */
  readonly note?: string
  /** Lifetime in milliseconds. By default, the token is valid until it is revoked. */
  readonly ttlMs?: number
  /** A token that another shard has issued. It is registered instead of a new one, so that it works on both shards. */
  readonly token?: string | undefined
}

export class ClientAuth {
  readonly #core: ClientCore

  constructor(core: ClientCore) {
    this.#core = core
  }

  /** Creates the first administrator. Requests without a token are still allowed until the mode is set to `enforce`. */
  async init(options: NewTokenOptions = {}): Promise<NewToken> {
    checkOptions(options, ALLOWED.newToken)
    const document = tokenDocument(options)
    return this.#core.run(jsonRequest('auth.init', '/v1/auth/init', document, parserOf(TokenAnswer)), options)
  }

  /** Creates another token for an account. Its existing tokens stay valid. */
  async createToken(account: string, options: NewTokenOptions = {}): Promise<NewToken> {
    checkOptions(options, ALLOWED.newToken)
    const document = { account, ...tokenDocument(options) }
    return this.#core.run(jsonRequest('auth.createToken', '/v1/auth/tokens', document, parserOf(TokenAnswer)), options)
  }

  /**
   * Changes permissions. Once the call resolves, the change applies on every node, except that a partitioned node may
   * serve `stale` reads under the old permissions for 10 seconds.
   */
  async change(change: PermissionChange, options: CallOptions = {}): Promise<void> {
    checkOptions(options, ALLOWED.call)
    checkObject(change, 'a change of permissions')
    await this.#core.run(jsonRequest('auth.change', '/v1/auth', change, parseNodeJson), options)
  }

  /**
   * Lists roles, accounts and tokens. The result's `missing` field covers only the node that responds. Pass `endpoint`
   * to choose that node.
   */
  async list(endpoint?: string, options: CallOptions = {}): Promise<Permissions> {
    checkOptions(options, ALLOWED.call)
    return this.#core.run(
      readRequest('auth.list', '/v1/auth', parserOf(AuthAnswer), WITHOUT_TIMEOUT),
      options,
      endpoint,
    )
  }

  /** Reads the account and roles of this client's token. */
  async self(options: CallOptions = {}): Promise<Self> {
    checkOptions(options, ALLOWED.call)
    return this.#core.run(readRequest('auth.self', '/v1/auth/self', parserOf(AuthSelfAnswer), WITHOUT_TIMEOUT), options)
  }
}

const tokenDocument = ({ note, ttlMs, token }: NewTokenOptions): object => ({
  token,
  note,
  ttl: ttlMs === undefined ? undefined : `${ttlMs}ms`,
})
