// Describes what replacing or removing a role or an account has taken away, and the command that restores it.
import type { Grant, Permissions, Role } from '../../client/index.ts'
import { printable } from '../shared/output.ts'
import { shellQuote } from '../../platform/shell.ts'
import { suggestedCommand, type ConnectionFlags } from '../shared/suggested-command.ts'

/** The command keeps what the change has added. */
const restoreWith = (connection: ConnectionFlags, words: readonly string[]): string =>
  `To restore access, run: ${suggestedCommand(connection, ['auth', ...words])}`

export function removedFromRole(
  { roles }: Permissions,
  name: string,
  role: Role | null,
  connection: ConnectionFlags,
): string | undefined {
  const before = roles.find((each) => each.name === name)
  if (before === undefined) return undefined
  const after = role ?? { grants: [], cluster: [] }
  const grants = before.grants
    .flatMap((grant) => grant.allow.map((permission) => ({ ...grant, allow: [permission] })))
    .filter((grant) => !after.grants.some((other) => covers(other, grant)))
  const removed = flagsOf({ grants, cluster: before.cluster.filter((each) => !after.cluster.includes(each)) })
  if (removed.length === 0) return undefined
  const restore = restoreWith(connection, ['role', name, ...flagsOf(after), ...removed])
  // The command would read such a prefix as one key or reject it, and read an escaped character as other text.
  const isExact = printable(restore) === restore && !grants.some(({ prefix = '' }) => /.=$|\*$/.test(prefix))
  const remedy = isExact ? restore : `To restore these grants, use POST /v1/auth: ${JSON.stringify(grants)}`
  return `removed from the role ${name}: ${removed.map(shellQuote).join(' ')}. ${remedy}`
}

const covers = (outer: Grant, inner: Grant): boolean =>
  inner.allow.every((permission) => outer.allow.includes(permission)) &&
  (outer.prefix === undefined ? outer.key === inner.key : (inner.key ?? inner.prefix!).startsWith(outer.prefix))

const flagsOf = ({ grants, cluster }: Role): string[] => [
  ...grants.flatMap(({ key, prefix, allow }) =>
    allow.flatMap((each) => (prefix === '' ? [`--${each}-all`] : [`--${each}`, prefix ?? `${key}=`])),
  ),
  ...cluster.flatMap((each) => ['--cluster', each]),
]

/** `roles` is null if the account itself was removed. */
export function removedFromAccount(
  { accounts, tokens }: Permissions,
  name: string,
  roles: readonly string[] | null,
  connection: ConnectionFlags,
): string | undefined {
  const removed = accounts.find((each) => each.name === name)?.roles.filter((role) => !roles?.includes(role)) ?? []
  const revoked = roles === null ? tokens.filter(({ account }) => account === name) : []
  const all = [
    ...removed.map((role) => `the role ${role}`),
    ...revoked.map(({ id }) => `the token ${id} (permanently)`),
  ]
  if (all.length === 0) return undefined
  const restore = restoreWith(connection, ['account', name, ...(roles ?? []), ...removed])
  return `removed from the account ${name}: ${all.join(', ')}. ${restore}`
}
