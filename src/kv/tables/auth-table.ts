// Stores accounts, roles, tokens and the auth mode. Changes are rare, so each command is first applied to a copy. A
// rejected command therefore has no effect.
import {
  ADMIN_ROLE,
  type Account,
  type AuthChange,
  type AuthMode,
  type TokenSpec,
  type Role,
  type TokenRecord,
} from '../../api/auth.ts'
import { SINCE } from '../../api/replay-rules.ts'
import type { AuthCommand } from '../../api/commands.ts'
import type { RejectionReason } from '../../api/rejections.ts'
import { NO_PERMISSIONS, PermissionSet } from '../../api/permission-set.ts'
import { unreachable } from '../../lib/assert.ts'
import { firstIndex } from '../../lib/first-index.ts'
import { KV_LIMITS } from '../limits.ts'
import { authRow, decodeAuth, encodeAuth, rowOf, type AuthKind, type TableRow, type RowWriter } from './rows.ts'
import type { ApplyContext, AuthState, RowKey } from '../types.ts'

/** `revision` is the log index of the latest change that revoked permissions. */
interface Mode {
  readonly mode: AuthMode
  readonly revision: number
}

interface Content {
  readonly mode: Mode
  readonly roles: ReadonlyMap<string, Role>
  readonly accounts: ReadonlyMap<string, Account>
  readonly tokens: ReadonlyMap<string, TokenRecord>
}

interface LoadedAuth {
  readonly row: TableRow
  readonly kind: AuthKind
  readonly name: string
  readonly value: Uint8Array
}

const ADMIN: Role = { grants: [], cluster: ['admin'] }
const EMPTY: Content = {
  mode: { mode: 'off', revision: 0 },
  roles: new Map([[ADMIN_ROLE, ADMIN]]),
  accounts: new Map(),
  tokens: new Map(),
}

export class AuthTable implements AuthState {
  #content = EMPTY
  #changes = 0
  readonly #rows = new Map<RowKey, TableRow>()
  #permissions = new Map<string, PermissionSet>()
  /** The expiry times of the tokens, in ascending order. Computed on demand. */
  #expiries: number[] | undefined

  get mode(): AuthMode {
    return this.#content.mode.mode
  }

  get revision(): number {
    return this.#content.mode.revision
  }

  get changes(): number {
    return this.#changes
  }

  get roles(): ReadonlyMap<string, Role> {
    return this.#content.roles
  }

  get accounts(): ReadonlyMap<string, Account> {
    return this.#content.accounts
  }

  get tokens(): ReadonlyMap<string, TokenRecord> {
    return this.#content.tokens
  }

  permissionsOf(account: string): PermissionSet {
    const known = this.#permissions.get(account)
    if (known !== undefined) return known
    const { roles, accounts } = this.#content
    const names = accounts.get(account)?.roles
    if (names === undefined) return NO_PERMISSIONS
    const permissions = new PermissionSet(names.flatMap((name) => roles.get(name) ?? []))
    this.#permissions.set(account, permissions)
    return permissions
  }

  nextExpiryAfter(timeMs: number): number | undefined {
    this.#expiries ??= Array.from(this.tokens.values(), ({ expiresAtMs }) => expiresAtMs).sort((a, b) => a - b)
    return this.#expiries[firstIndex(this.#expiries, (atMs) => atMs > timeMs)]
  }

  /** Applies all changes, or applies none and returns the reason. */
  change({ changes, isFirst }: AuthCommand, context: ApplyContext, writer: RowWriter): RejectionReason | undefined {
    const before = this.#content
    if (isFirst && before.accounts.size > 0) return 'auth-exists'
    const draft = new Draft(before, context.clusterTimeMs)
    const isPermanent = context.clusterVersion >= SINCE.permanentAdministrator && draft.hasAdmin(true)
    for (const change of changes) {
      const rejection = draft.change(change)
      if (rejection !== undefined) return rejection
    }
    const rejection = draft.rejection(isPermanent)
    if (rejection !== undefined) return rejection
    const revision = changes.some((change) => revokesPermissions(change, before)) ? context.index : before.mode.revision
    draft.mode = { ...draft.mode, revision }
    this.#write(before, draft, writer)
    this.#replace(draft)
    return undefined
  }

  /** Loads the stored rows. Called once, when the state is opened. */
  load(rows: readonly LoadedAuth[]): void {
    const draft = new Draft(this.#content, 0)
    for (const { row, kind, name, value } of rows) {
      this.#rows.set(row.key, row)
      const content = decodeAuth(value)
      if (kind === 'mode') draft.mode = content as Mode
      else if (kind === 'role') draft.roles.set(name, content as Role)
      else if (kind === 'account') draft.accounts.set(name, content as Account)
      else draft.tokens.set(name, content as TokenRecord)
    }
    this.#replace(draft)
  }

  #replace(content: Content): void {
    this.#content = content
    this.#permissions = new Map()
    this.#expiries = undefined
    this.#changes++
  }

