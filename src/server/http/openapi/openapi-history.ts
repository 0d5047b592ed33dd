// OpenAPI operations for history, diff and revert.
import {
  valueBytesParameter,
  BODY_PROBLEMS,
  flags,
  readParameters,
  json,
  ok,
  problems,
  query,
  rangeParameters,
  READ_PROBLEMS,
  ref,
  timeout,
  WRITE_PROBLEMS,
  type OpenApiObject,
} from './openapi-common.ts'

const POINT_IN_TIME = 'a timestamp with a time zone (2026-12-18T10:30:00Z), a relative time (2h), or a revision (r812)'
const text: OpenApiObject = { type: 'string' }
const range = [query('key', 'A single key', text), query('key64', 'Like key, in base64url', text), ...rangeParameters]

export const historyOperations = {
  history: {
    summary: 'List the changes to a range with their authors and times, newest first',
    parameters: [
      ...range,
      query('since', `Only changes after this point in time: ${POINT_IN_TIME}`, text),
      query('until', 'Only changes up to this point in time', text),
      query('values', 'Include the values', flags),
      valueBytesParameter,
      query('limit', 'Maximum number of changes per page', text),
      query('cursor', 'The cursor from the previous page; the other parameters must be unchanged', text),
      ...readParameters,
    ],
    responses: { 200: ok('The changes', json(ref('HistoryAnswer'))), ...problems(409, 410, ...READ_PROBLEMS) },
  },
  diff: {
    summary: 'Compare a range at two points in time',
    parameters: [
      ...range,
      query('since', `The earlier point in time: ${POINT_IN_TIME}`, text),
      query('until', 'The later point in time; defaults to now', text),
      query('limit', 'Maximum number of keys per page; if omitted, the diff must fit in one response', text),
      query('cursor', 'The cursor from the previous page', text),
      valueBytesParameter,
      ...readParameters,
    ],
    responses: { 200: ok('The keys that differ', json(ref('DiffAnswer'))), ...problems(409, 410, ...READ_PROBLEMS) },
  },
  revert: {
    summary: 'Restore the keys of a range to a point in time, atomically or in batches',
    parameters: [timeout],
    requestBody: { required: true, content: json(ref('RevertRequest')) },
    responses: {
      200: ok('The keys that were written', json(ref('RevertAnswer'))),
      ...problems(409, 412, ...WRITE_PROBLEMS, ...BODY_PROBLEMS),
    },
  },
} as const satisfies Readonly<Record<string, OpenApiObject>>
