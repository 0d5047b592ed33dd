// The permissions of an account are the union of the grants of its roles. There are no deny rules.
import { unreachable } from '../lib/assert.ts'
import type { KeyString } from '../lib/bytes.ts'
import type { ClusterRight, Grant, Right, Role } from './auth.ts'
import type { KeyRange } from './commands.ts'
import type { RequiredPermission } from './required-permissions.ts'
import { rangeOfKey, rangeOfPrefix } from './ranges.ts'

export class PermissionSet {
  readonly isAdmin: boolean
  readonly #cluster: ReadonlySet<ClusterRight>
  readonly #ranges: Readonly<Record<Right, readonly KeyRange[]>>

  constructor(roles: readonly Role[]) {
    this.#cluster = new Set(roles.flatMap(({ cluster }) => cluster))
    this.isAdmin = this.#cluster.has('admin')
    const grants = roles.flatMap((role) => role.grants)
    const rangesOf = (right: Right): KeyRange[] => grants.filter(({ allow }) => allow.includes(right)).map(rangeOfGrant)
    this.#ranges = { read: rangesOf('read'), write: rangesOf('write'), lock: rangesOf('lock') }
  }

  get hasWriteGrants(): boolean {
    return this.#ranges.write.length > 0
  }

  /** A range is allowed only if a single grant covers all of it. */
  allows(need: RequiredPermission): boolean {
    if (this.isAdmin) return true
    switch (need.kind) {
      case 'read':
      case 'write':
        return this.#ranges[need.kind].some((granted) => contains(granted, need.range))
      case 'lock':
        return this.#ranges.lock.some((granted) => contains(granted, rangeOfKey(need.name)))
      case 'cluster':
        // `status` implies `metrics`, because diagnosing a cluster requires its metrics.
        return this.#cluster.has(need.right) || (need.right === 'metrics' && this.#cluster.has('status'))
      case 'accounts':
        return false
      default:
        return unreachable(need)
    }
  }
}

const rangeOfGrant = ({ key, prefix = '' }: Grant): KeyRange =>
  key === undefined ? rangeOfPrefix(keyOf(prefix)) : rangeOfKey(keyOf(key))

const keyOf = (text: string): KeyString => Buffer.from(text, 'utf8').toString('latin1')

const contains = (outer: KeyRange, inner: KeyRange): boolean =>
  inner.from >= outer.from && (outer.to === undefined || (inner.to !== undefined && inner.to <= outer.to))

export const NO_PERMISSIONS = new PermissionSet([])
