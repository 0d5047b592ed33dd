// The cursor of a paginated diff or revert. It pins both revisions, so that all pages describe the same comparison.
import type { KeyRange } from '../../../api/commands.ts'
import { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { isInRange } from '../../../api/ranges.ts'
import { fromBase64url, keyFromBytes, keyToBytes, type KeyString } from '../../../lib/bytes.ts'
import type { RevertProgress } from '../../../revert/revert.ts'

const CURSOR = /^(\d{1,15})\.(\d{1,15})\.([\w-]*)(?:\.s(\d{1,15}))?(?:\.n(\d{1,15}))?$/

export interface DiffCursor extends RevertProgress {
  readonly from: number
  readonly to: number
  /** The part of the range that remains. */
  readonly rest: KeyRange
}

export function encodeCursor(from: number, to: number, next: KeyString, progress: RevertProgress = {}): string {
  const since = progress.checkedSince === undefined ? '' : `.s${progress.checkedSince}`
  const count = progress.changeCount === undefined ? '' : `.n${progress.changeCount}`
  return `${from}.${to}.${keyToBytes(next).toString('base64url')}${since}${count}`
}

export function decodeCursor(text: string, range: KeyRange): DiffCursor {
  const [, from, to, next64, since, count] = CURSOR.exec(text) ?? []
  const bytes = next64 === undefined ? undefined : fromBase64url(next64)
  const next = bytes && keyFromBytes(bytes)
  if (
    next === undefined ||
    next.length > WIRE_LIMITS.keyBytesMax + 1 ||
    !isInRange(range, next) ||
    Number(from) > Number(to)
  )
    throw new QuorateError(
      'BAD_PARAMETER',
      'Invalid cursor: use the cursor of the previous response, with the same key or prefix.',
    )
  const [checkedSince, changeCount] = [since, count].map((part) => (part === undefined ? undefined : Number(part)))
  return { from: Number(from), to: Number(to), rest: { from: next, to: range.to }, checkedSince, changeCount }
}
