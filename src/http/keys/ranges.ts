// Range routes: paginated listing, streaming listing, and deletion.
import type { FastifyReply, FastifyRequest } from 'fastify'
import { QuorateError } from '../../api/errors.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { pageBytes } from '../../budget/sizes.ts'
import type { ListAnswer, ListRequest, ReadOptions } from '../../node/facade.ts'
import { NDJSON, preferredType } from '../parsing/accept.ts'
import { afterOptionalBody, propose, refuseConditions, unexpected } from '../commands.ts'
import type { Handler, HttpContext } from '../context.ts'
import { decodeCursor, encodeCursor } from '../parsing/cursor.ts'
import type { ListingParameters } from '../parsing/cursor.ts'
import type { Edge } from '../answers/edge.ts'
import { listedText, memberOf, namedKeys } from '../answers/entry-json.ts'
import type { EntryShape } from '../answers/entry-json.ts'
import { havingWords } from '../parsing/key-words.ts'
import { checkIdempotencyKey, onceOf } from '../parsing/once.ts'
import { bytesParameter, fenceOf, flag, integer, limitOf, parseQuery, timeoutMs } from '../parsing/query.ts'
import type { QueryParameters } from '../parsing/query.ts'
import { EVERYTHING, RANGE_PARAMETERS, rangeParameters } from '../parsing/range-parameters.ts'
import { streamRange } from './range-stream.ts'
import { REMARK_PARAMETERS, remarkOf } from '../parsing/remark.ts'
import { READ_PARAMETERS, readOptions, stalenessHeaders } from '../parsing/read-options.ts'
import { queryOf } from '../parsing/target.ts'

const LIST_PARAMETERS = [
  ...RANGE_PARAMETERS,
  ...READ_PARAMETERS,
  'limit',
  'cursor',
  'keysOnly',
  'valueBytes',
  'countOnly',
  'reverse',
  'separator',
  'contains',
  'revision',
]
const DELETE_PARAMETERS = [...RANGE_PARAMETERS, 'fence', 'timeout', ...REMARK_PARAMETERS]

const refuse = (detail: string): QuorateError => new QuorateError('BAD_PARAMETER', detail)

export interface RangeRoutes {
  readonly get: Handler
  readonly delete: Handler
}

export function rangeRoutes(context: HttpContext): RangeRoutes {
  const { edge } = context
  return {
    get(request, reply) {
      const parameters = parseQuery(queryOf(request.originalUrl), LIST_PARAMETERS)
      const options = readOptions(parameters)
      const listing = listingOf(parameters)
      const isStream = preferredType(request.raw.headers.accept, [NDJSON, 'application/json']) === NDJSON
      if (isStream && request.method === 'GET') {
        for (const name of ['limit', 'cursor', 'countOnly'])
          if (parameters.has(name))
            throw refuse(
              `The parameter ${name} cannot be combined with Accept: ${NDJSON}, which streams the whole range.`,
            )
        streamRange(context, request, reply, listing.request, listing.shape, options)
        return
      }
      list(edge, request, reply, listing, options)
    },

    delete(request, reply) {
      const { headers } = request.raw
      const parameters = parseQuery(queryOf(request.originalUrl), DELETE_PARAMETERS)
      refuseConditions(headers)
      checkIdempotencyKey(headers)
      const named = rangeParameters(parameters)
      if (named === undefined)
        throw new QuorateError(
          'BAD_REQUEST',
          'A range is required: specify prefix, or from and to. An empty prefix deletes all keys.',
        )
      const fenced = { ...fenceOf(parameters), ...remarkOf(parameters) }
      const timeout = timeoutMs(parameters)
      afterOptionalBody(context, request, reply, WIRE_LIMITS.valueBytesMax, (body) => {
        const command = { op: 'delete-range', range: named.range, ...fenced, ...onceOf(request, body) } as const
        propose(edge, request, reply, command, timeout, (result, extra) => {
          if (result.kind !== 'deleted') throw unexpected(result, command.op)
          edge.json(reply, 200, { deleted: result.count, revision: result.revision }, result.revision, extra)
        })
      })
    },
  }
}

