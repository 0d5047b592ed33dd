// Builds a node's response to a batch of reads, for fake servers and transports.
import {
  BATCH_MEDIA_TYPE,
  decodeBatchRequest,
  encodeBatchResponse,
  type BatchItem,
} from '../../src/api/codec/batch-codec.ts'
import type { BatchReadResponse } from '../../src/api/codec/batch-reads.ts'

export const BATCH_TYPE = { 'content-type': BATCH_MEDIA_TYPE }

export const readsOf = (body: Uint8Array | undefined): readonly BatchItem[] =>
  decodeBatchRequest(body ?? new Uint8Array()).filter(({ op }) => op === 'read')

/** Every key exists and has this value. */
export function foundEverywhere(
  body: Uint8Array | undefined,
  value: Uint8Array = Buffer.from('hello'),
  contentType = 'text/plain',
): Buffer {
  const entry = { value, contentType, createRevision: 7, modRevision: 17, version: 3, lease: '' }
  const found: BatchReadResponse = { kind: 'read', revision: 42, stalenessMs: undefined, entry, ttlMs: undefined }
  return encodeBatchResponse(readsOf(body).map(() => found))
}
