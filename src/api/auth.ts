// Types and validation for accounts, roles and tokens. Requests, log entries and stored rows use the same JSON
// documents.
import {
  AUTH_MODES,
  AUTH_NAME,
  AUTH_NAME_LENGTH_MAX,
  CLUSTER_RIGHTS,
  RIGHTS,
  type Account,
  type AuthMode,
  type ClusterRight,
  type Grant,
  type Right,
  type Role,
} from './json/accounts.ts'
import { DecodeError } from '../lib/bytes.ts'
import { isHexId } from '../lib/identifiers.ts'

export type { Account, AuthMode, ClusterRight, Grant, Right, Role }

interface TokenFields {
  readonly account: string
  /** SHA-256 of the token, in hex. The first 16 digits are the token id. */
  readonly hash: string
  readonly note: string
  /** Unix time in milliseconds, from the clock of the node that handled the request. For display only. */
  readonly createdAtMs: number
}

export interface TokenSpec extends TokenFields {
  /** 0 means that the token never expires. */
  readonly ttlMs: number
}

export interface TokenRecord extends TokenFields {
  /** Expiry in cluster time. 0 means that the token never expires. */
  readonly expiresAtMs: number
}

/** A change to the auth mode, a role, an account or a token. A `null` value removes the role, account or token. */
export type AuthChange =
  | { readonly kind: 'mode'; readonly mode: AuthMode }
  | { readonly kind: 'role'; readonly name: string; readonly role: Role | null }
  | { readonly kind: 'account'; readonly name: string; readonly account: Account | null }
  | { readonly kind: 'token'; readonly id: string; readonly token: TokenSpec | null }

/** The built-in role, which cannot be changed. */
export const ADMIN_ROLE = 'admin'

export const AUTH_LIMITS = {
  nameLengthMax: AUTH_NAME_LENGTH_MAX,
  noteLengthMax: 200,
  grantsMax: 200,
  changesMax: 100,
  /** Maximum length of a grant's key or prefix, in bytes. */
  grantBytesMax: 4_096,
} as const

// ---------------------------------------------------------------------------------------------------------- validation

const HASH = /^[0-9a-f]{64}$/

type Fields = Readonly<Record<string, unknown>>

function check(condition: boolean, message: string): asserts condition {
  if (!condition) throw new DecodeError(message)
}

function fieldsOf(value: unknown, what: string, known: readonly string[]): Fields {
  check(typeof value === 'object' && value !== null && !Array.isArray(value), `${what} must be a JSON object`)
  for (const name of Object.keys(value))
    check(
      known.includes(name),
      `${what} has an unknown field ${JSON.stringify(name)}; expected one of ${known.join(', ')}`,
    )
  return value as Fields
}

function listOf<T>(value: unknown, what: string, max: number, one: (item: unknown) => T): T[] {
  check(Array.isArray(value), `${what} must be a list`)
  check(value.length <= max, `${what} can have at most ${max} items`)
  return value.map(one)
}

function oneOf<T extends string>(known: readonly T[], value: unknown, what: string): T {
  const found = known.find((one) => one === value)
  check(found !== undefined, `${what} must be one of ${known.join(', ')}, not ${JSON.stringify(value)}`)
  return found
}

/** Validates the name of an account or role. */
function checkName(value: unknown, what: string): string {
  const isName = typeof value === 'string' && value.length <= AUTH_LIMITS.nameLengthMax && AUTH_NAME.test(value)
  check(
    isName,
    `the name of ${what} must consist of up to ${AUTH_LIMITS.nameLengthMax} letters, digits and . _ @ -, starting with a letter or digit, not ${JSON.stringify(value)}`,
  )
  return value
}

export function checkRole(value: unknown): Role {
  const { grants = [], cluster = [] } = fieldsOf(value, 'a role', ['grants', 'cluster'])
  return {
    grants: listOf(grants, 'the grants of a role', AUTH_LIMITS.grantsMax, checkGrant),
    cluster: listOf(cluster, 'cluster', CLUSTER_RIGHTS.length, (right) =>
      oneOf(CLUSTER_RIGHTS, right, 'a permission in cluster'),
    ),
  }
}

