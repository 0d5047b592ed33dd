// OpenAPI operations for history, diff and revert.
import {
  beginnings,
  BODY_PROBLEMS,
  flags,
  freshness,
  json,
  ok,
  problems,
  query,
  rangeParameters,
  READ_PROBLEMS,
  ref,
  timeout,
  WRITE_PROBLEMS,
} from './openapi-parts.ts'
import type { Json } from './openapi-parts.ts'

const MOMENT = 'a time with its zone such as 2026-12-18T10:30:00Z, a time ago such as 2h, or a revision such as r812'
const text: Json = { type: 'string' }
const range = [query('key', 'One key', text), query('key64', 'The same as base64url', text), ...rangeParameters]

export const historyOperations = {
  history: {
    summary: 'Read who changed the keys of a range, and when, newest first',
    parameters: [
      ...range,
      query('since', `Only changes after this moment: ${MOMENT}`, text),
      query('until', 'Only changes up to this moment', text),
      query('values', 'With the values', flags),
      beginnings,
      query('limit', 'Changes on a page', text),
      query('cursor', 'The cursor of the previous page; repeat its other parameters', text),
      ...freshness,
    ],
    responses: { 200: ok('The changes', json(ref('HistoryAnswer'))), ...problems(409, 410, ...READ_PROBLEMS) },
  },
  diff: {
    summary: 'Compare the keys of a range at two moments',
    parameters: [
      ...range,
      query('since', `The earlier moment: ${MOMENT}`, text),
      query('until', 'The later moment; by default now', text),
      query('limit', 'Keys on a page; without it, the difference must fit into one response', text),
      query('cursor', 'The cursor of the previous page', text),
      beginnings,
      ...freshness,
    ],
    responses: { 200: ok('The keys that differ', json(ref('DiffAnswer'))), ...problems(409, 410, ...READ_PROBLEMS) },
  },
  revert: {
    summary: 'Restore the keys of a range to a point in time, atomically or in batches',
    parameters: [timeout],
    requestBody: { required: true, content: json(ref('RevertRequest')) },
    responses: {
      200: ok('What was written', json(ref('RevertAnswer'))),
      ...problems(409, 412, ...WRITE_PROBLEMS, ...BODY_PROBLEMS),
    },
  },
} as const satisfies Readonly<Record<string, Json>>
