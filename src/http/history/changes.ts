// GET /v1/history: lists the changes to a range with their authors and times, newest first.
import { QuorateError } from '../../api/errors.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { rangeOfKey } from '../../api/ranges.ts'
import { keyToBytes } from '../../lib/bytes.ts'
import type { KeyRange } from '../../api/commands.ts'
import type { PastChange } from '../../node/facade.ts'
import { beginningOf, namedBytes, originDocument } from '../answers/entry-json.ts'
import type { Handler, HttpContext } from '../context.ts'
import { bytesParameter, flag, integer, limitOf, parseQuery } from '../parsing/query.ts'
import type { QueryParameters } from '../parsing/query.ts'
import { EVERYTHING, RANGE_PARAMETERS, rangeParameters } from '../parsing/range-parameters.ts'
import { READ_PARAMETERS, readOptions, stalenessHeaders } from '../parsing/read-options.ts'
import { queryOf } from '../parsing/target.ts'
import { AskedNode } from './asked-node.ts'
import { momentParameter } from './moments.ts'

export const PAST_RANGE_PARAMETERS = ['key', 'key64', ...RANGE_PARAMETERS]
const PARAMETERS = [
  ...PAST_RANGE_PARAMETERS,
  ...READ_PARAMETERS,
  'since',
  'until',
  'limit',
  'cursor',
  'values',
  'valueBytes',
]
const CURSOR = /^(\d{1,15})\.(\d{1,9})$/

export function changesRoute({ edge, wallMs }: HttpContext): Handler {
  return (request, reply) => {
    const parameters = parseQuery(queryOf(request.originalUrl), PARAMETERS)
    const options = readOptions(parameters)
    const range = pastRange(parameters) ?? EVERYTHING.range
    const limit = limitOf(parameters, WIRE_LIMITS.pageEntriesDefault)
    const valueBytes = integer(parameters, 'valueBytes')
    const wantsValues = flag(parameters, 'values') || valueBytes !== undefined
    const cursor = cursorOf(parameters)
    const node = new AskedNode(edge.nodeFor(request), options, edge.memory.of(reply))
    const answer = async (): Promise<void> => {
      const since = await sinceOf(node, parameters, wallMs())
      const end = await momentParameter(node, parameters, 'until', wallMs())
      const below = cursor ?? (end && { revision: end.revision + 1, sub: 0 })
      const found = await node.history({ range, below, since, limit, wantsValues })
      const { changes, rest, revision, compactRevision } = found
      const document = {
        revision,
        historyFrom: compactRevision,
        changes: changes.map((change) => changeDocument(change, valueBytes)),
        more: rest !== undefined,
        ...(rest === undefined ? {} : { cursor: `${rest.revision}.${rest.sub}` }),
      }
      edge.json(reply, 200, document, revision, stalenessHeaders(found.stalenessMs))
    }
    answer().catch((error: unknown) => edge.fail(request, reply, error))
  }
}

/** Parses the range of a history or diff request, which may be a single key. */
export function pastRange(parameters: QueryParameters): KeyRange | undefined {
  const key = bytesParameter(parameters, 'key', WIRE_LIMITS.keyBytesMax)
  const named = rangeParameters(parameters)
  if (key === undefined) return named?.range
  if (named !== undefined) throw new QuorateError('BAD_PARAMETER', 'Specify either key or a range, not both.')
  if (key === '') throw new QuorateError('KEY_REQUIRED', 'The parameter key must not be empty.')
  return rangeOfKey(key)
}

/** Returns the first revision after `since`, or 0 if `since` predates the retained history. */
async function sinceOf(node: AskedNode, parameters: QueryParameters, nowMs: number): Promise<number> {
  try {
    const since = await momentParameter(node, parameters, 'since', nowMs)
    return since === undefined ? 0 : since.revision + 1
  } catch (error) {
    if (error instanceof QuorateError && error.code === 'COMPACTED') return 0
    throw error
  }
}

function cursorOf(parameters: QueryParameters): { revision: number; sub: number } | undefined {
  const text = parameters.get('cursor')
  if (text === undefined) return undefined
  const match = CURSOR.exec(text ?? '')
  if (match === null) throw new QuorateError('BAD_PARAMETER', 'Invalid cursor: use the cursor of the previous page.')
  return { revision: Number(match[1]), sub: Number(match[2]) }
}

function changeDocument(
  { at, key, isDeletion, isErased, bytes, value, version, contentType, lease, origin }: PastChange,
  valueBytes = Infinity,
): object {
  return {
    ...namedBytes('key', keyToBytes(key)),
    type: isDeletion ? 'delete' : 'put',
    revision: at.revision,
    ...(isDeletion ? {} : { version, bytes }),
    ...(isErased === true ? { erased: true } : {}),
    ...(value === undefined ? {} : namedBytes('value', beginningOf(value, valueBytes))),
    ...(contentType === '' ? {} : { contentType }),
    ...(lease === '' ? {} : { lease }),
    ...(origin === undefined ? {} : originDocument(origin)),
  }
}
