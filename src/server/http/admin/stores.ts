// Routes that list, create, move, adopt and drop stores.
import { QuorateError } from '../../../api/errors.ts'
import { MEMBER_NAME } from '../../../api/json/members.ts'
import type { CreateStoreOptions } from '../../../api/json/stores.ts'
import { STORE_LIMITS } from '../../../api/stores.ts'
import type { NodeFacade } from '../../../node/facade.ts'
import { timeoutOf, withJson } from '../commands.ts'
import type { HttpContext, RouteHandler } from '../context.ts'
import type { JsonObjectReader } from '../parsing/json-object.ts'
import { choice, parseQuery } from '../parsing/query.ts'
import { queryOf, storeIn } from '../parsing/target.ts'
import type { StoreService } from '../store-service.ts'

type StoreRoutes = Readonly<Record<'list' | 'locate' | 'create' | 'drop' | 'move' | 'adopt', RouteHandler>>

/** Executes a change that has been parsed and authorized. */
type StoreChange = (node: NodeFacade, name: string, timeoutMs: number) => Promise<object>

export function storeRoutes(context: HttpContext, service: StoreService | undefined): StoreRoutes {
  const { responder } = context
  const stores = (): StoreService => {
    if (service === undefined) throw new QuorateError('NOT_FOUND', 'This node does not manage stores.')
    return service
  }
  const change =
    (status: number, parse: (body: JsonObjectReader) => StoreChange): RouteHandler =>
    (request, reply) => {
      const [name, timeoutMs] = [storeIn(request.target), timeoutOf(request.target)]
      withJson(context, request, reply, {}, (body) => {
        const execute = parse(body)
        body.close()
        const node = responder.nodeFor(request)
        request.record.isWaiting = true
        const done = node.admit('admin').then(() => execute(node, name, timeoutMs))
        responder.whenResolved(request, reply, done, (document) => responder.json(reply, status, document))
      })
    }
  return {
    list(request, reply) {
      const format = choice(parseQuery(queryOf(request.target), ['format']), 'format', ['prometheus'])
      // The response waits for other machines, so its latency says nothing about this node.
      request.record.isWaiting = true
      const admitted = responder.nodeFor(request).admit()
      const found = admitted.then<object>(() => (format === undefined ? stores().list() : stores().targets()))
      responder.whenResolved(request, reply, found, (document) => responder.json(reply, 200, document))
    },
    /** Needs no token, because the clients of a store usually have no account in `main`. */
    locate(request, reply) {
      parseQuery(queryOf(request.target), [])
      const found = stores().locate(storeIn(request.target))
      responder.whenResolved(request, reply, found, (document) => responder.json(reply, 200, document))
    },
    create: change(201, (body) => {
      const options = createOptionsIn(body)
      return (node, name, timeoutMs) => stores().create(node, name, options, timeoutMs)
    }),
    drop: change(200, () => async (node, name, timeoutMs) => ({ dropped: await stores().drop(node, name, timeoutMs) })),
    move: change(200, (body) => {
      const [from, to] = [machineIn(body, 'from'), machineIn(body, 'to')]
      return (node, name, timeoutMs) => stores().move(node, name, from, to, timeoutMs)
    }),
    adopt: change(200, () => (node, name, timeoutMs) => stores().adopt(node, name, timeoutMs)),
  }
}

const isMachineName = (value: unknown): value is string => typeof value === 'string' && MEMBER_NAME.test(value)

function machineIn(body: JsonObjectReader, field: string): string {
  const name = body.value(field)
  if (!isMachineName(name)) throw body.error('must be the name of a member', field)
  return name
}

function createOptionsIn(body: JsonObjectReader): CreateStoreOptions {
  const on = body.value('on')
  if (on !== undefined && !(Array.isArray(on) && on.every(isMachineName)))
    throw body.error('must be a list of member names, such as ["n1","n2","n3"]', 'on')
  return { on, port: body.integer('port', 1, 65_535), shards: body.integer('shards', 1, STORE_LIMITS.storesMax) }
}
