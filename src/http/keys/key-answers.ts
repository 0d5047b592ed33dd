// Responses of the single-key routes.
import type { CommandResult, KeyEntry } from '../../api/command-results.ts'
import type { QuorateError } from '../../api/errors.ts'
import { readBytes } from '../../budget/sizes.ts'
import { asBuffer } from '../../lib/bytes.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { isoTime } from '../../lib/iso-time.ts'
import type { ReadAnswer, ReadOptions } from '../../node/facade.ts'
import { unexpected } from '../commands.ts'
import { entityTag, readVerdict } from '../parsing/conditions.ts'
import { isRefusal } from '../answers/edge.ts'
import type { ResponseLike, RequestLike, Edge, FlatHeaders } from '../answers/edge.ts'
import { entryOrNull } from '../answers/entry-json.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { problem } from '../answers/problems.ts'
import { stalenessHeaders } from '../parsing/read-options.ts'
import { refusePrecondition } from '../answers/refusals.ts'
import { isKeyResult, writeDocument } from '../answers/write-documents.ts'

export const OCTET_STREAM = 'application/octet-stream'

const KEY_NOT_FOUND = problem('KEY_NOT_FOUND', 'The key does not exist.')

export function answerWrite(
  edge: Edge,
  reply: ResponseLike,
  result: CommandResult,
  wantsPrevious: boolean,
  extra: FlatHeaders,
): void {
  if (result.kind === 'put') {
    const status = result.isCreated ? 201 : 200
    const etag = entityTag(result.revision)
    if (wantsPrevious) {
      const document = { prev: entryOrNull(result.previous) }
      edge.json(reply, status, document, result.revision, ['ETag', etag, ...extra])
      return
    }
    const headers = edge.head(result.revision)
    headers.push('ETag', etag, 'Cache-Control', 'no-store')
    if (extra.length > 0) headers.push(...extra)
    edge.finish(reply, status, headers, '')
  } else if (isKeyResult(result)) {
    edge.json(reply, 200, writeDocument(result, wantsPrevious), result.revision, extra)
  } else throw unexpected(result, 'write of one key')
}

/** Reads a key within the memory budget. Errors are sent to the client. */
export function readKey(
  edge: Edge,
  reply: ResponseLike,
  key: KeyString,
  options: ReadOptions,
  respond: (found: ReadAnswer) => void,
): void {
  const node = edge.nodeFor(reply.request)
  const { timeoutMs } = options
  edge.read<ReadAnswer>(
    reply,
    { timeoutMs, sizeOf: readBytes, start: (done) => node.read(key, options, done) },
    respond,
  )
}

/** `isNow` is true for a current entry, for which the lease's remaining TTL is included. */
export function answerRead(
  edge: Edge,
  request: RequestLike,
  reply: ResponseLike,
  outcome: ReadAnswer | QuorateError,
  isNow: boolean,
): void {
  if (isRefusal(outcome)) throw outcome
  const { entry, revision, stalenessMs } = outcome
  if (entry === undefined) {
    edge.problem(reply, KEY_NOT_FOUND, revision, stalenessHeaders(stalenessMs))
    return
  }
  const verdict = readVerdict(request.raw.headers, entry.modRevision)
  if (verdict === 'precondition-failed') {
    refusePrecondition(edge, reply, entry.modRevision, revision)
    return
  }
  const headers = edge.head(revision)
  if (stalenessMs !== undefined) headers.push(...stalenessHeaders(stalenessMs))
  pushMetadata(edge, headers, entry, isNow)
  if (verdict === 'not-modified') {
    edge.finish(reply, 304, headers, undefined)
    return
  }
  headers.push(
    'Content-Type',
    entry.contentType === '' ? OCTET_STREAM : entry.contentType,
    'X-Content-Type-Options',
    'nosniff',
    ...edge.isolation,
  )
  edge.finish(reply, 200, headers, inline(entry.value))
}

function pushMetadata(edge: Edge, headers: FlatHeaders, entry: KeyEntry, isNow: boolean): void {
  headers.push(
    'ETag',
    entityTag(entry.modRevision),
    'Cache-Control',
    'no-cache',
    'Quorate-Create-Revision',
    String(entry.createRevision),
    'Quorate-Key-Version',
    String(entry.version),
  )
  const { origin } = entry
  if (origin !== undefined) {
    headers.push('Quorate-Modified-At', isoTime(origin.atMs))
    const author = origin.account === '' ? origin.client : origin.account
    if (author !== '') headers.push('Quorate-Modified-By', encodeURIComponent(author))
    if (origin.note !== '') headers.push('Quorate-Note', encodeURIComponent(origin.note))
  }
  if (entry.lease === '') return
  headers.push('Quorate-Lease', entry.lease)
  const ttlMs = isNow ? edge.node.leaseTtlMs(entry.lease) : undefined
  if (ttlMs !== undefined) headers.push('Quorate-Ttl-Ms', String(ttlMs))
}

/**
 * Converts a small value to a string, so that Node sends it in the same write as the headers. The copy is cheaper than
 * a second write.
 */
function inline(value: Uint8Array): string | Uint8Array {
  return value.length <= HTTP_LIMITS.inlineValueBytesMax ? asBuffer(value).toString('latin1') : value
}
