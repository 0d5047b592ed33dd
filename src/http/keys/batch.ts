// POST /v1/batch: many commands and reads in one binary request. A batch is not a transaction; each item succeeds or
// fails independently.
import {
  BATCH_MEDIA_TYPE,
  batchResponsePieces,
  decodeBatchRequest,
  encodeBatchResponse,
} from '../../api/batch-codec.ts'
import type { BatchAnswer, BatchItem } from '../../api/batch-codec.ts'
import { ORIGINS_HEADER } from '../../api/batch-reads.ts'
import type { ClientCommand } from '../../api/commands.ts'
import { QuorateError } from '../../api/errors.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { answersWithEntries, valuesReadBy } from '../../api/operations.ts'
import { expandedResultBytes, resultBytes } from '../../budget/sizes.ts'
import { reserveResults } from '../../budget/writes.ts'
import { DecodeError } from '../../lib/bytes.ts'
import { answerBatch } from './batch-answers.ts'
import type { BatchDone } from './batch-answers.ts'
import { afterBody, refuseConditions, timeoutOf } from '../commands.ts'
import { refuseEncoding, wrongMediaType } from '../parsing/body.ts'
import type { Handler, HttpContext } from '../context.ts'
import { canStream } from '../answers/edge.ts'
import type { ResponseLike, RequestLike, Edge } from '../answers/edge.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { refuseIdempotencyKey } from '../parsing/once.ts'

export function batchRoute(context: HttpContext): Handler {
  const { edge } = context
  return (request, reply) => {
    const { headers } = request.raw
    const timeout = timeoutOf(request.originalUrl)
    const type = headers['content-type']
    if (type?.split(';', 1)[0]!.trim().toLowerCase() !== BATCH_MEDIA_TYPE) throw wrongMediaType(BATCH_MEDIA_TYPE, type)
    refuseEncoding(headers['content-encoding'])
    refuseConditions(headers)
    refuseIdempotencyKey(headers)
    afterBody(context, request, reply, HTTP_LIMITS.batchBytesMax, (body) => {
      answerBody(edge, request, reply, body, timeout)
    })
  }
}

/** Executes a batch received on the fast path, which has already checked the media type. */
export function executePlainBatch(
  edge: Edge,
  request: RequestLike,
  reply: ResponseLike,
  target: string,
  body: Uint8Array,
): void {
  answerBody(edge, request, reply, body, timeoutOf(target))
}

function answerBody(edge: Edge, request: RequestLike, reply: ResponseLike, body: Uint8Array, timeout: number): void {
  const items = decode(body)
  const memory = edge.memory.of(reply)
  const done: BatchDone = (answers, revision, course) => {
    if (request.record !== undefined) {
      request.record.course = course
      const failure = answers.find(({ kind }) => kind === 'error')
      if (failure?.kind === 'error') request.record.code = failure.code
    }
    edge.guarded(request, reply, () => answer(edge, request, reply, answers, revision))
  }
  const start = (): void => answerBatch(edge.nodeFor(request), items, timeout, done, memory)
  const commands = items.filter(mayReturnLargeResult)
  if (commands.length === 0) return start()
  reserveResults(memory, { node: edge.sizes, commands, timeoutMs: timeout }, (reserved) => {
    if (typeof reserved === 'number') edge.guarded(request, reply, start)
    else edge.fail(request, reply, reserved)
  })
}

/** Commands that belong to a session always have small results. */
const mayReturnLargeResult = (item: BatchItem): item is ClientCommand =>
  item.op !== 'read' && !('once' in item) && answersWithEntries(item)

function decode(body: Uint8Array): BatchItem[] {
  let items: BatchItem[]
  try {
    items = decodeBatchRequest(body)
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    throw new QuorateError('BAD_REQUEST', `Invalid batch: ${error.message}.`)
  }
  checkValues(items)
  return items
}

/**
 * Limits the number of values that a batch can return, because all results are buffered until the last one is ready.
 * Commands in a session have small results and are not counted. Nor are reads, because the response omits values that
 * do not fit.
 */
function checkValues(items: readonly BatchItem[]): void {
  const { batchValuesMax } = WIRE_LIMITS
  let values = 0
  for (const item of items) if (item.op !== 'read' && !('once' in item)) values += valuesReadBy(item)
  if (items.length > 1 && values > batchValuesMax)
    throw new QuorateError(
      'BAD_REQUEST',
      `The commands in this batch can return ${values} values, but the limit without a session is ${batchValuesMax}. Split the batch.`,
    )
}

function answer(
  edge: Edge,
  request: RequestLike,
  reply: ResponseLike,
  answers: readonly BatchAnswer[],
  revision: number,
): void {
  // The client refreshes its token only if the whole request is rejected.
  const [first] = answers
  if (first?.kind === 'error' && answers.every((one) => one.kind === 'error' && one.code === 'UNAUTHENTICATED'))
    throw new QuorateError('UNAUTHENTICATED', first.detail)
  const headers = edge.head(revision)
  headers.push('Content-Type', BATCH_MEDIA_TYPE, 'Cache-Control', 'no-store')
  const withOrigins = request.raw.headers[ORIGINS_HEADER] !== undefined
  if (sizeOf(answers, expandedResultBytes) <= WIRE_LIMITS.batchReadBytesMax || !canStream(reply))
    return edge.finish(reply, 200, headers, encodeBatchResponse(answers, withOrigins))
  const memory = edge.memory.of(reply)
  memory.charge(Math.max(0, sizeOf(answers, resultBytes) - memory.bytes))
  const { length, pieces } = batchResponsePieces(answers, withOrigins)
  headers.push('Content-Length', String(length))
  edge.stream(reply, 200, headers, pieces)
}

const sizeOf = (answers: readonly BatchAnswer[], measure: typeof resultBytes): number =>
  answers.reduce((bytes, one) => bytes + (one.kind === 'result' ? measure(one.result) : 0), 0)
