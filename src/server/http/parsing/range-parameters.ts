// Parses a key range, given by any of `prefix`, `from` and `to`. The same rules apply to queries and JSON bodies.
import type { KeyRange } from '../../../api/commands.ts'
import { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { ALL_KEYS, coversAllKeys, rangeWithin } from '../../../api/ranges.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import { bytesParameter, type QueryParameters } from './query.ts'

interface Bounds {
  readonly prefix: KeyString | undefined
  readonly from: KeyString | undefined
  readonly to: KeyString | undefined
}

export interface NamedRange {
  readonly range: KeyRange
  readonly prefix?: KeyString | undefined
}

const invalid = (detail: string): QuorateError => new QuorateError('BAD_PARAMETER', detail)

/** Returns undefined if no bound is given. */
export function rangeOf({ prefix, from, to }: Bounds): NamedRange | undefined {
  if (prefix === undefined && from === undefined && to === undefined) return undefined
  if (from === '' || to === '')
    throw invalid('from and to must not be empty; omit either one to leave that end of the range open.')
  return { range: rangeWithin(prefix ?? '', from, to), prefix }
}

export function rangeParameters(parameters: QueryParameters): NamedRange | undefined {
  const bound = (name: string): KeyString | undefined => bytesParameter(parameters, name, WIRE_LIMITS.keyBytesMax)
  return rangeOf({ prefix: bound('prefix'), from: bound('from'), to: bound('to') })
}

export const EVERYTHING: NamedRange = { range: ALL_KEYS }

/** Checks a range whose keys will be deleted or overwritten. An empty prefix is often a variable that was not set. */
export function checkChangedRange({ range, prefix }: NamedRange, all: boolean): KeyRange {
  if (all || (prefix !== '' && !coversAllKeys(range))) return range
  throw invalid('The range or its prefix covers every key. If that is intended, also set all to true.')
}
