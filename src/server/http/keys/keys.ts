// Single-key routes: PUT, GET, HEAD, DELETE, and POST for add and append. This is the hot path, so it uses callbacks
// instead of promises, skips parsing when there are no parameters, and calls the node once per request.
import { NO_CONDITION, type Condition, type Fence, type KeyCommand, type LeaseId } from '../../../api/commands.ts'
import { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import type { ChangeAnnotation } from '../../../api/change-metadata.ts'
import { readBytes } from '../../budget/sizes.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type { NodeReadResult, NodeReadOptions } from '../../../node/facade.ts'
import { proposeToAnyRevision } from './any-revision.ts'
import { rejectEncoding } from '../parsing/body.ts'
import { afterBody, afterOptionalBody, propose, type ResultHandler } from '../commands.ts'
import { checkReadConditions, writeCondition } from '../parsing/conditions.ts'
import type { RouteHandler, HttpContext } from '../context.ts'
import type { Responder } from '../responses/responder.ts'
import { sendReadResult, sendWriteResult, OCTET_STREAM, readKey } from './key-responses.ts'
import { HistoryReader } from '../history/history-reader.ts'
import { resolvePointInTime } from '../history/point-in-time.ts'
import { proposeKeepingLease } from './keep-lease.ts'
import { waitForChange } from './long-poll.ts'
import { checkIdempotencyKey, dedupOf } from '../parsing/idempotency.ts'
import {
  fenceOf,
  flag,
  integer,
  parseQuery,
  timeoutMs,
  timeToLive,
  waitMs,
  type QueryParameters,
} from '../parsing/query.ts'
import { DEFAULT_READ, READ_PARAMETERS, readOptions } from '../parsing/read-options.ts'
import { CHANGE_METADATA_PARAMETERS, changeMetadataOf } from '../parsing/change-metadata.ts'
import { isLeaseId, keyOf, LEASE_ID_FORM, queryOf } from '../parsing/target.ts'
import type { HttpReply, HttpRequest, RequestHeaders } from '../exchange.ts'

/** curl's default content type for any body. It is not stored, because it does not describe the value. */
const FORM = /^application\/x-www-form-urlencoded[ \t]*(?:;|$)/i

const GET_PARAMETERS = [...READ_PARAMETERS, 'revision', 'at', 'wait', 'after']
const PUT_PARAMETERS = ['cas', 'prev', 'timeout', 'ttl', 'lease', 'fence', ...CHANGE_METADATA_PARAMETERS]
const DELETE_PARAMETERS = ['cas', 'prev', 'timeout', 'fence', ...CHANGE_METADATA_PARAMETERS]
const APPEND_PARAMETERS = ['append', 'cas', 'timeout', 'fence', ...CHANGE_METADATA_PARAMETERS]
const ADD_PARAMETERS = ['add', 'cas', 'timeout', 'fence', ...CHANGE_METADATA_PARAMETERS]

interface WriteOptions {
  readonly condition: Condition
  /** One of these revisions must be current. Overrides `condition`. */
  readonly anyRevision: readonly number[] | undefined
  readonly wantsPrevious: boolean
  readonly timeoutMs: number
  /** `lease=keep`: the key stays attached to its current lease. */
  readonly keepsLease: boolean
  /** Rarely used fields of the command. */
  readonly rest: WriteRest
}

interface WriteRest {
  readonly lease?: LeaseId
  readonly ttlMs?: number
  readonly fence?: Fence
  readonly annotation?: ChangeAnnotation
}

export interface KeyRoutes {
  readonly get: RouteHandler
  readonly put: RouteHandler
  readonly post: RouteHandler
  readonly delete: RouteHandler
}

export function keyRoutes(context: HttpContext): KeyRoutes {
  const { responder } = context
  return {
    get(request, reply) {
      const target = request.target
      const key = keyOf(target)
      const query = queryOf(target)
      checkReadConditions(request.headers)
      if (query === undefined) readCurrent(responder, request, reply, key, DEFAULT_READ)
      else readWithParameters(context, request, reply, key, parseQuery(query, GET_PARAMETERS))
    },

    put(request, reply) {
      const target = request.target
      const key = keyOf(target)
      const options = writeOptions(request.headers, queryOf(target), PUT_PARAMETERS)
      const contentType = contentTypeOf(request.headers)
      afterBody(context, request, reply, WIRE_LIMITS.valueBytesMax, (body) => {
        const { condition, wantsPrevious, rest } = options
        const dedup = dedupOf(request, body, contentType)
        const command: KeyCommand =
          rest === NO_REST && dedup.dedup === undefined
            ? { op: 'put', key, value: body, contentType, condition, wantsPrevious }
            : { op: 'put', key, value: body, contentType, condition, wantsPrevious, ...rest, ...dedup }
        write(responder, request, reply, command, options)
      })
    },

    post(request, reply) {
      const isAppend = /(?:^|&)append(?:=|&|$)/.test(queryOf(request.target) ?? '')
      const change = isAppend ? append : add
      change(context, request, reply)
    },

    delete(request, reply) {
      const target = request.target
      const key: KeyString = keyOf(target)
      const options = writeOptions(request.headers, queryOf(target), DELETE_PARAMETERS)
      const { condition, wantsPrevious, rest } = options
      afterOptionalBody(context, request, reply, WIRE_LIMITS.valueBytesMax, (body) => {
        const dedup = dedupOf(request, body)
        write(responder, request, reply, { op: 'delete', key, condition, wantsPrevious, ...rest, ...dedup }, options)
      })
    },
  }
}

function add(context: HttpContext, request: HttpRequest, reply: HttpReply): void {
  const target = request.target
  const key = keyOf(target)
  const query = queryOf(target)
  const parameters = parseQuery(query, ADD_PARAMETERS)
  const by = summand(parameters)
  const options = writeOptions(request.headers, query, ADD_PARAMETERS)
  const { condition, rest } = options
  afterOptionalBody(context, request, reply, WIRE_LIMITS.valueBytesMax, (body) => {
    write(
      context.responder,
      request,
      reply,
      { op: 'add', key, by, condition, ...rest, ...dedupOf(request, body) },
      options,
    )
  })
}

/** Appends the request body to the value. */
function append(context: HttpContext, request: HttpRequest, reply: HttpReply): void {
  const target = request.target
  const key = keyOf(target)
  const query = queryOf(target)
  if (!flag(parseQuery(query, APPEND_PARAMETERS), 'append')) throw missingOperation()
  const options = writeOptions(request.headers, query, APPEND_PARAMETERS)
  const { condition, rest } = options
  afterBody(context, request, reply, WIRE_LIMITS.valueBytesMax, (value) => {
    const command: KeyCommand = { op: 'append', key, value, condition, ...rest, ...dedupOf(request, value) }
    write(context.responder, request, reply, command, options)
  })
}

function readWithParameters(
  context: HttpContext,
  request: HttpRequest,
  reply: HttpReply,
  key: KeyString,
  parameters: QueryParameters,
): void {
  const { responder } = context
  const options = readOptions(parameters)
  const revision = integer(parameters, 'revision')
  const at = parameters.get('at')
  const wait = waitMs(parameters)
  const after = integer(parameters, 'after')
  if (wait === undefined && after !== undefined)
    throw new QuorateError('BAD_PARAMETER', 'The parameter after requires the parameter wait.')
  if (wait !== undefined && revision !== undefined)
    throw new QuorateError('BAD_PARAMETER', 'The parameters wait and revision cannot be combined.')
  if (at !== undefined && (revision !== undefined || wait !== undefined))
    throw new QuorateError('BAD_PARAMETER', 'The parameter at cannot be combined with revision or wait.')
  if (at !== undefined) {
    const node = new HistoryReader(responder.nodeFor(request), options)
    resolvePointInTime(node, 'at', at ?? '', context.wallMs()).then(
      (pointInTime) => readAt(responder, request, reply, key, pointInTime.revision, options),
      (error: unknown) => responder.fail(request, reply, error),
    )
  } else if (wait !== undefined) waitForChange(context, request, reply, key, { waitMs: wait, after, options })
  else if (revision !== undefined) readAt(responder, request, reply, key, revision, options)
  else if (options.consistency === 'linearizable') readCurrent(responder, request, reply, key, options)
  // A stale read completes synchronously. It is deferred so that all responses of one event loop turn are written
  // together, which takes less CPU time than alternating between socket reads and writes.
  else
    context.afterInput(() =>
      responder.guarded(request, reply, () => readCurrent(responder, request, reply, key, options)),
    )
}

function readCurrent(
  responder: Responder,
  request: HttpRequest,
  reply: HttpReply,
  key: KeyString,
  options: NodeReadOptions,
): void {
  readKey(responder, reply, key, options, (found) => sendReadResult(responder, request, reply, found, true))
}

function readAt(
  responder: Responder,
  request: HttpRequest,
  reply: HttpReply,
  key: KeyString,
  revision: number,
  options: NodeReadOptions,
): void {
  const node = responder.nodeFor(request)
  responder.read<NodeReadResult>(
    reply,
    {
      timeoutMs: options.timeoutMs,
      sizeOf: readBytes,
      start: (done) => node.readAtRevision(key, revision, options, done),
    },
    (found) => sendReadResult(responder, request, reply, found, false),
  )
}

function write(
  responder: Responder,
  request: HttpRequest,
  reply: HttpReply,
  command: KeyCommand,
  options: WriteOptions,
): void {
  const { anyRevision, keepsLease, timeoutMs: timeout, wantsPrevious } = options
  const onResult: ResultHandler = (result, extra) => sendWriteResult(responder, reply, result, wantsPrevious, extra)
  if (keepsLease) proposeKeepingLease(responder, request, reply, command, timeout, onResult)
  else if (anyRevision === undefined) propose(responder, request, reply, command, timeout, onResult)
  else proposeToAnyRevision(responder, request, reply, command, anyRevision, timeout, onResult)
}

// ------------------------------------------------------------------------------------------------------------ requests

const NO_REST: WriteRest = {}

const PLAIN: WriteOptions = {
  condition: NO_CONDITION,
  anyRevision: undefined,
  wantsPrevious: false,
  timeoutMs: WIRE_LIMITS.timeoutMsDefault,
  keepsLease: false,
  rest: NO_REST,
}

function writeOptions(headers: RequestHeaders, query: string | undefined, known: readonly string[]): WriteOptions {
  if (headers['idempotency-key'] !== undefined) checkIdempotencyKey(headers)
  const parameters = parseQuery(query, known)
  const condition = writeCondition(headers, integer(parameters, 'cas'))
  if (query === undefined && condition === NO_CONDITION) return PLAIN
  const isAny = condition.kind === 'any-revision'
  const keepsLease = parameters.get('lease') === 'keep'
  if (keepsLease && condition.kind !== 'revision')
    throw new QuorateError(
      'BAD_PARAMETER',
      'lease=keep requires the revision of the key: send If-Match with a single entity tag, or use the parameter cas.',
    )
  return {
    condition: isAny ? { kind: 'never' } : condition,
    anyRevision: isAny ? condition.revisions : undefined,
    wantsPrevious: flag(parameters, 'prev'),
    timeoutMs: timeoutMs(parameters),
    keepsLease,
    rest: parameters.size === 0 ? NO_REST : writeRest(parameters),
  }
}

function writeRest(parameters: QueryParameters): WriteRest {
  const lease = leaseParameter(parameters)
  const ttlMs = timeToLive(parameters)
  if (parameters.has('lease') && ttlMs !== undefined)
    throw new QuorateError('BAD_PARAMETER', 'Specify either lease or ttl, not both.')
  const more = { ...fenceOf(parameters), ...changeMetadataOf(parameters) }
  const isPlain = more.fence === undefined && more.annotation === undefined
  if (lease === undefined && ttlMs === undefined && isPlain) return NO_REST
  return {
    ...(lease === undefined ? {} : { lease }),
    ...(ttlMs === undefined ? {} : { ttlMs }),
    ...more,
  }
}

function leaseParameter(parameters: QueryParameters): LeaseId | undefined {
  const lease = parameters.get('lease')
  if (lease === undefined || lease === 'keep') return undefined
  if (lease === null || !isLeaseId(lease))
    throw new QuorateError('BAD_PARAMETER', `The parameter lease must be keep, or ${LEASE_ID_FORM}.`)
  return lease
}

const missingOperation = (): QuorateError =>
  new QuorateError(
    'BAD_PARAMETER',
    'POST requires a parameter: add=NUMBER to increment a counter, or append to append the body to the value.',
  )

function summand(parameters: QueryParameters): bigint {
  const text = parameters.get('add')
  if (text === undefined) throw missingOperation()
  const by = text !== null && /^-?\d{1,19}$/.test(text) ? BigInt(text) : undefined
  if (by === undefined || BigInt.asIntN(64, by) !== by)
    throw new QuorateError('BAD_PARAMETER', 'The parameter add must be a decimal 64-bit integer.')
  return by
}

/** Returns the content type to store. Rejects an encoded or partial body, which would not be the actual value. */
function contentTypeOf(headers: RequestHeaders): string {
  rejectEncoding(headers['content-encoding'])
  if (headers['content-range'] !== undefined)
    throw new QuorateError('BAD_REQUEST', 'Content-Range is not supported: a PUT replaces the whole value.')
  const type = headers['content-type']
  if (type === undefined || type.toLowerCase() === OCTET_STREAM || FORM.test(type)) return ''
  if (type.length > WIRE_LIMITS.contentTypeBytesMax)
    throw new QuorateError(
      'BAD_REQUEST',
      `Content-Type is ${type.length} bytes long; the limit is ${WIRE_LIMITS.contentTypeBytesMax}.`,
    )
  return type
}
