// POST /v1/revert: restores the keys of a range to a point in time. The values are written in one transaction if they
// fit. With `batches`, each request writes one page of keys and returns a cursor for the next.
import { QuorateError } from '../../../api/errors.ts'
import type { KeyRange } from '../../../api/commands.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import type { ChangeAnnotation } from '../../../api/change-metadata.ts'
import { rangeOfKey, rangeOfPrefix } from '../../../api/ranges.ts'
import { keyFromBytes } from '../../../lib/bytes.ts'
import { withJson } from '../commands.ts'
import type { RouteHandler, HttpContext } from '../context.ts'
import type { JsonObjectReader } from '../parsing/json-object.ts'
import { parseQuery } from '../parsing/query.ts'
import { readOptions } from '../parsing/read-options.ts'
import { changeMetadataIn } from '../parsing/change-metadata.ts'
import { queryOf } from '../parsing/target.ts'
import { HistoryReader } from './history-reader.ts'
import { keyField } from './compare.ts'
import { checkNotFuture, pointInTimeDocument, resolvePointInTime } from './point-in-time.ts'
import { decodeCursor, encodeCursor } from './page-cursor.ts'
import type { DiffCursor } from './page-cursor.ts'
import { RevertPlanner } from './revert-plan.ts'
import type { PlannedWrite, RevertPlan } from './revert-plan.ts'
import { batchesOf, writeBatches } from './revert-writes.ts'

interface RevertRequest {
  readonly range: KeyRange
  readonly to: string
  /** The revision at which the client reviewed the diff. */
  readonly ifRevision: number | undefined
  readonly isDryRun: boolean
  readonly allowsBatches: boolean
  readonly cursor: DiffCursor | undefined
  /** Keys and prefixes to leave unchanged. */
  readonly except: readonly KeyRange[]
  readonly annotation: ChangeAnnotation | undefined
}

/** Maximum number of keys that one request writes in batch mode. */
const PAGE_KEYS = 8 * WIRE_LIMITS.txnOperationsMax

export function revertRoute(context: HttpContext): RouteHandler {
  const { responder, wallMs } = context
  return (request, reply) => {
    const options = readOptions(parseQuery(queryOf(request.target), ['timeout']))
    const node = new HistoryReader(responder.nodeFor(request), options)
    withJson(context, request, reply, {}, (document) => {
      revert(node, requestOf(document), wallMs())
        .then((result) => responder.json(reply, 200, result, result.revision))
        .catch((error: unknown) => responder.fail(request, reply, error))
    })
  }
}

async function revert(node: HistoryReader, request: RevertRequest, nowMs: number): Promise<{ revision: number }> {
  const { range, except, cursor, ifRevision, isDryRun, allowsBatches, annotation } = request
  const target =
    cursor === undefined ? await resolvePointInTime(node, 'to', request.to, nowMs) : { revision: cursor.from }
  const now = await node.now()
  checkNotFuture(target, now)
  const scope = { range, except, from: target.revision, to: cursor?.to ?? now.revision }
  const planner = new RevertPlanner(node, scope)
  if (cursor === undefined && ifRevision !== undefined) await planner.checkUnchangedSince(ifRevision)
  const plan = await planner.page(cursor?.rest, PAGE_KEYS)
  const passes = batchesOf(plan.writes)
  if (!allowsBatches && (plan.next !== undefined || (passes[0]?.length ?? 0) > 1)) throw tooLarge()
  await admit(node, plan)
  // A dry run checks the later pages when it reaches them.
  if (cursor === undefined && !isDryRun) await checkLaterPages(node, planner, range, plan)
  const batches = passes.flat()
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
    ...(plan.next === undefined ? {} : { cursor: encodeCursor(scope.from, scope.to, plan.next) }),
  }
  return document
}

const admit = (node: HistoryReader, { writes }: RevertPlan): Promise<void> =>
  node.admitWrites(writes.map(({ key }) => rangeOfKey(key)))

/** Plans all later pages, so that a missing version or permission fails the revert before its first write. */
async function checkLaterPages(
  node: HistoryReader,
  planner: RevertPlanner,
  range: KeyRange,
  first: RevertPlan,
): Promise<void> {
  for (let plan = first; plan.next !== undefined;) {
    plan = await planner.page({ from: plan.next, to: range.to }, PAGE_KEYS)
    await admit(node, plan)
  }
}

const tooLarge = (): QuorateError =>
  new QuorateError(
    'RANGE_TOO_LARGE',
    `This revert does not fit into one transaction (${WIRE_LIMITS.txnOperationsMax} keys, 3 MiB). Nothing was written. Set the option batches to true to revert in several transactions, or use quorate revert.`,
  )

const writeDocument = ({ key, type, isPrecedenceOnly }: PlannedWrite): object =>
  Object.assign(keyField(key), { type }, isPrecedenceOnly ? { precedenceOnly: true } : {})

function requestOf(document: JsonObjectReader): RevertRequest {
  const range = rangeIn(document)
  const to = document.text('to', 64)
  if (to === undefined)
    throw document.error('is required: specify the time or revision to restore, such as "2h" or "r812"', 'to')
  const cursor = document.text('cursor', 2 * WIRE_LIMITS.keyBytesMax)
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
