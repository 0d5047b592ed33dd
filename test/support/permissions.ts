// Roles, ranges and a model of the rules, for the permission tables of the HTTP API and the etcd API.

/** The permission that a request requires, and on which names. `{}` means the admin role. */
export const onKey = (allow, key) => ({ allow, from: key, to: `${key}\0` })
export const onPrefix = (allow, prefix) => ({ allow, from: prefix, to: `${prefix.slice(0, -1)}0` })
export const ADMIN = {}

export const READ = onKey('read', 'web/a')
export const WRITE = onKey('write', 'web/a')
export const LOCK = onKey('lock', 'web/a')

const allOf = (grant) => ({ ...grant, allow: ['read', 'write', 'lock'] })
export const ROLES = {
  nothing: {},
  'reads-a': { grants: [{ key: 'web/a', allow: ['read'] }] },
  'writes-a': { grants: [{ key: 'web/a', allow: ['write'] }] },
  'reads-web': { grants: [{ prefix: 'web/', allow: ['read'] }] },
  'writes-web': { grants: [{ prefix: 'web/', allow: ['write'] }] },
  'locks-web': { grants: [{ prefix: 'web/', allow: ['lock'] }] },
  'all-of-web': { grants: [allOf({ prefix: 'web/' })] },
  'all-of-others': { grants: [allOf({ prefix: 'db/' }), allOf({ prefix: 'web/a/' }), allOf({ key: 'web/' })] },
  'in-two-parts': {
    grants: [
      { prefix: 'web/', allow: ['read'] },
      { prefix: 'web/', allow: ['write'] },
    ],
  },
  'all-keys': { grants: [allOf({ prefix: '' })] },
  'backs-up': { cluster: ['backup', 'metrics'] },
  diagnoses: { cluster: ['status'] },
  admin: undefined,
}

const PROBES = [
  'db/a',
  'web/',
  'web/a',
  'web/a/b',
  'web/a0',
  'web/b',
  'web/n',
  'web/x/',
  'web/x/y',
  'web/\xff',
  'web0',
  'x',
]

/** An independent implementation of the rule: a single grant must cover every name in the range. */
export function isAllowed(role, need) {
  if (role === undefined) return true
  if (need === ADMIN) return false
  if (need.cluster !== undefined) return need.cluster.some((right) => role.cluster?.includes(right) === true)
  const names = PROBES.filter((name) => name >= need.from && (need.to === undefined || name < need.to))
  return (role.grants ?? []).some(({ key, prefix, allow }) => {
    const covers = (name) => (key === undefined ? name.startsWith(prefix) : name === key)
    return allow.includes(need.allow) && names.every(covers)
  })
}

/** Ranges within the grants of some roles, and ranges that cross their start or their end. */
export const RANGES = [
  { from: 'web/', to: 'web0' },
  { from: 'web/a', to: 'web/c' },
  { from: 'web/a', to: 'web1' },
  { from: 'web/a', to: undefined },
  { from: 'db/', to: 'web/a' },
]
