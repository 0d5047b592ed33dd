// Parses the Idempotency-Key header, which lets the store deduplicate a retried write. A fingerprint of the request is
// stored with the key, so that reusing the key for a different request is rejected.
import type { DedupId } from '../../../api/commands.ts'
import { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { EMPTY_BYTES } from '../../../lib/bytes.ts'
import { Hasher64, hashToHex } from '../../../lib/hash.ts'
import type { HttpRequest, RequestHeaders } from '../exchange.ts'

/** Visible ASCII characters, or a quoted string that may contain spaces (RFC 9651). The quotes are part of the key. */
const KEY = /^(?:[\x21-\x7e]+|"(?:[\x20\x21\x23-\x5b\x5d-\x7e]|\\["\\])*")$/

const keyIn = (headers: RequestHeaders): string | undefined => {
  const key = headers['idempotency-key']
  return Array.isArray(key) ? key.join(', ') : key
}

/** Rejects a malformed key before the body is read. A repeated header arrives as a list, which is malformed. */
export function checkIdempotencyKey(headers: RequestHeaders): void {
  const key = keyIn(headers)
  if (key !== undefined && (key.length > WIRE_LIMITS.idempotencyKeyBytesMax || !KEY.test(key)))
    throw new QuorateError(
      'BAD_REQUEST',
      `Idempotency-Key must be one value of 1 to ${WIRE_LIMITS.idempotencyKeyBytesMax} visible ASCII characters. In double quotes it may contain spaces.`,
    )
}

/**
 * Rejects the header on routes that do not support it. Ignoring it would make retries unsafe without the client
 * knowing.
 */
export function rejectIdempotencyKey(headers: RequestHeaders): void {
  if (keyIn(headers) !== undefined)
    throw new QuorateError('BAD_REQUEST', 'This request does not support Idempotency-Key; remove it.')
}

/** Returns the deduplication field to spread into the command, or an empty object if the header is absent. */
export function dedupOf(
  request: HttpRequest,
  body: Uint8Array = EMPTY_BYTES,
  contentType = '',
): { readonly dedup?: DedupId } {
  const { headers } = request
  const key = keyIn(headers)
  if (key === undefined) return {}
  const hasher = new Hasher64()
    .latin1(request.method)
    .latin1(request.target)
    .latin1(headers['if-match'] ?? '')
    .latin1(headers['if-none-match'] ?? '')
    .latin1(contentType)
    .bytes(body)
  return { dedup: { kind: 'key', key, fingerprint: hashToHex(hasher.finish()) } }
}
