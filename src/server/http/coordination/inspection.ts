// Shared handler for reading leases, locks and elections. These routes accept the same consistency parameters as key
// reads.
import type { QuorateError } from '../../../api/errors.ts'
import type { CoordinationView } from '../../../node/facade.ts'
import type { RouteHandler, HttpContext } from '../context.ts'
import { isQuorateError } from '../responses/responder.ts'
import { parseQuery } from '../parsing/query.ts'
import { READ_PARAMETERS, readOptions, stalenessHeaders } from '../parsing/read-options.ts'
import { queryOf } from '../parsing/target.ts'

/** Builds the response document, or an error, from the state. Called once the state meets the requested consistency. */
type Inspection = (facts: CoordinationView) => object | QuorateError

/**
 * `prepare` validates the target and returns the read to run. `known` lists the additional parameters that `prepare`
 * handles.
 */
export function inspect(
  { responder }: HttpContext,
  prepare: (target: string) => Inspection,
  known: readonly string[] = [],
): RouteHandler {
  return (request, reply) => {
    const target = request.target
    const inspection = prepare(target)
    const options = readOptions(parseQuery(queryOf(target), [...READ_PARAMETERS, ...known]))
    responder.nodeFor(request).inspect(options, inspection, (outcome) => {
      responder.guarded(request, reply, () => {
        if (isQuorateError(outcome)) throw outcome
        const { found, revision, stalenessMs } = outcome
        if (isQuorateError(found)) throw found
        responder.json(reply, 200, found, revision, stalenessHeaders(stalenessMs))
      })
    })
  }
}