interface Listing {
  readonly request: ListRequest
  readonly parameters: ListingParameters
  readonly shape: EntryShape
  /** Whether keys are grouped into common prefixes by a separator. */
  readonly isRolledUp: boolean
  /** The revision at which the previous pages were read. */
  readonly cursorRevision: number | undefined
}

function listingOf(query: QueryParameters): Listing {
  const { range, prefix } = rangeParameters(query) ?? EVERYTHING
  const separator = bytesParameter(query, 'separator', WIRE_LIMITS.keyBytesMax)
  if (separator === '') throw refuse('The parameter separator must not be empty.')
  const contains = bytesParameter(query, 'contains', WIRE_LIMITS.keyBytesMax)
  if (contains !== undefined && separator !== undefined)
    throw refuse('The parameters contains and separator cannot be combined.')
  const countOnly = flag(query, 'countOnly')
  for (const name of ['cursor', 'separator', 'limit', 'contains'])
    if (countOnly && query.has(name))
      throw refuse(`The parameter ${name} cannot be combined with countOnly, which counts the whole range.`)
  const parameters: ListingParameters = {
    range,
    reverse: flag(query, 'reverse'),
    keysOnly: flag(query, 'keysOnly'),
    separator,
    contains,
    revision: integer(query, 'revision'),
  }
  const valueBytes = integer(query, 'valueBytes')
  if (valueBytes !== undefined && parameters.keysOnly)
    throw refuse('The parameters valueBytes and keysOnly cannot be combined.')
  const token = query.get('cursor')
  const cursor = token === undefined ? undefined : decodeCursor(token ?? '', parameters)
  return {
    parameters,
    shape: { keysOnly: parameters.keysOnly, valueBytes },
    isRolledUp: separator !== undefined,
    cursorRevision: cursor?.revision,
    request: {
      range: cursor?.rest ?? range,
      limit: countOnly ? 0 : limitOf(query, WIRE_LIMITS.pageEntriesDefault),
      reverse: parameters.reverse,
      countOnly,
      // Reporting the size of a value requires reading its record.
      keysOnly: parameters.keysOnly && valueBytes === undefined,
      separator: separator === undefined ? undefined : { text: separator, offset: prefix.length },
      matches: contains === undefined ? undefined : havingWords(contains),
      revision: cursor?.revision ?? parameters.revision,
    },
  }
}

function list(edge: Edge, request: FastifyRequest, reply: FastifyReply, listing: Listing, options: ReadOptions): void {
  const { cursorRevision } = listing
  // A later page may be served by a lagging node, which must first reach the revision of the first page.
  const waiting =
    cursorRevision === undefined
      ? options
      : { ...options, minRevision: Math.max(cursorRevision, options.minRevision ?? 0) }
  const node = edge.nodeFor(request)
  edge.read<ListAnswer>(
    reply,
    { timeoutMs: options.timeoutMs, sizeOf: pageBytes, start: (done) => node.list(listing.request, waiting, done) },
    (page) => answerPage(edge, reply, listing, page),
  )
}

function answerPage(edge: Edge, reply: FastifyReply, listing: Listing, answer: ListAnswer): void {
  const { revision, listedRevision, items, rest, stalenessMs } = answer
  const { parameters, request } = listing
  const isNow = parameters.revision === undefined
  const entries = items.flatMap((item) =>
    item.kind === 'entry' ? [listedText(edge.node, item.entry, listing.shape, isNow)] : [],
  )
  const prefixes = items.flatMap((item) => (item.kind === 'prefix' ? [item.prefix] : []))
  const head = {
    revision: listedRevision,
    count: request.countOnly ? answer.count : entries.length,
    more: rest !== undefined,
    ...(rest === undefined ? {} : { cursor: encodeCursor({ revision: listedRevision, rest }, parameters) }),
  }
  const members = [memberOf(head)]
  if (!request.countOnly) members.push(`"entries":[${entries.join(',')}]`)
  if (listing.isRolledUp) members.push(memberOf(namedKeys('prefixes', prefixes)))
  const text = `{${members.join(',')}}`
  edge.jsonText(reply, 200, text, Math.max(revision, listedRevision), stalenessHeaders(stalenessMs))
}
