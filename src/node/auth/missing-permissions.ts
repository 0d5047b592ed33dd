// Counts the requests that permissive mode allows but `enforce` would deny. A count is dropped once the permission has
// been granted.
import type { RequiredPermission } from '../../api/required-permissions.ts'
import { afterPrefix, ALL_KEYS, singleKeyOf } from '../../api/ranges.ts'
import type { KeyRange } from '../../api/commands.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { AuthState } from '../../kv/index.ts'
import type { MissingPermission } from '../facade.ts'

/** Beyond this many rows, further missing permissions of an account are merged into one row per kind. */
const ROWS_MAX = 10_000

interface Row {
  readonly account: string
  /** Undefined if the request lacked a valid token. */
  readonly permission: RequiredPermission | undefined
  count: number
  lastMs: number
}

export class MissingPermissions {
  readonly #rows = new Map<string, Row>()

  /** `counted` holds the rows that this request has already incremented. */
  note(account: string, permission: RequiredPermission | undefined, nowMs: number, counted: Set<string>): void {
    const exact = idOf(account, permission)
    const isNew = !this.#rows.has(exact) && this.#rows.size >= ROWS_MAX
    const kept = isNew && permission !== undefined ? widened(permission) : permission
    const id = isNew ? idOf(account, kept) : exact
    if (counted.has(id)) return
    counted.add(id)
    const row = this.#rows.get(id)
    if (row === undefined) this.#rows.set(id, { account, permission: kept, count: 1, lastMs: nowMs })
    else {
      row.count++
      row.lastMs = nowMs
    }
  }

  /** Groups the counts by the prefix that a grant would need, most frequent first. Omits what `auth` now allows. */
  list(auth: Pick<AuthState, 'accounts' | 'permissionsOf'>, nowMs: number): readonly MissingPermission[] {
    const found = new Map<string, MissingPermission>()
    for (const [id, { account, permission, count, lastMs }] of this.#rows) {
      const isGone = account !== '' && !auth.accounts.has(account)
      if (isGone || (permission !== undefined && auth.permissionsOf(account).allows(permission))) {
        this.#rows.delete(id)
        continue
      }
      const required = permission?.kind ?? 'token'
      const on = permission === undefined ? null : subjectOf(permission)
      const key = JSON.stringify([account, required, on])
      const others = found.get(key)
      const agoMs = Math.max(0, Math.round(nowMs - lastMs))
      found.set(key, {
        account,
        needs: required,
        on,
        count: count + (others?.count ?? 0),
        agoMs: Math.min(agoMs, others?.agoMs ?? Infinity),
      })
    }
    return [...found.values()].sort((a, b) => b.count - a.count)
  }
}

function idOf(account: string, permission: RequiredPermission | undefined): string {
  if (permission === undefined) return account
  if ('range' in permission) return `${account} ${permission.kind} ${permission.range.from}\n${permission.range.to}`
  return `${account} ${permission.kind} ${'name' in permission ? permission.name : 'right' in permission ? permission.right : ''}`
}

function widened(permission: RequiredPermission): RequiredPermission {
  if ('range' in permission) return { ...permission, range: ALL_KEYS }
  return 'name' in permission ? { ...permission, name: '' } : permission
}

/** The prefix that a grant would have to name, or the cluster permission. */
function subjectOf(permission: RequiredPermission): string {
  if ('range' in permission) return textOf(prefixOf(permission.range))
  if ('name' in permission) return textOf(parentPrefixOf(permission.name))
  return 'right' in permission ? permission.right : ''
}

function prefixOf(range: KeyRange): KeyString {
  const { from, to } = range
  const key = singleKeyOf(range)
  if (key !== undefined) return parentPrefixOf(key)
  if (to === undefined || to === afterPrefix(from)) return to === undefined ? '' : from
  let length = 0
  while (length < from.length && from[length] === to[length]) length++
  return from.slice(0, length)
}

/**
 * Truncates a name after its last slash, because related names usually share that prefix. A name without a slash is
 * returned unchanged.
 */
const parentPrefixOf = (name: KeyString): KeyString => name.slice(0, name.lastIndexOf('/') + 1) || name

const textOf = (name: KeyString): string => Buffer.from(name, 'latin1').toString('utf8')
