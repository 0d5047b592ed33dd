// Describes permissions for error messages and the audit log.
import type { KeyRange } from '../../api/commands.ts'
import type { RequiredPermission } from '../../api/required-permissions.ts'
import { afterPrefix, singleKeyOf } from '../../api/ranges.ts'
import { unreachable } from '../../lib/assert.ts'

export function describePermission(permission: RequiredPermission): string {
  switch (permission.kind) {
    case 'read':
    case 'write':
      return `${permission.kind} ${describeRange(permission.range)}`
    case 'lock':
      return `use the lock ${quoted(permission.name)}`
    case 'cluster':
      return CLUSTER_PERMISSIONS[permission.right]
    case 'accounts':
      return 'change accounts, roles and tokens'
    default:
      return unreachable(permission)
  }
}

const CLUSTER_PERMISSIONS = {
  status: 'view the cluster diagnostics',
  metrics: 'read the metrics',
  backup: 'back up the store',
  admin: 'perform an operation that requires the admin role',
} as const

export function describeRange(range: KeyRange): string {
  const key = singleKeyOf(range)
  if (key !== undefined) return `the key ${quoted(key)}`
  if (range.from !== '' && range.to === afterPrefix(range.from)) return `all keys with the prefix ${quoted(range.from)}`
  const end = range.to === undefined ? 'the end' : quoted(range.to)
  return `all keys from ${range.from === '' ? 'the first' : quoted(range.from)} to ${end}`
}

const quoted = (name: string): string => JSON.stringify(Buffer.from(name, 'latin1').toString('utf8'))
