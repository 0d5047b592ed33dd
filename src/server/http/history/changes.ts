// GET /v1/history: lists the changes to a range with their authors and times, newest first.
import { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { rangeOfKey } from '../../../api/ranges.ts'
import { keyToBytes } from '../../../lib/bytes.ts'
import type { KeyRange } from '../../../api/commands.ts'
import type { HistoryChange } from '../../../node/facade.ts'
import { endpoint } from '../endpoint.ts'
import { CursorSigner } from '../parsing/cursor-signer.ts'
import * as param from '../parsing/parameters.ts'
import { truncateUtf8, bytesField, changeMetadataDocument } from '../responses/entry-json.ts'
import { bytesParameter, flag, integer, limitOf, type QueryParameters } from '../parsing/query.ts'
import { EVERYTHING, rangeParameters } from '../parsing/range-parameters.ts'
import { readOptions, stalenessHeaders } from '../parsing/read-options.ts'
import { HistoryReader } from './history-reader.ts'
import { pointInTimeParameter } from './point-in-time.ts'

const CURSOR = /^(\d{1,15})\.(\d{1,9})$/

export const changesEndpoint = endpoint({
  method: 'GET',
  path: '/v1/history',
  operationId: 'getHistory',
  summary: 'List the changes to a range with their authors and times, newest first',
  permission: { byNode: 'read' },
  parameters: {
    ...param.KEY_OR_RANGE,
    ...param.READ,
    since: param.pointInTime('Only changes after this point in time'),
    until: param.text('Only changes up to this point in time'),
    limit: param.integer('Maximum number of changes per page'),
    cursor: param.cursor,
    values: param.flag('Include the values'),
    valueBytes: param.valueBytes,
  },
  responses: { 200: 'HistoryAnswer' },
  errors: [409, 410],
  handle({ context: { wallMs }, responder, request, reply, query: parameters }) {
    const options = readOptions(parameters)
    const range = historyRange(parameters) ?? EVERYTHING.range
    const limit = limitOf(parameters, WIRE_LIMITS.pageEntriesDefault)
    const valueBytes = integer(parameters, 'valueBytes')
    const wantsValues = flag(parameters, 'values') || valueBytes !== undefined
    const signer = new CursorSigner(responder.node, 'history', range)
    const cursor = parameters.has('cursor') ? signer.verify(parameters.get('cursor') ?? '', decodeCursor) : undefined
    const node = new HistoryReader(responder, reply, options)
    const respond = async (): Promise<void> => {
      const since = await sinceOf(node, parameters, wallMs())
      const end = await pointInTimeParameter(node, parameters, 'until', wallMs())
      const below = cursor ?? (end && { revision: end.revision + 1, sub: 0 })
      const found = await node.history({ range, below, since, limit, wantsValues })
      const { changes, rest, revision, compactRevision } = found
      const document = {
        revision,
        historyFrom: compactRevision,
        changes: changes.map((change) => changeDocument(change, valueBytes)),
        more: rest !== undefined,
        ...(rest === undefined ? {} : { cursor: signer.sign(`${rest.revision}.${rest.sub}`) }),
      }
      responder.json(reply, 200, document, revision, stalenessHeaders(found.stalenessMs))
    }
    respond().catch((error: unknown) => responder.fail(request, reply, error))
  },
})

/** Parses the range of a history or diff request, which may be a single key. */
export function historyRange(parameters: QueryParameters): KeyRange | undefined {
  const key = bytesParameter(parameters, 'key', WIRE_LIMITS.keyBytesMax)
  const named = rangeParameters(parameters)
  if (key === undefined) return named?.range
  if (named !== undefined) throw new QuorateError('BAD_PARAMETER', 'Specify either key or a range, not both.')
  if (key === '') throw new QuorateError('KEY_REQUIRED', 'The parameter key must not be empty.')
  return rangeOfKey(key)
}

/** Returns the first revision after `since`, or 0 if `since` predates the retained history. */
async function sinceOf(node: HistoryReader, parameters: QueryParameters, nowMs: number): Promise<number> {
  try {
    const since = await pointInTimeParameter(node, parameters, 'since', nowMs)
    return since === undefined ? 0 : since.revision + 1
  } catch (error) {
    if (error instanceof QuorateError && error.code === 'COMPACTED') return 0
    throw error
  }
}

function decodeCursor(text: string): { revision: number; sub: number } {
  const match = CURSOR.exec(text)
  if (match === null) throw new QuorateError('BAD_PARAMETER', 'Invalid cursor: use the cursor of the previous page.')
  return { revision: Number(match[1]), sub: Number(match[2]) }
}

function changeDocument(
  { at, key, isDeletion, isErased, bytes, value, version, contentType, lease, origin }: HistoryChange,
  valueBytes = Infinity,
): object {
  return {
    ...bytesField('key', keyToBytes(key)),
    type: isDeletion ? 'delete' : 'put',
    revision: at.revision,
    ...(isDeletion ? {} : { version, bytes }),
    ...(isErased === true ? { erased: true } : {}),
    ...(value === undefined ? {} : bytesField('value', truncateUtf8(value, valueBytes))),
    ...(contentType === '' ? {} : { contentType }),
    ...(lease === '' ? {} : { lease }),
    ...(origin === undefined ? {} : changeMetadataDocument(origin)),
  }
}
