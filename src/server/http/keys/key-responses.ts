// Responses of the single-key routes.
import type { CommandResult, KeyEntry } from '../../../api/command-results.ts'
import type { QuorateError } from '../../../api/errors.ts'
import { asBuffer, type KeyString } from '../../../lib/bytes.ts'
import { isoTime } from '../../../lib/iso-time.ts'
import type { NodeReadResult, NodeReadOptions } from '../../../node/facade.ts'
import { unexpected } from '../commands.ts'
import { entityTag, readVerdict } from '../parsing/conditions.ts'
import { isQuorateError, type Responder } from '../responses/responder.ts'
import { entryOrNull } from '../responses/entry-json.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { problem } from '../responses/problems.ts'
import { stalenessHeaders } from '../parsing/read-options.ts'
import { sendPreconditionFailed } from '../responses/rejections.ts'
import { isKeyResult, writeDocument } from '../responses/write-documents.ts'
import type { FlatHeaders, HttpReply, HttpRequest } from '../exchange.ts'

export const OCTET_STREAM = 'application/octet-stream'

/** A batch can store any bytes as the content type. A line break in a header would split the response. */
const HEADER_VALUE = /^[\t\x20-\x7e\x80-\xff]+$/

const KEY_NOT_FOUND = problem('KEY_NOT_FOUND', 'The key does not exist.')

export function sendWriteResult(
  responder: Responder,
  reply: HttpReply,
  result: CommandResult,
  wantsPrevious: boolean,
  extra: FlatHeaders,
): void {
  if (result.kind === 'put') {
    const status = result.isCreated ? 201 : 200
    const etag = entityTag(result.revision)
    if (wantsPrevious) {
      const document = { prev: entryOrNull(result.previous) }
      responder.json(reply, status, document, result.revision, ['ETag', etag, ...extra])
      return
    }
    const headers = responder.head(result.revision)
    headers.push('ETag', etag, 'Cache-Control', 'no-store')
    if (extra.length > 0) headers.push(...extra)
    responder.finish(reply, status, headers, '')
  } else if (result.kind === 'touched') {
    if (!result.isFound) return responder.problem(reply, KEY_NOT_FOUND, result.revision, extra)
    responder.finish(reply, 200, [...responder.head(result.revision), 'Cache-Control', 'no-store', ...extra], '')
  } else if (isKeyResult(result)) {
    responder.json(reply, 200, writeDocument(result, wantsPrevious), result.revision, extra)
  } else throw unexpected(result, 'write of one key')
}

/** Reads a key within the memory budget. Errors are sent to the client. */
export function readKey(
  responder: Responder,
  reply: HttpReply,
  key: KeyString,
  options: NodeReadOptions,
  respond: (found: NodeReadResult) => void,
): void {
  responder.valuesFor(reply).read(key, options, responder.onResult(reply, respond))
}

/** Sends the result of a read. If `isNow` is true, the entry is current and its lease's remaining TTL is included. */
export function sendReadResult(
  responder: Responder,
  request: HttpRequest,
  reply: HttpReply,
  outcome: NodeReadResult | QuorateError,
  isNow: boolean,
): void {
  if (isQuorateError(outcome)) throw outcome
  const { entry, revision, stalenessMs } = outcome
  if (entry === undefined) {
    responder.problem(reply, KEY_NOT_FOUND, revision, stalenessHeaders(stalenessMs))
    return
  }
  const verdict = readVerdict(request.headers, entry.modRevision)
  if (verdict === 'precondition-failed') {
    sendPreconditionFailed(responder, reply, entry.modRevision, revision)
    return
  }
  const headers = responder.head(revision)
  if (stalenessMs !== undefined) headers.push(...stalenessHeaders(stalenessMs))
  pushMetadata(responder, headers, entry, isNow)
  if (verdict === 'not-modified') {
    responder.finish(reply, 304, headers, undefined)
    return
  }
  headers.push(
    'Content-Type',
    HEADER_VALUE.test(entry.contentType) ? entry.contentType : OCTET_STREAM,
    'X-Content-Type-Options',
    'nosniff',
    ...responder.isolation,
  )
  responder.finish(reply, 200, headers, inline(entry.value))
}

/** Describes the headers of `pushMetadata`. */
export const ENTRY_HEADERS = {
  ETag: 'The revision of the last change',
  'Quorate-Create-Revision': 'The revision at which the key was created',
  'Quorate-Key-Version': 'The number of writes since the key was created',
  'Quorate-Modified-At': 'The time of the last change',
  'Quorate-Modified-By': 'The author of the last change, percent-encoded',
  'Quorate-Note': 'The note of the last change, percent-encoded',
  'Quorate-Lease': 'The lease of the key, if it has one',
  'Quorate-Ttl-Ms': 'The remaining time of that lease',
}

function pushMetadata(responder: Responder, headers: FlatHeaders, entry: KeyEntry, isNow: boolean): void {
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
  const ttlMs = isNow ? responder.node.leaseTtlMs(entry.lease, entry.expiresAtMs) : undefined
  if (ttlMs !== undefined) headers.push('Quorate-Ttl-Ms', String(ttlMs))
}

/**
 * Converts a small value to a string, so that Node sends it in the same write as the headers. The copy is cheaper than
 * a second write.
 */
function inline(value: Uint8Array): string | Uint8Array {
  return value.length <= HTTP_LIMITS.inlineValueBytesMax ? asBuffer(value).toString('latin1') : value
}
