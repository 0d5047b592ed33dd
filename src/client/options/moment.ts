// Points in time, as accepted by historical reads.
import { isObject } from '../../lib/objects.ts'
import { argumentError } from '../errors/client-error.ts'

/**
 * A point in time: a Date, a `Temporal.Instant`, a `Temporal.ZonedDateTime`, a store revision, or a string. The string
 * is an age such as `2h`, a timestamp with a time zone, or a revision such as `r812`.
 */
// The Temporal types are described by their shape, because an application may compile without them.
export type Moment = Date | { readonly epochMilliseconds: number } | number | string

/** Formats a point in time for a request. Strings are validated by the node. */
export function momentText(moment: Moment): string {
  if (typeof moment === 'string' && moment !== '') return moment
  if (typeof moment === 'number' && Number.isSafeInteger(moment) && moment >= 0) return `r${moment}`
  const epochMs: unknown = isObject(moment) && 'epochMilliseconds' in moment ? moment.epochMilliseconds : undefined
  const date = typeof epochMs === 'number' ? new Date(epochMs) : moment
  if (date instanceof Date && !Number.isNaN(date.getTime())) return date.toISOString()
  throw argumentError(
    'BAD_PARAMETER',
    'a point in time must be a Date, a Temporal.Instant, a Temporal.ZonedDateTime, a revision, or a string such as "2h"',
  )
}
