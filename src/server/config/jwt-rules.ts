// The rules that map the claims of a JWT to an account, and the checks that keep a mistake in them from admitting a
// stranger. Accounts with the `status` permission can read these errors, so they quote no condition.
import { AUTH_NAME, AUTH_NAME_LENGTH_MAX } from '../../api/json/accounts.ts'
import { MAIN_STORE, STORE_NAME } from '../../api/stores.ts'
import { isObject } from '../../lib/objects.ts'
import { check, fieldsOf } from './json-fields.ts'

export interface JwtRule {
  /** Claims and their values as text, sorted by claim. Each claim must equal its value, or be a list that has it. */
  readonly match: readonly (readonly [claim: string, value: string])[]
  /** The account's name, or its start if it is a template: `k8s.` of `k8s.{namespace}.{name}`. */
  readonly prefix: string
  /** The rest of a template: each claim, and the text that follows it. */
  readonly parts: readonly (readonly [claim: string, suffix: string])[]
  readonly stores: readonly string[]
}

/** These are the same in all tokens of an issuer, or anyone can choose them. */
const COMMON_CLAIMS = new Set(['iss', 'aud', 'email_verified'])

/** Anyone can obtain a token from these issuers, with any branch or environment. These claims name its owner. */
const OWNER_CLAIMS: ReadonlyMap<string, readonly string[]> = new Map([
  [
    'https://token.actions.githubusercontent.com',
    ['repository_id', 'repository_owner_id', 'enterprise_id', 'repository', 'repository_owner', 'workflow_ref', 'sub'],
  ],
  ['https://gitlab.com', ['project_id', 'namespace_id', 'project_path', 'namespace_path', 'sub']],
])

export const isAccountName = (name: string): boolean => AUTH_NAME.test(name) && name.length <= AUTH_NAME_LENGTH_MAX

/** The text by which a claim is compared, so that the ID 74 equals "74". Undefined unless the value is a scalar. */
export const claimText = (value: unknown): string | undefined =>
  typeof value === 'string' || typeof value === 'boolean' || Number.isSafeInteger(value) ? String(value) : undefined

export function ruleOf(value: unknown, issuer: string): JwtRule {
  const { match = {}, account, stores = [MAIN_STORE] } = fieldsOf(value, ['match', 'account', 'stores'])
  const { prefix, parts } = templateOf(account)
  const conditions = conditionsOf(match)
  const claims = [...conditions.keys(), ...parts.map(([claim]) => claim)]
  check(
    claims.some((claim) => !COMMON_CLAIMS.has(claim)),
    'it would admit every token of its issuer; add a condition that identifies the caller, such as "match": {"sub": ...}',
  )
  const owners = OWNER_CLAIMS.get(issuer)
  check(
    owners?.some((claim) => claims.includes(claim)) !== false,
    `it would admit the jobs of anyone's repository; add a condition on ${owners?.slice(0, 2).join(' or ')}`,
  )
  for (const claim of claims.filter((name) => /mail/i.test(name) && name !== 'email_verified')) {
    check(claim === 'email', `nothing shows that the address in ${claim} is verified; use the claim email, or an ID`)
    check((conditions.get('email_verified') ?? 'true') === 'true', 'an email address counts only if it is verified')
    conditions.set('email_verified', 'true')
  }
  check(
    Array.isArray(stores) && stores.length > 0 && stores.every(isStoreName),
    '"stores" must be a list of names without a shard number, such as ["main", "orders"]',
  )
  return { match: [...conditions].sort(([a], [b]) => (a < b ? -1 : 1)), prefix, parts, stores: stores.toSorted() }
}

const isStoreName = (name: unknown): name is string => typeof name === 'string' && STORE_NAME.test(name)

function conditionsOf(match: unknown): Map<string, string> {
  check(isObject(match), '"match" must be an object that maps claims to their values')
  return new Map(
    Object.entries(match).map(([claim, value]) => {
      const text = claimText(value)
      check(
        text !== undefined && text !== '',
        `the value of ${claim} must be a string that is not empty, a boolean, or an integer below 2^53. For several values, write several rules; for a nested claim, join the names with a slash`,
      )
      check(!text.includes('*'), `the value of ${claim} has a *, but values are compared exactly`)
      return [claim, text]
    }),
  )
}

function templateOf(account: unknown): Pick<JwtRule, 'prefix' | 'parts'> {
  check(typeof account === 'string', '"account" must be the name of an account, or a template such as "sso.{email}"')
  const [prefix = '', ...rest] = account.split(/\{([^{}\s]+)\}/)
  const parts = rest.flatMap((claim, at) => (at % 2 === 0 ? [[claim, rest[at + 1]!] as const] : []))
  // The separator keeps a claim from completing a name such as `admin`.
  check(parts.length === 0 || /[._-]/.test(prefix), 'a template must start with a fixed prefix, such as "sso."')
  check(
    isAccountName([prefix, ...parts.map(([, suffix]) => suffix)].join('x')),
    `"account" must have up to ${AUTH_NAME_LENGTH_MAX} letters, digits and . _ @ -, start with a letter or digit, and name claims as in {sub}`,
  )
  check(
    parts.slice(0, -1).every(([, suffix]) => suffix !== ''),
    'the claims of a template need a separator, such as a dot',
  )
  return { prefix, parts }
}

/** A template owns all names with its prefix. Only the rules of its issuer that have the same template may share it. */
export function checkOverlaps(issuers: readonly (readonly JwtRule[])[]): void {
  const all = issuers.flatMap((rules, issuer) =>
    rules.map(({ prefix, parts }, at) => ({
      prefix,
      template: parts.length === 0 ? undefined : JSON.stringify([issuer, prefix, parts]),
      place: `rule ${at + 1} of issuer ${issuer + 1}`,
    })),
  )
  for (const owner of all.filter(({ template }) => template !== undefined)) {
    const rival = all.find(({ prefix, template }) => prefix.startsWith(owner.prefix) && template !== owner.template)
    check(
      rival === undefined,
      `the template in ${owner.place} could also name an account of ${rival?.place}; give it a prefix of its own`,
    )
  }
}
