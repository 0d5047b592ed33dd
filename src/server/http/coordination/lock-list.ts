// GET /v1/locks: lists the locks and elections that are currently held, optionally paginated.
import { WIRE_LIMITS } from '../../../api/limits.ts'
import type { LockSummary } from '../../../node/facade.ts'
import type { RouteHandler, HttpContext } from '../context.ts'
import { invalidCursor } from '../parsing/cursor.ts'
import { inspect } from './inspection.ts'
import { nameField, contenderDocument } from './lock-json.ts'
import { limitOf, parseQuery } from '../parsing/query.ts'
import { READ_PARAMETERS } from '../parsing/read-options.ts'
import { queryOf } from '../parsing/target.ts'

/**
 * Lists the held locks. The cursor is the fencing token of the last holder listed. Each page reflects the state at the
 * time it is read.
 */
export const lockList = (context: HttpContext): RouteHandler =>
  inspect(
    context,
    (target) => {
      const query = parseQuery(queryOf(target), [...READ_PARAMETERS, 'limit', 'cursor'])
      const limit = query.has('limit') ? limitOf(query, WIRE_LIMITS.pageEntriesMax) : Infinity
      const after = query.has('cursor') ? (query.get('cursor') ?? '') : '0'
      if (!/^\d{1,15}$/.test(after)) throw invalidCursor()
      return (facts) => {
        const found = facts.heldLocks(Number(after), limit + 1)
        const locks = found.slice(0, limit)
        const more = found.length > limit
        return { locks: locks.map(document), more, ...(more ? { cursor: String(locks.at(-1)?.holder.token) } : {}) }
      }
    },
    ['limit', 'cursor'],
  )

const document = ({ kind, name, holder, waiting, remainingMs }: LockSummary): object => ({
  kind,
  ...nameField(name),
  holder: contenderDocument(holder),
  waiting,
  remainingMs,
})
