// Points in time, as accepted by historical reads.
import { argumentError } from '../errors/client-error.ts'

/**
 * A point in time: a Date, a store revision, or a string. The string is an age such as `2h`, a timestamp with a time
 * zone, or a revision such as `r812`.
 */
export type Moment = Date | number | string

/** Formats a point in time for a request. Strings are validated by the node. */
export function momentText(moment: Moment): string {
  if (typeof moment === 'string' && moment !== '') return moment
  if (typeof moment === 'number' && Number.isSafeInteger(moment) && moment >= 0) return `r${moment}`
  if (moment instanceof Date && !Number.isNaN(moment.getTime())) return moment.toISOString()
  throw argumentError('BAD_PARAMETER', 'a point in time must be a Date, a revision, or a string such as "2h"')
}
