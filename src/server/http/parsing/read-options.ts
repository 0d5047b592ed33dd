// Parses the parameters common to all reads: consistency and timeout.
import { QuorateError } from '../../../api/errors.ts'
import { CURRENT_HEADER } from '../../../api/headers.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import type { NodeReadOptions } from '../../../node/facade.ts'
import type { RequestHeaders } from '../exchange.ts'
import { choice, duration, integer, isTrue, timeoutMs, type QueryParameters } from './query.ts'

export const DEFAULT_READ: NodeReadOptions = {
  consistency: 'linearizable',
  maxStaleMs: undefined,
  minRevision: undefined,
  timeoutMs: WIRE_LIMITS.timeoutMsDefault,
}

export function readOptions(parameters: QueryParameters): NodeReadOptions {
  const consistency = choice(parameters, 'consistency', ['linearizable', 'stale'])
  const maxStaleMs = duration(parameters, 'maxStale')
  if (maxStaleMs !== undefined && consistency === 'linearizable')
    throw new QuorateError('BAD_PARAMETER', 'The parameter maxStale cannot be combined with consistency=linearizable.')
  return {
    consistency: consistency ?? (maxStaleMs === undefined ? 'linearizable' : 'stale'),
    maxStaleMs,
    minRevision: integer(parameters, 'minRevision'),
    timeoutMs: timeoutMs(parameters),
  }
}

const CURRENT = CURRENT_HEADER.toLowerCase()

/** Whether a read at a revision belongs to a read of the current state. */
export const continuesCurrentRead = (headers: RequestHeaders): boolean => isTrue(headers[CURRENT])

/** Returns the staleness header for a stale read, if the staleness is known. */
export const stalenessHeaders = (stalenessMs: number | undefined): string[] =>
  stalenessMs === undefined ? [] : ['Quorate-Staleness-Ms', String(stalenessMs)]
