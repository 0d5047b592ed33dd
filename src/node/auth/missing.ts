// Counts the requests that permissive mode allows but `enforce` would deny. A count is dropped once the permission has
// been granted.
import type { Need } from '../../api/needs.ts'
import { afterPrefix, ALL_KEYS, singleKeyOf } from '../../api/ranges.ts'
import type { KeyRange } from '../../api/commands.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { AuthState } from '../../kv/index.ts'
import type { MissingRight } from '../facade.ts'

/** Beyond this many rows, further missing permissions of an account are merged into one row per kind. */
const NEEDS_MAX = 10_000

interface Row {
  readonly account: string
  /** Undefined if the request lacked a valid token. */
  readonly need: Need | undefined
  count: number
  lastMs: number
}

export class Missing {
  readonly #rows = new Map<string, Row>()

  /** `counted` holds the rows that this request has already incremented. */
  note(account: string, need: Need | undefined, nowMs: number, counted: Set<string>): void {
    const exact = idOf(account, need)
    const isNew = !this.#rows.has(exact) && this.#rows.size >= NEEDS_MAX
    const kept = isNew && need !== undefined ? widened(need) : need
    const id = isNew ? idOf(account, kept) : exact
    if (counted.has(id)) return
    counted.add(id)
    const row = this.#rows.get(id)
    if (row === undefined) this.#rows.set(id, { account, need: kept, count: 1, lastMs: nowMs })
    else {
      row.count++
      row.lastMs = nowMs
    }
  }

  /** Groups the counts by the prefix that a grant would need, most frequent first. Omits what `auth` now allows. */
  list(auth: Pick<AuthState, 'accounts' | 'rightsOf'>, nowMs: number): readonly MissingRight[] {
    const found = new Map<string, MissingRight>()
    for (const [id, { account, need, count, lastMs }] of this.#rows) {
      const isGone = account !== '' && !auth.accounts.has(account)
      if (isGone || (need !== undefined && auth.rightsOf(account).allows(need))) {
        this.#rows.delete(id)
        continue
      }
      const needs = need?.kind ?? 'token'
      const on = need === undefined ? null : subjectOf(need)
      const key = JSON.stringify([account, needs, on])
      const others = found.get(key)
      const agoMs = Math.max(0, Math.round(nowMs - lastMs))
      found.set(key, {
        account,
        needs,
        on,
        count: count + (others?.count ?? 0),
        agoMs: Math.min(agoMs, others?.agoMs ?? Infinity),
      })
    }
    return [...found.values()].sort((a, b) => b.count - a.count)
  }
}

function idOf(account: string, need: Need | undefined): string {
  if (need === undefined) return account
  if ('range' in need) return `${account} ${need.kind} ${need.range.from}\n${need.range.to}`
  return `${account} ${need.kind} ${'name' in need ? need.name : 'right' in need ? need.right : ''}`
}

function widened(need: Need): Need {
  if ('range' in need) return { ...need, range: ALL_KEYS }
  return 'name' in need ? { ...need, name: '' } : need
}

/** The prefix that a grant would have to name, or the cluster permission. */
function subjectOf(need: Need): string {
  if ('range' in need) return textOf(prefixOf(need.range))
  if ('name' in need) return textOf(folderOf(need.name))
  return 'right' in need ? need.right : ''
}

function prefixOf(range: KeyRange): KeyString {
  const { from, to } = range
  const key = singleKeyOf(range)
  if (key !== undefined) return folderOf(key)
  if (to === undefined || to === afterPrefix(from)) return to === undefined ? '' : from
  let length = 0
  while (length < from.length && from[length] === to[length]) length++
  return from.slice(0, length)
}

/** The name up to its last slash, which related names usually share. A name without a slash is returned unchanged. */
const folderOf = (name: KeyString): KeyString => name.slice(0, name.lastIndexOf('/') + 1) || name

const textOf = (name: KeyString): string => Buffer.from(name, 'latin1').toString('utf8')
