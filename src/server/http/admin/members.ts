// Routes for membership changes. The leader validates each change, and retrying a request has no further effect.
import { QuorateError } from '../../../api/errors.ts'
import { MEMBER_NAME, type MemberRequest } from '../../../api/json/members.ts'
import { withJson } from '../commands.ts'
import type { RouteHandler, HttpContext } from '../context.ts'
import type { JsonObjectReader } from '../parsing/json-object.ts'
import { parseQuery, timeoutMs, type QueryParameters } from '../parsing/query.ts'
import { membersIn, queryOf } from '../parsing/target.ts'
import type { StoreService } from '../store-service.ts'

export interface MemberRoutes {
  readonly remove: RouteHandler
  /** Like `remove`, but takes the names from the query. */
  readonly removeNamed: RouteHandler
  readonly promote: RouteHandler
  readonly demote: RouteHandler
  readonly replace: RouteHandler
  readonly distrust: RouteHandler
  readonly cancel: RouteHandler
}

export function memberRoutes(context: HttpContext, stores: StoreService | undefined): MemberRoutes {
  const route = memberRoute.bind(undefined, context, stores)
  return {
    remove: route([], (target) => {
      const names = namesIn(membersIn(target, false))
      return () => ({ action: 'remove', names })
    }),
    removeNamed: route(['names'], (_, parameters) => {
      const names = namesIn(parameters.get('names') ?? '')
      return () => ({ action: 'remove', names })
    }),
    promote: route([], (target) => {
      const names = namesIn(membersIn(target))
      return () => ({ action: 'promote', names })
    }),
    demote: route([], (target) => {
      const names = namesIn(membersIn(target))
      return () => ({ action: 'demote', names })
    }),
    replace: route([], (target) => {
      const name = nameIn(membersIn(target))
      return (body) => {
        const by = body.text('by', 64) ?? name
        if (!MEMBER_NAME.test(by)) throw body.error('must be the name of the new member', 'by')
        return { action: 'replace', names: [name], by }
      }
    }),
    distrust: route([], (target) => {
      const name = nameIn(membersIn(target))
      return () => ({ action: 'distrust', names: [name] })
    }),
    cancel: route([], () => () => ({ action: 'cancel', names: [] })),
  }
}

/** Parses a comma-separated list of member names. */
function namesIn(text: string): readonly string[] {
  const names = text.split(',')
  if (names.every((name) => MEMBER_NAME.test(name))) return names
  throw new QuorateError('BAD_PARAMETER', 'Specify member names separated by commas, such as n4,n5.')
}

function nameIn(text: string): string {
  const [name = '', ...others] = namesIn(text)
  if (others.length === 0) return name
  throw new QuorateError(
    'BAD_PARAMETER',
    'This request accepts only one member. Send a separate request for each member.',
  )
}

/** Builds a route handler. `read` validates the URL before the body is read, and returns the parser for the body. */
function memberRoute(
  context: HttpContext,
  stores: StoreService | undefined,
  parameters: readonly string[],
  read: (target: string, parameters: QueryParameters) => (body: JsonObjectReader) => MemberRequest,
): RouteHandler {
  const { responder } = context
  return (request, reply) => {
    const given = parseQuery(queryOf(request.target), [...parameters, 'timeout'])
    const timeout = timeoutMs(given)
    const parseChange = read(request.target, given)
    withJson(context, request, reply, {}, (body) => {
      const change = parseChange(body)
      body.close()
      const node = responder.nodeFor(request)
      const changed = stores?.changeMembers(node, change, timeout) ?? node.changeMembers(change, timeout)
      changed.then(
        ({ voters, tolerance }) =>
          responder.guarded(request, reply, () => responder.json(reply, 200, { voters, tolerance })),
        (error: unknown) => responder.fail(request, reply, error),
      )
    })
  }
}
