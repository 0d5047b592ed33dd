// OpenAPI operations for keys, ranges, transactions, batches and watches.
import { BATCH_MEDIA_TYPE } from '../../../api/codec/batch-codec.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { EVENT_STREAM, NDJSON } from '../parsing/accept.ts'
import {
  valueBytesParameter,
  BODY_PROBLEMS,
  bytes,
  conditions,
  digits,
  durations,
  fenceParameter,
  flags,
  readParameters,
  header,
  idempotencyKey,
  json,
  ok,
  revisionParameter,
  problems,
  query,
  rangeParameters,
  READ_PROBLEMS,
  ref,
  requireLeader,
  changeMetadataParameters,
  text,
  timeout,
  WRITE_PROBLEMS,
  type OpenApiObject,
} from './openapi-common.ts'

const prev = query('prev', 'Return the previous entry', flags)

export const keyOperations: Readonly<Record<string, OpenApiObject>> = {
  get: {
    summary: 'Read the value of a key',
    parameters: [
      ...readParameters,
      revisionParameter,
      query(
        'at',
        'Read the value at a point in time: a timestamp with a time zone, a relative time (2h), or a revision (r812)',
        {
          type: 'string',
        },
      ),
      query('wait', 'Long poll: wait up to this long for the key to change; 204 if it does not', durations),
      query('after', 'With wait: wait for a change after this revision; defaults to the current revision', digits),
      header('If-Match', '* or entity tags; 412 if none matches'),
      header('If-None-Match', '* or entity tags; 304 if one matches'),
    ],
    responses: {
      200: ok(
        'The value, with the headers ETag, Quorate-Create-Revision, Quorate-Key-Version and, for a key with a lease, Quorate-Lease and Quorate-Ttl-Ms',
        bytes,
      ),
      204: ok('With wait: the key has not changed up to Quorate-Revision'),
      304: ok('Not modified'),
      ...problems(404, 410, 412, ...READ_PROBLEMS),
    },
  },
  put: {
    summary: 'Create or replace a key',
    parameters: [
      ...conditions,
      prev,
      query('ttl', 'Delete the key after this time', durations),
      query('lease', 'Attach the key to this lease. keep retains its current lease and requires If-Match or cas', {
        type: 'string',
      }),
      fenceParameter,
      ...changeMetadataParameters,
      idempotencyKey,
      timeout,
    ],
    requestBody: { description: 'The value, of any content type', content: bytes },
    responses: {
      200: ok('Replaced. ETag is the new revision. Without prev, the body is empty', json(ref('PutAnswer'))),
      201: ok('Created', json(ref('PutAnswer'))),
      ...problems(404, 409, 412, ...WRITE_PROBLEMS, ...BODY_PROBLEMS),
    },
  },
  post: {
    summary: 'Add to a counter (a decimal 64-bit integer), or append the body to the value',
    parameters: [
      query('add', 'The number to add, which may be negative', { type: 'string', pattern: '^-?[0-9]{1,19}$' }),
      query('append', 'Append the body to the value', flags),
      ...conditions,
      fenceParameter,
      ...changeMetadataParameters,
      idempotencyKey,
      timeout,
    ],
    responses: {
      200: ok('The new value. With append, the body is empty, and ETag is the new revision', json(ref('AddAnswer'))),
      201: ok('With append: created'),
      ...problems(409, 412, ...WRITE_PROBLEMS, ...BODY_PROBLEMS),
    },
  },
  delete: {
    summary: 'Delete a key',
    parameters: [...conditions, prev, fenceParameter, ...changeMetadataParameters, idempotencyKey, timeout],
    responses: {
      200: ok('The number of deleted keys, 0 or 1', json(ref('DeleteAnswer'))),
      ...problems(412, ...WRITE_PROBLEMS),
    },
  },
}

export const rangeOperations: Readonly<Record<string, OpenApiObject>> = {
  get: {
    summary: 'List a range, paginated or streamed',
    parameters: [
      ...rangeParameters,
      query('limit', `Number of entries and prefixes per page, at most ${WIRE_LIMITS.pageEntriesMax}`, {
        ...digits,
        default: String(WIRE_LIMITS.pageEntriesDefault),
      }),
      query('cursor', 'The cursor from the previous page; the other parameters must be unchanged', { type: 'string' }),
      query('keysOnly', 'Omit the values and the change metadata', flags),
      valueBytesParameter,
      query('countOnly', 'Return only the number of keys in the whole range', flags),
      query('reverse', 'List in descending key order', flags),
      query('contains', 'Only keys whose names contain all of these words, ignoring case', {
        type: 'string',
        minLength: 1,
      }),
      query('separator', 'Group keys into common prefixes that end at the first separator after the prefix', {
        type: 'string',
        minLength: 1,
      }),
      revisionParameter,
      ...readParameters,
      header('Accept', `${NDJSON} streams the whole range, one entry per line`),
    ],
    responses: {
      200: ok('A page, or a stream with one entry per line', {
        ...json(ref('EntryPage')),
        ...text(NDJSON),
      }),
      ...problems(410, ...READ_PROBLEMS),
    },
  },
  delete: {
    summary: 'Delete all keys in a range in one revision',
    parameters: [...rangeParameters, fenceParameter, ...changeMetadataParameters, idempotencyKey, timeout],
    responses: {
      200: ok('The number of deleted keys', json(ref('DeleteAnswer'))),
      ...problems(412, ...WRITE_PROBLEMS),
    },
  },
}

export const txnOperation: OpenApiObject = {
  summary: 'Compare and write atomically, in one revision',
  parameters: [fenceParameter, ...changeMetadataParameters, idempotencyKey, timeout],
  requestBody: { required: true, content: json(ref('TxnRequest')) },
  responses: {
    200: ok('The executed branch and its results', json(ref('TxnAnswer'))),
    ...problems(404, 409, 412, ...WRITE_PROBLEMS, ...BODY_PROBLEMS),
  },
}

export const batchOperation: OpenApiObject = {
  summary: 'Execute many commands and reads, in the binary encoding of the TypeScript client',
  parameters: [timeout],
  requestBody: { required: true, content: text(BATCH_MEDIA_TYPE) },
  responses: {
    200: ok('One result per command or read', text(BATCH_MEDIA_TYPE)),
    ...problems(400, 401, 403, ...BODY_PROBLEMS, 500, 503),
  },
}

export const watchOperation: OpenApiObject = {
  summary: 'Watch a key or a range for changes',
  parameters: [
    query('key', 'Watch one key', { type: 'string', minLength: 1 }),
    query('key64', 'Like key, in base64url', { type: 'string', minLength: 1 }),
    ...rangeParameters,
    query('revision', 'Start with the events of this revision; by default, with the next change', digits),
    query('initial', 'Start with the existing entries, followed by a sync event', flags),
    query('prev', 'Add the previous entry to each event', flags),
    query('only', 'Only events of this kind', { type: 'string', enum: ['put', 'delete'] }),
    timeout,
    requireLeader,
    header('Last-Event-ID', 'Resume after the event with this id; takes precedence over revision'),
    header('Accept', `${EVENT_STREAM} (default) or ${NDJSON}`),
  ],
  responses: {
    200: ok('Events: put, delete, sync, progress, compacted, lagging', { ...text(EVENT_STREAM), ...text(NDJSON) }),
    ...problems(410, ...READ_PROBLEMS),
  },
}
