// GET /v1/diff: lists the keys in a range whose values differ between two points in time.
import { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import { checkNames } from '../../../revert/mistaken-names.ts'
import { endpoint } from '../endpoint.ts'
import { CursorSigner } from '../parsing/cursor-signer.ts'
import * as param from '../parsing/parameters.ts'
import { entryOrNull, keyField } from '../responses/entry-json.ts'
import { integer, limitOf, type QueryParameters } from '../parsing/query.ts'
import { EVERYTHING } from '../parsing/range-parameters.ts'
import { readOptions } from '../parsing/read-options.ts'
import { HistoryReader } from './history-reader.ts'
import { historyRange } from './changes.ts'
import { compare, isSameValue, type CompareRequest } from '../../../revert/compare.ts'
import { checkNotFuture, pointInTimeDocument, pointInTimeParameter, type ResolvedPointInTime } from './point-in-time.ts'
import { decodeCursor, encodeCursor } from './page-cursor.ts'
import { RequestPace } from './request-pace.ts'

const MiB = 1_048_576
/** Maximum size of the values on one page. A page always contains at least one key, however large its values are. */
const PAGE_BYTES = 4 * MiB
/** Without `limit` the client does not expect pagination, so the whole diff must fit in one response. */
export const UNPAGED = { keys: WIRE_LIMITS.pageEntriesMax, bytes: 64 * MiB }

interface Bounds {
  readonly keys: number
  readonly bytes: number
}

interface Page {
  readonly keys: object[]
  readonly unknown: object[]
  /** The first key of the next page. */
  readonly next: KeyString | undefined
}

export const diffEndpoint = endpoint({
  method: 'GET',
  path: '/v1/diff',
  operationId: 'getDiff',
  summary: 'Compare a range at two points in time',
  permission: { byNode: 'read' },
  parameters: {
    ...param.KEY_OR_RANGE,
    ...param.READ,
    since: param.pointInTime('The earlier point in time'),
    until: param.text('The later point in time; defaults to now'),
    valueBytes: param.valueBytes,
    limit: param.integer(
      'Maximum number of keys per page; if omitted, the diff must fit in one response. A page also ends after half of the timeout, so it can be short or empty',
    ),
    cursor: param.cursor,
  },
  responses: { 200: 'DiffAnswer' },
  errors: [409, 410],
  handle({ context: { wallMs }, responder, request, reply, query: parameters }) {
    const options = readOptions(parameters)
    const range = historyRange(parameters) ?? EVERYTHING.range
    const valueBytes = integer(parameters, 'valueBytes')
    const token = parameters.get('cursor')
    const signer = new CursorSigner(responder.node, 'diff', range)
    const cursor = token === undefined ? undefined : signer.verify(token ?? '', (text) => decodeCursor(text, range))
    const isPaged = parameters.has('limit') || cursor !== undefined
    const bounds = isPaged ? { keys: limitOf(parameters, WIRE_LIMITS.pageEntriesDefault), bytes: PAGE_BYTES } : UNPAGED
    const pace = new RequestPace(request, options.timeoutMs, wallMs)
    const node = new HistoryReader(responder, reply, options, pace)
    const respond = async (): Promise<void> => {
      const [from, to] =
        cursor === undefined
          ? await diffEndpointsOf(node, parameters, wallMs())
          : [{ revision: cursor.from }, { revision: cursor.to }]
      const now = await node.now()
      checkNotFuture(to, now)
      if (cursor === undefined) await checkNames(node, { range, from: from.revision, except: [] })
      const isDue = isPaged ? pace.isPageDue : undefined
      const comparison = { range, rest: cursor?.rest, from: from.revision, to: to.revision, isDue }
      const { keys, unknown, next } = await readPage(node, comparison, bounds, valueBytes)
      if (next !== undefined && !isPaged) throw tooLarge()
      const document = {
        from: pointInTimeDocument(from),
        to: pointInTimeDocument(to),
        keys,
        ...(unknown.length === 0 ? {} : { unknown }),
        ...(isPaged ? { more: next !== undefined } : {}),
        ...(next === undefined ? {} : { cursor: signer.sign(encodeCursor(from.revision, to.revision, next)) }),
      }
      responder.json(reply, 200, document, to.revision)
    }
    respond().catch((error: unknown) => responder.fail(request, reply, error))
  },
})

async function diffEndpointsOf(
  node: HistoryReader,
  parameters: QueryParameters,
  nowMs: number,
): Promise<readonly [ResolvedPointInTime, ResolvedPointInTime]> {
  const from = await pointInTimeParameter(node, parameters, 'since', nowMs)
  if (from === undefined)
    throw new QuorateError(
      'BAD_PARAMETER',
      'The parameter since is required: specify the time or revision to compare with.',
    )
  const until = await pointInTimeParameter(node, parameters, 'until', nowMs)
  const to = until ?? (await node.now())
  if (until === undefined) checkNotFuture(from, to)
  if (to.revision < from.revision)
    throw new QuorateError('BAD_PARAMETER', 'The parameter until must not be earlier than since.')
  return [from, to]
}

async function readPage(
  node: HistoryReader,
  request: CompareRequest,
  bounds: Bounds,
  valueBytes: number | undefined,
): Promise<Page> {
  const page: Omit<Page, 'next'> = { keys: [], unknown: [] }
  const shown = (entry: { value: Uint8Array } | undefined): number =>
    Math.min(entry?.value.length ?? 0, valueBytes ?? Infinity)
  let bytes = 0
  const next = await compare(node, request, ({ key, before, after }) => {
    const isKnown = before !== 'unknown' && after !== 'unknown'
    if (isKnown && isSameValue(before, after)) return true
    const count = page.keys.length + page.unknown.length
    if (isKnown) bytes += shown(before) + shown(after)
    if (count === bounds.keys || (count > 0 && bytes > bounds.bytes)) return false
    if (isKnown) {
      const versions = { before: entryOrNull(before, { valueBytes }), after: entryOrNull(after, { valueBytes }) }
      page.keys.push(node.keep(Object.assign(keyField(key), versions)))
    } else page.unknown.push(node.keep(keyField(key)))
    return true
  })
  return { ...page, next }
}

const tooLarge = (): QuorateError =>
  new QuorateError(
    'RANGE_TOO_LARGE',
    `More than ${UNPAGED.keys} keys or ${UNPAGED.bytes / MiB} MiB of values differ. Set the parameter limit to read the diff in pages.`,
  )