  #write(before: Content, after: Content, writer: RowWriter): void {
    if (before.mode !== after.mode) this.#put('mode', '', after.mode, writer)
    const maps = [
      ['role', before.roles, after.roles],
      ['account', before.accounts, after.accounts],
      ['token', before.tokens, after.tokens],
    ] as const
    for (const [kind, earlier, later] of maps) {
      for (const name of earlier.keys()) if (!later.has(name)) this.#put(kind, name, undefined, writer)
      for (const [name, value] of later) if (earlier.get(name) !== value) this.#put(kind, name, value, writer)
    }
  }

  #put(kind: AuthKind, name: string, content: object | undefined, writer: RowWriter): void {
    const key = authRow(kind, name)
    const row = this.#rows.get(key) ?? rowOf(key)
    writer.write(row, content && encodeAuth(content))
    if (content === undefined) this.#rows.delete(key)
    else this.#rows.set(key, row)
  }
}

/** A mutable copy of the table on which a command's changes are tried. */
class Draft implements Content {
  mode: Mode
  readonly roles: Map<string, Role>
  readonly accounts: Map<string, Account>
  readonly tokens: Map<string, TokenRecord>
  readonly #nowMs: number

  constructor({ mode, roles, accounts, tokens }: Content, nowMs: number) {
    this.#nowMs = nowMs
    this.mode = mode
    this.roles = new Map(roles)
    this.accounts = new Map(accounts)
    this.tokens = new Map(tokens)
  }

  change(change: AuthChange): RejectionReason | undefined {
    switch (change.kind) {
      case 'mode':
        this.mode = { ...this.mode, mode: change.mode }
        return undefined
      case 'role':
        return this.#changeRole(change.name, change.role)
      case 'account':
        if (change.account === null && !this.accounts.has(change.name)) return 'account-missing'
        if (change.account?.roles.some((name) => !this.roles.has(name)) === true) return 'role-missing'
        set(this.accounts, change.name, change.account)
        return undefined
      case 'token':
        return this.#changeToken(change.id, change.token)
      default:
        return unreachable(change)
    }
  }

  /** Whether an administrator has a valid token. With `isPermanent`, the token must never expire. */
  hasAdmin(isPermanent: boolean): boolean {
    const { roles, accounts } = this
    const isAdmin = (account: string): boolean =>
      accounts.get(account)?.roles.some((name) => roles.get(name)?.cluster.includes('admin') === true) === true
    return [...this.tokens.values()].some(
      ({ account, expiresAtMs }) =>
        isAdmin(account) && (expiresAtMs === 0 || (!isPermanent && expiresAtMs > this.#nowMs)),
    )
  }

  /**
   * Drops invalid tokens, then validates the state that results from all changes together. With `isPermanent`, an
   * administrator must keep a token that never expires.
   */
  rejection(isPermanent: boolean): RejectionReason | undefined {
    const { mode, roles, accounts, tokens } = this
    const isInvalid = ({ account, expiresAtMs }: TokenRecord): boolean =>
      !accounts.has(account) || (expiresAtMs !== 0 && expiresAtMs <= this.#nowMs)
    for (const [id, token] of tokens) if (isInvalid(token)) tokens.delete(id)
    if (Math.max(roles.size, accounts.size, tokens.size) > KV_LIMITS.accountsMax) return 'too-many-accounts'
    return mode.mode === 'off' || this.hasAdmin(isPermanent) ? undefined : 'last-admin'
  }

  #changeToken(id: string, token: TokenSpec | null): RejectionReason | undefined {
    // Reject an unknown id. Otherwise an operator who mistyped it would believe that the token was revoked.
    if (token === null) return this.tokens.delete(id) ? undefined : 'account-missing'
    if (!this.accounts.has(token.account)) return 'account-missing'
    const { ttlMs, ...facts } = token
    this.tokens.set(id, { ...facts, expiresAtMs: ttlMs === 0 ? 0 : this.#nowMs + ttlMs })
    return undefined
  }

  #changeRole(name: string, role: Role | null): RejectionReason | undefined {
    if (name === ADMIN_ROLE) return 'role-in-use'
    if (role === null && [...this.accounts.values()].some(({ roles }) => roles.includes(name))) return 'role-in-use'
    set(this.roles, name, role)
    return undefined
  }
}

function set<T>(map: Map<string, T>, name: string, value: T | null): void {
  if (value === null) map.delete(name)
  else map.set(name, value)
}

/** Whether the change may revoke a permission. New roles, accounts and tokens only add permissions. */
function revokesPermissions(change: AuthChange, { roles, accounts, tokens }: Content): boolean {
  if (change.kind === 'role') return roles.has(change.name)
  if (change.kind === 'account') return accounts.has(change.name)
  return change.kind === 'mode' || tokens.has(change.id)
}