function checkGrant(value: unknown): Grant {
  const { key, prefix, allow } = fieldsOf(value, 'a grant', ['key', 'prefix', 'allow'])
  check((key === undefined) !== (prefix === undefined), 'a grant must have either a key or a prefix')
  const name = key ?? prefix
  check(typeof name === 'string', 'the key or prefix of a grant must be a string')
  check(Buffer.from(name, 'utf8').toString('utf8') === name, 'the key or prefix of a grant is not well-formed Unicode')
  check(Buffer.byteLength(name) <= AUTH_LIMITS.grantBytesMax, 'the key or prefix of a grant is too long')
  check(key === undefined || name !== '', 'the key of a grant is empty')
  const rights = listOf(allow, 'allow', RIGHTS.length, (right) => oneOf(RIGHTS, right, 'a permission in allow'))
  return key === undefined ? { prefix: name, allow: rights } : { key: name, allow: rights }
}

export function checkAccount(value: unknown): Account {
  const { roles = [] } = fieldsOf(value, 'an account', ['roles'])
  return { roles: listOf(roles, 'roles', AUTH_LIMITS.grantsMax, (name) => checkName(name, 'a role')) }
}

export const checkMode = (value: unknown): AuthMode => oneOf(AUTH_MODES, value, 'the mode')

function checkNote(value: unknown): string {
  check(
    typeof value === 'string' && value.length <= AUTH_LIMITS.noteLengthMax,
    `the note must be a string of at most ${AUTH_LIMITS.noteLengthMax} characters`,
  )
  return value
}

function checkToken(value: unknown): TokenSpec {
  const fields = fieldsOf(value, 'a token', ['account', 'hash', 'note', 'createdAtMs', 'ttlMs'])
  const { hash, createdAtMs, ttlMs } = fields
  check(typeof hash === 'string' && HASH.test(hash), 'the hash of a token must be 64 hexadecimal digits')
  return {
    account: checkName(fields['account'], 'an account'),
    hash,
    note: checkNote(fields['note']),
    createdAtMs: checkTime(createdAtMs),
    ttlMs: checkTime(ttlMs),
  }
}

function checkTime(value: unknown): number {
  check(Number.isSafeInteger(value) && (value as number) >= 0, 'a time must be an integer of 0 or more')
  return value as number
}

function checkChange(value: unknown): AuthChange {
  const fields = fieldsOf(value, 'a change', ['kind', 'name', 'id', 'mode', 'role', 'account', 'token'])
  const { kind, id, mode, role, account, token } = fields
  switch (kind) {
    case 'mode':
      return { kind, mode: checkMode(mode) }
    case 'role':
      return { kind, name: checkName(fields['name'], 'a role'), role: role === null ? null : checkRole(role) }
    case 'account': {
      const name = checkName(fields['name'], 'an account')
      return { kind, name, account: account === null ? null : checkAccount(account) }
    }
    case 'token':
      // The value is not quoted, because it may be the token.
      check(isHexId(id), 'invalid token id: expected the 16 hexadecimal digits of the id, not the token itself')
      return { kind, id, token: token === null ? null : checkToken(token) }
    default:
      throw new DecodeError(`unknown kind of change: ${JSON.stringify(kind)}`)
  }
}

// ------------------------------------------------------------------------------------------------------------ encoding

export const encodeAuthChanges = (changes: readonly AuthChange[]): string => JSON.stringify(changes)

/** Accepts only the exact output of {@link encodeAuthChanges}, so that each list of changes has one encoding. */
export function decodeAuthChanges(text: string): AuthChange[] {
  const changes = listOf(parse(text), 'changes', AUTH_LIMITS.changesMax, checkChange)
  check(changes.length > 0, 'the list of permission changes is empty')
  check(encodeAuthChanges(changes) === text, 'the permission changes are not canonically encoded')
  return changes
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch (error) {
    throw new DecodeError(`the permission changes are not valid JSON: ${String(error)}`)
  }
}
