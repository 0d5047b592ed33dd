// POST /v1/revert: reverts the keys of a range to a point in time.
import type { KeyRange } from '../../../api/commands.ts'
import type { ChangeAnnotation } from '../../../api/change-metadata.ts'
import { rangeOfKey, rangeOfPrefix } from '../../../api/ranges.ts'
import { keyFromBytes } from '../../../lib/bytes.ts'
import { checkNames } from '../../../revert/mistaken-names.ts'
import type { PlannedWrite } from '../../../revert/revert-plan.ts'
import { batchesOf, writeBatches } from '../../../revert/revert-writes.ts'
import { nextStep, type RevertStep } from '../../../revert/revert.ts'
import { documentBytes } from '../../budget/sizes.ts'
import { endpoint } from '../endpoint.ts'
import { invalidCursor } from '../parsing/cursor.ts'
import type { JsonObjectReader } from '../parsing/json-object.ts'
import * as param from '../parsing/parameters.ts'
import { checkChangedRange } from '../parsing/range-parameters.ts'
import { readOptions } from '../parsing/read-options.ts'
import { changeMetadataIn } from '../parsing/change-metadata.ts'
import { keyField } from '../responses/entry-json.ts'
import { HistoryReader } from './history-reader.ts'
import { checkNotFuture, pointInTimeDocument, resolvePointInTime } from './point-in-time.ts'
import { decodeCursor, encodeCursor, type DiffCursor } from './page-cursor.ts'
import { RequestPace } from './request-pace.ts'

interface RevertRequest extends RevertStep {
  readonly range: KeyRange
  readonly to: string
  readonly cursor: DiffCursor | undefined
  /** Keys and prefixes to leave unchanged. */
  readonly except: readonly KeyRange[]
  readonly annotation: ChangeAnnotation | undefined
}

export const revertEndpoint = endpoint({
  method: 'POST',
  path: '/v1/revert',
  operationId: 'revert',
  summary: 'Revert the keys of a range to a point in time, atomically or in batches',
  description:
    'With batches, a page can be short or empty, and a dry run can report more transactions than are needed. A revert that fits in one transaction takes one request; raise timeout if it times out.',
  permission: { byNode: 'read and write' },
  changes: 'keys',
  parameters: param.TIMEOUT,
  body: { kind: 'json', name: 'RevertRequest', isRequired: true, read: requestOf },
  responses: { 200: 'RevertAnswer' },
  errors: [410],
  handle({ context: { wallMs }, responder, request, reply, query }, body) {
    const options = readOptions(query)
    const pace = new RequestPace(request, options.timeoutMs, wallMs)
    // A parsed list takes many times the size of its text. It cannot wait for memory, because it is already allocated.
    responder.memory.of(reply).reserve(documentBytes(body.except), 0, (rejection) => {
      if (rejection !== undefined) return responder.fail(request, reply, rejection)
      revert(new HistoryReader(responder, reply, options, pace), body, pace, wallMs())
        .then((result) => responder.json(reply, 200, result, result.revision))
        .catch((error: unknown) => responder.fail(request, reply, error))
    })
  },
})

async function revert(
  node: HistoryReader,
  request: RevertRequest,
  pace: RequestPace,
  nowMs: number,
): Promise<{ revision: number }> {
  const { range, except, cursor, isDryRun, annotation } = request
  const target =
    cursor === undefined ? await resolvePointInTime(node, 'to', request.to, nowMs) : { revision: cursor.from }
  const now = await node.now()
  if (cursor !== undefined && cursor.to > now.revision) throw invalidCursor()
  checkNotFuture(target, now)
  const scope = { range, except, from: target.revision, to: cursor?.to ?? now.revision }
  if (cursor === undefined) await checkNames(node, scope)
  const { plan, ...progress } = await nextStep(node, scope, request, pace.isPageDue)
  const batches = batchesOf(plan.writes).flat()
  const written = isDryRun ? undefined : await writeBatches(node, batches, scope.from, annotation)
  const document = {
    revision: written ?? scope.to,
    to: pointInTimeDocument(target),
    keys: plan.writes.map(writeDocument),
    skipped: plan.leased.keys.map(keyField),
    skippedCount: plan.leased.count,
    excluded: plan.excluded.keys.map(keyField),
    excludedCount: plan.excluded.count,
    transactions: batches.length,
    ...(plan.next === undefined ? {} : { cursor: encodeCursor(scope.from, scope.to, plan.next, progress) }),
  }
  return document
}

const writeDocument = ({ key, type, isPrecedenceOnly }: PlannedWrite): object =>
  Object.assign(keyField(key), { type }, isPrecedenceOnly ? { precedenceOnly: true } : {})

function requestOf(document: JsonObjectReader): RevertRequest {
  const range = checkChangedRange({ range: rangeIn(document) }, document.flag('all'))
  const to = document.text('to', 64)
  if (to === undefined)
    throw document.error('is required: specify the time or revision to revert to, such as "2h" or "r812"', 'to')
  const cursor = document.value('cursor')
  if (cursor !== undefined && typeof cursor !== 'string') throw document.error('must be a string', 'cursor')
  const request = {
    range,
    to,
    ifRevision: document.integer('ifRevision', 0, Number.MAX_SAFE_INTEGER),
    isDryRun: document.flag('dryRun'),
    allowsBatches: document.flag('batches'),
    cursor: cursor === undefined ? undefined : decodeCursor(cursor, range),
    except: exceptions(document),
    annotation: changeMetadataIn(document),
  }
  if (cursor !== undefined && !request.allowsBatches) throw document.error('requires batches to be true', 'cursor')
  document.close()
  return request
}

function rangeIn(document: JsonObjectReader): KeyRange {
  const [key, prefix] = [document.keyBytes('key'), document.keyBytes('prefix')]
  if ((key === undefined) === (prefix === undefined)) throw document.error('must specify either a key or a prefix')
  if (key === '') throw document.error('must not be empty', 'key')
  return key === undefined ? rangeOfPrefix(prefix ?? '') : rangeOfKey(key)
}

function exceptions(document: JsonObjectReader): readonly KeyRange[] {
  const list = document.value('except') ?? []
  if (!Array.isArray(list) || !list.every((item): item is string => typeof item === 'string' && item !== ''))
    throw document.error('must be a list of keys or prefixes, where each prefix ends in a slash', 'except')
  return list.map((text) => {
    const key = keyFromBytes(Buffer.from(text))
    return text.endsWith('/') ? rangeOfPrefix(key) : rangeOfKey(key)
  })
}
