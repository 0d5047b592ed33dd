// Shared handler for reading leases, locks and elections. These routes accept the same consistency parameters as key
// reads.
import type { LeaseId } from '../../../api/commands.ts'
import type { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import type { CoordinationView } from '../../../node/facade.ts'
import type { EndpointCall } from '../context.ts'
import * as param from '../parsing/parameters.ts'
import { limitOf, type QueryParameters } from '../parsing/query.ts'
import { isQuorateError } from '../responses/responder.ts'
import { readOptions, stalenessHeaders } from '../parsing/read-options.ts'

/** Builds the response document, or an error, from the state. Called once the state meets the requested consistency. */
type Inspection = (facts: CoordinationView) => object | QuorateError

export const PAGED_READ = {
  ...param.READ,
  limit: param.integer(`Page size, at most ${WIRE_LIMITS.pageEntriesMax}; by default all items are returned`),
  cursor: param.text('The cursor from the previous page'),
}

export const pageSizeOf = (query: QueryParameters): number =>
  query.has('limit') ? limitOf(query, WIRE_LIMITS.pageEntriesMax) : Infinity

export function inspect(
  { responder, request, reply, query }: EndpointCall,
  inspection: Inspection,
  lease?: LeaseId,
): void {
  responder.valuesFor(reply).inspect({ ...readOptions(query), lease }, inspection, (outcome) => {
    responder.guarded(request, reply, () => {
      if (isQuorateError(outcome)) throw outcome
      const { found, revision, stalenessMs } = outcome
      if (isQuorateError(found)) throw found
      responder.json(reply, 200, found, revision, stalenessHeaders(stalenessMs))
    })
  })
}
