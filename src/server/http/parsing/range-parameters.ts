// Parses a key range, given either as `prefix` or as `from` and `to`. The same rules apply to queries and JSON bodies.
import type { KeyRange } from '../../../api/commands.ts'
import { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { ALL_KEYS, rangeOfPrefix } from '../../../api/ranges.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import { bytesParameter, type QueryParameters } from './query.ts'

/** `prefix` cannot be combined with `from` or `to`. */
interface Bounds {
  readonly prefix: KeyString | undefined
  readonly from: KeyString | undefined
  readonly to: KeyString | undefined
}

export interface NamedRange {
  readonly range: KeyRange
  /** The prefix that defined the range. Empty if the range was given as `from` and `to`. */
  readonly prefix: KeyString
}

const invalid = (detail: string): QuorateError => new QuorateError('BAD_PARAMETER', detail)

/** Returns undefined if no bound is given. */
export function rangeOf({ prefix, from, to }: Bounds): NamedRange | undefined {
  if (prefix !== undefined) {
    if (from !== undefined || to !== undefined) throw invalid('prefix cannot be combined with from or to.')
    return { range: rangeOfPrefix(prefix), prefix }
  }
  if (from === undefined && to === undefined) return undefined
  if (from === '' || to === '')
    throw invalid('from and to must not be empty; omit either one to leave that end of the range open.')
  return { range: { from: from ?? ALL_KEYS.from, to }, prefix: '' }
}

export function rangeParameters(parameters: QueryParameters): NamedRange | undefined {
  const bound = (name: string): KeyString | undefined => bytesParameter(parameters, name, WIRE_LIMITS.keyBytesMax)
  return rangeOf({ prefix: bound('prefix'), from: bound('from'), to: bound('to') })
}

export const EVERYTHING: NamedRange = { range: ALL_KEYS, prefix: '' }
