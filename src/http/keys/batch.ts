// The route of batches: many commands and reads in one request, in binary encoding. Each one succeeds or fails alone; a batch is not a
// transaction.
import { BATCH_MEDIA_TYPE, decodeBatchRequest, encodeBatchResponse } from '../../api/batch-codec.ts'
import type { BatchAnswer, BatchItem } from '../../api/batch-codec.ts'
import { ORIGINS_HEADER } from '../../api/batch-reads.ts'
import { QuorateError } from '../../api/errors.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { valuesReadBy } from '../../api/operations.ts'
import { DecodeError } from '../../lib/bytes.ts'
import { answerBatch } from './batch-answers.ts'
import { afterBody, refuseConditions, timeoutOf } from '../commands.ts'
import { refuseEncoding, wrongMediaType } from '../parsing/body.ts'
import type { Handler, HttpContext } from '../context.ts'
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

/** A batch on the fast lane, which has checked the media type. */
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
  answerBatch(edge.nodeFor(request), decode(body), timeout, (answers, revision, course) => {
    if (request.record !== undefined) {
      request.record.course = course
      const failure = answers.find(({ kind }) => kind === 'error')
      if (failure?.kind === 'error') request.record.code = failure.code
    }
    edge.guarded(request, reply, () => answer(edge, request, reply, answers, revision))
  })
}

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
 * All results wait in memory for the last one. Those of commands in a session are small, others can contain values. Reads are not counted,
 * because the response omits values for which it has no room.
 */
function checkValues(items: readonly BatchItem[]): void {
  const { batchValuesMax } = WIRE_LIMITS
  let values = 0
  for (const item of items) if (item.op !== 'read' && !('once' in item)) values += valuesReadBy(item)
  if (items.length > 1 && values > batchValuesMax)
    throw new QuorateError(
      'BAD_REQUEST',
      `The commands of the batch can return ${values} values; without a session the limit is ${batchValuesMax}. Split the batch.`,
    )
}

function answer(
  edge: Edge,
  request: RequestLike,
  reply: ResponseLike,
  answers: readonly BatchAnswer[],
  revision: number,
): void {
  // The client looks for another token when a request is refused as a whole.
  const [first] = answers
  if (first?.kind === 'error' && answers.every((one) => one.kind === 'error' && one.code === 'UNAUTHENTICATED'))
    throw new QuorateError('UNAUTHENTICATED', first.detail)
  const headers = edge.head(revision)
  headers.push('Content-Type', BATCH_MEDIA_TYPE, 'Cache-Control', 'no-store')
  edge.finish(reply, 200, headers, encodeBatchResponse(answers, request.raw.headers[ORIGINS_HEADER] !== undefined))
}
