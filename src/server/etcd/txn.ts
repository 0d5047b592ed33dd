// KV.Txn and KV.DeleteRange. Each etcd operation is translated into one or two operations of a native transaction, and
// their results are combined into its response.
import { callNode } from '../../api/call-node.ts'
import {
  NO_CONDITION,
  type Compare as Comparison,
  type DeleteCommand,
  type DeleteRangeCommand,
  type KeyRange,
  type TxnCommand,
  type TxnOperation,
} from '../../api/commands.ts'
import type { TxnOperationResult } from '../../api/command-results.ts'
import { QuorateError } from '../../api/errors.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { isReadOnlyTxn, OPERATIONS } from '../../api/operations/table.ts'
import { isEmptyRange } from '../../api/ranges.ts'
import { assert } from '../../lib/assert.ts'
import { EMPTY_BYTES } from '../../lib/bytes.ts'
import type { NodeListResult } from '../../node/facade.ts'
import { keyValue, rangeOf, linearizable, MEMORY_WAIT_MS, timeLeft, write, type RpcContext } from './context.ts'
import { KEPT_BYTES_MAX } from './kept-pages.ts'
import {
  RangeRequest,
  SORT_ORDER,
  type EtcdCompare,
  type DeleteRangeRequest,
  type DeleteRangeResponse,
  type KeyValue,
  type PutRequest,
  type RequestOp,
  type ResponseOp,
  type TxnRequest,
  type TxnResponse,
} from './messages.ts'
import { range, scannedEntries } from './range.ts'
import { isInOrderOfKeys, select } from './range-selection.ts'
import { DeferredField, ZERO_ID, type Encodable } from './schema.ts'
import { CODE, ETCD, GrpcError, knownStatus, unsupported } from './status.ts'
import { keepingPut, putCommand } from './writes.ts'

/** etcd's limit on the number of comparisons, and on the number of operations in each branch. */
export const BRANCH_MAX = 128
const KEYS_MAX = WIRE_LIMITS.pageEntriesMax
/** Keeps a response below gRPC's limit, whose error would not say that the deletion was applied. */
export const DELETED_BYTES_MAX = 2 ** 30

type OperationResponse = Encodable<ResponseOp>

/** The translation of one etcd operation. */
interface Step {
  readonly operations: readonly TxnOperation[]
  /** Builds the response from the results of `operations` and the store's revisions after and before this step. */
  readonly toResponse: (results: readonly TxnOperationResult[], revision: number, before: number) => OperationResponse
}

/** Information collected while a request and its results are translated. */
interface Plan {
  /** Ranges whose entries must all fit into the response. */
  readonly fullRanges: { readonly range: KeyRange; readonly deletion?: DeleteRangeRequest }[]
  /** Deletions with more previous values than a native transaction can return. They are read from the history. */
  readonly largeDeletions: Set<DeleteRangeRequest>
  /** The memory that was reserved for them before the write. */
  reservedBytes: number
  /** The deletions that have removed keys, in order. */
  readonly deleted: { readonly request: DeleteRangeRequest; readonly response: Encodable<DeleteRangeResponse> }[]
  /** Whether the cluster version supports the `find` and `revise` operations. */
  readonly isUpgraded: boolean
}

const planFor = ({ store }: RpcContext): Plan => ({
  fullRanges: [],
  largeDeletions: new Set(),
  reservedBytes: 0,
  deleted: [],
  isUpgraded: store.node.nodeInfo().clusterVersion >= OPERATIONS.find.since,
})

export async function txn(context: RpcContext, request: TxnRequest): Promise<Encodable<TxnResponse>> {
  checkSize(request)
  const { compare, success, failure } = request
  const isPlain = compare.length === 0 && failure.length === 0 && success.length > 0
  const reads = isPlain ? success.flatMap((one) => one.request_range ?? []) : []
  if (isPlain && reads.length === success.length) return readOnly(context, reads)
  const plan = planFor(context)
  const compiled = compile(request, plan)
  if (isReadOnlyTxn(compiled.command)) context.measured.markAsRead()
  await checkRangeSizes(context, plan)
  const { command, toResponse } = plan.largeDeletions.size > 0 ? compile(request, plan) : compiled
  const result = await write(context, command, 'txn')
  const { revision } = result
  const before = hasChanges(result) ? revision - 1 : revision
  const response = toResponse(result, revision, before)
  if (plan.largeDeletions.size > 0) await addPreviousValues(context, plan, before)
  return { ...response, header: context.store.header(revision) }
}

export async function deleteRange(
  context: RpcContext,
  request: DeleteRangeRequest,
): Promise<Encodable<DeleteRangeResponse>> {
  const plan = planFor(context)
  const step = deleteStep(request, plan)
  await checkRangeSizes(context, plan)
  const { operations, toResponse } = plan.largeDeletions.size > 0 ? deleteStep(request, plan) : step
  const alone = operations.length === 1 ? (operations[0] as DeleteCommand | DeleteRangeCommand) : undefined
  const command: TxnCommand = { op: 'txn', compares: [], success: operations, failure: [] }
  const result = await write(context, alone ?? command, 'txn', 'deleted')
  const response = toResponse(result.kind === 'txn' ? result.results : [result], result.revision, result.revision)
  if (plan.largeDeletions.size > 0) await addPreviousValues(context, plan, result.revision - 1)
  return { ...response.response_delete_range, header: context.store.header(result.revision) }
}

function checkSize({ compare, success, failure }: TxnRequest): void {
  if (Math.max(compare.length, success.length, failure.length) > BRANCH_MAX) throw ETCD.tooManyOperations()
}

/**
 * Executes a transaction that consists only of ranges. Unlike a native one, it can read past revisions and any number
 * of keys. As in etcd, it is served locally (`serializable`) only if all of its reads allow that.
 *
 * It is retried if the revision of the first read cannot serve the other reads.
 */
async function readOnly(context: RpcContext, reads: readonly RangeRequest[]): Promise<Encodable<TxnResponse>> {
  context.measured.markAsRead()
  const serializable = reads.every((read) => read.serializable)
  const { memory } = context
  const reservedBytes = memory.bytes
  const shared = { ...context, hasSeveralRanges: reads.length > 1 }
  do {
    const response = await readSnapshot(shared, reads, serializable)
    if (response !== undefined) return response
    memory.release(Math.max(0, memory.bytes - reservedBytes))
  } while (timeLeft(context) > 1)
  throw ETCD.timedOut()
}

/** The first read determines the revision, and the others read at that revision. Returns undefined if they cannot. */
async function readSnapshot(
  context: RpcContext,
  [first, ...others]: readonly RangeRequest[],
  serializable: boolean,
): Promise<Encodable<TxnResponse> | undefined> {
  const head = await range(context, { ...first!, serializable })
  const revision = head.header!.revision!
  const responses: OperationResponse[] = [{ response_range: { ...head, header: { revision } } }]
  for (const read of others) {
    const isPinned = read.revision <= 0
    try {
      // This node has applied the revision, so no further read index is needed.
      const found = await range(context, { ...read, serializable: true, revision: isPinned ? revision : read.revision })
      if (read.revision > revision) return undefined
      responses.push({ response_range: { ...found, header: { revision } } })
    } catch (error) {
      if (isPinned && error instanceof QuorateError && error.code === 'COMPACTED') return undefined
      throw error
    }
  }
  return { header: context.store.header(revision), succeeded: true, responses }
}

/**
 * A native transaction returns at most 1,000 keys of a range. Before anything is written, this rejects larger reads,
 * and finds the large deletions and reserves their memory. Counting a range also checks the permission to read it.
 */
async function checkRangeSizes(context: RpcContext, plan: Plan): Promise<void> {
  const { fullRanges, largeDeletions } = plan
  for (const { range, deletion } of fullRanges) {
    const all = { range, limit: 0, reverse: false, countOnly: true, separator: undefined, revision: undefined }
    const { count } = await callNode<NodeListResult>((done) => context.values.list(all, linearizable(context), done))
    if (count <= KEYS_MAX) continue
    if (deletion === undefined)
      throw new GrpcError(
        CODE.invalidArgument,
        `A transaction can return at most ${KEYS_MAX} keys of a range. Set a limit, or read the range in a separate request.`,
      )
    largeDeletions.add(deletion)
  }
  if (largeDeletions.size === 0) return
  plan.reservedBytes = KEPT_BYTES_MAX
  await callNode<undefined>((done) => context.memory.reserve(KEPT_BYTES_MAX, MEMORY_WAIT_MS, done))
}

/**
 * Completes the responses of large deletions from the revision before the write. A transaction cannot put a key that it
 * deletes, so only its earlier deletions can have changed such a range.
 */
async function addPreviousValues(context: RpcContext, plan: Plan, revision: number): Promise<void> {
  // The scans keep at most this much, and reserve it page by page.
  context.memory.release(plan.reservedBytes)
  const ranges = plan.deleted.map(({ request }) => rangeOf(request.key, request.range_end))
  const advice = ` Its previous values are at revision ${revision}, unless that has been compacted.`
  const fail = (error: unknown): never => {
    if (knownStatus(error) === undefined) context.store.report(error)
    throw appliedButIncomplete(advice)
  }
  let bytes = 0
  for (const [at, { request, response }] of plan.deleted.entries()) {
    if (!plan.largeDeletions.has(request)) continue
    const read = { ...RangeRequest.empty, ...request, revision, serializable: true, skipped: ranges.slice(0, at) }
    const entries = await scannedEntries(context, read).catch(fail)
    if (entries instanceof DeferredField) bytes += entries.encodedLength
    if (bytes > DELETED_BYTES_MAX) throw appliedButIncomplete(advice)
    Object.assign(response, { prev_kvs: entries instanceof DeferredField ? entries.failingWith(fail) : entries })
  }
}

const appliedButIncomplete = (advice = ''): GrpcError =>
  new GrpcError(
    // Some clients retry on UNKNOWN, but none retries on this code.
    CODE.failedPrecondition,
    `The transaction was applied, but a range in its response exceeds ${KEYS_MAX} keys. Read the range in a separate request.${advice}`,
  )

// ---------------------------------------------------------------------------------------------------------- operations

interface Compiled {
  readonly command: TxnCommand
  readonly toResponse: (result: TxnOperationResult, revision: number, before: number) => Encodable<TxnResponse>
}

function hasChanges(result: TxnOperationResult): boolean {
  if (result.kind === 'txn') return result.results.some(hasChanges)
  return result.kind === 'put' || (result.kind === 'deleted' && result.count > 0)
}

const operationsOf = (steps: readonly Step[]): TxnOperation[] => steps.flatMap(({ operations }) => operations)

function compile(request: TxnRequest, plan: Plan): Compiled {
  checkSize(request)
  const success = request.success.map((operation) => stepOf(operation, plan))
  const failure = request.failure.map((operation) => stepOf(operation, plan))
  return {
    command: {
      op: 'txn',
      compares: request.compare.map(comparison),
      success: operationsOf(success),
      failure: operationsOf(failure),
    },
    toResponse: (result, revision, before) => {
      assert(result.kind === 'txn', 'expected a txn result')
      let at = 0
      // As in etcd, operations before the first change report the previous revision, which is the one that they saw.
      let current = before
      const responses = (result.succeeded ? success : failure).map(({ operations, toResponse }) => {
        const results = result.results.slice(at, (at += operations.length))
        const previous = current
        if (results.some(hasChanges)) current = revision
        return toResponse(results, current, previous)
      })
      return { header: { revision }, succeeded: result.succeeded, responses }
    },
  }
}

function stepOf(operation: RequestOp, plan: Plan): Step {
  if (operation.request_put !== undefined) return putStep(operation.request_put, plan)
  if (operation.request_range !== undefined) return rangeStep(operation.request_range, plan)
  if (operation.request_delete_range !== undefined) return deleteStep(operation.request_delete_range, plan)
  if (operation.request_txn === undefined) throw ETCD.keyMissing()
  const { command, toResponse } = compile(operation.request_txn, plan)
  return {
    operations: [command],
    toResponse: ([result], ...revisions) => ({ response_txn: toResponse(result!, ...revisions) }),
  }
}

function putStep(request: PutRequest, { isUpgraded }: Plan): Step {
  const isKeeping = request.ignore_value || request.ignore_lease
  if (isKeeping && !isUpgraded)
    throw unsupported(
      'ignore_value and ignore_lease in a transaction need a finished cluster upgrade. Run quorate upgrade finish.',
    )
  return {
    operations: [isKeeping ? keepingPut(request) : putCommand(request)],
    toResponse: ([result], revision) => {
      assert(result?.kind === 'put', 'expected a put result')
      return { response_put: { header: { revision }, prev_kv: result.previous && keyValue(result.previous) } }
    },
  }
}

/** Translates a range into a `find`, which sorts and filters during apply and returns only the requested entries. */
function findStep(request: RangeRequest, { fullRanges }: Plan): Step {
  const { limit } = request
  const range = rangeOf(request.key, request.range_end)
  const order = ORDERS[request.sort_target]
  if (order === undefined) throw ETCD.badSort()
  const isCut = limit > 0 && limit <= KEYS_MAX
  if (!isCut) fullRanges.push({ range })
  const finding: TxnOperation = {
    op: 'find',
    range,
    order,
    descending: request.sort_order === SORT_ORDER.descend,
    createdFrom: clamped(request.min_create_revision),
    createdTo: clamped(request.max_create_revision),
    modifiedFrom: clamped(request.min_mod_revision),
    modifiedTo: clamped(request.max_mod_revision),
    limit: isCut ? limit : KEYS_MAX,
    keysOnly: request.keys_only,
  }
  return {
    operations: [finding],
    toResponse: ([result], revision) => {
      assert(result?.kind === 'range', 'expected a range result')
      const entries = isCut ? result.entries.map((entry) => keyValue(entry)) : allEntriesOf(result)
      return found(revision, entries, isCut && result.isMore, result)
    },
  }
}

const ORDERS = ['key', 'version', 'createRevision', 'modRevision', 'value'] as const

function rangeStep(request: RangeRequest, plan: Plan): Step {
  const { key, range_end: end, limit, keys_only: keysOnly, count_only: countOnly } = request
  if (key.length === 0) throw ETCD.keyMissing()
  if (request.revision > 0)
    throw unsupported(
      'A transaction that writes or compares cannot read a past revision. Read it in a separate request.',
    )
  const keys = rangeOf(key, end)
  const isRange = end.length > 0 && !isEmptyRange(keys)
  if (plan.isUpgraded && isRange && !countOnly && (limit > 0 || !isInOrderOfKeys(request)))
    return findStep(request, plan)
  const isCut = limit > 0 && limit <= KEYS_MAX && isInOrderOfKeys(request)
  const counting: TxnOperation = { op: 'get', range: keys, limit: 0, reverse: false, keysOnly: false, countOnly: true }
  const reading: TxnOperation = {
    op: 'get',
    range: keys,
    limit: isCut ? limit : KEYS_MAX,
    reverse: isCut && request.sort_order === SORT_ORDER.descend,
    keysOnly: keysOnly && isInOrderOfKeys(request),
    countOnly: false,
  }
  if (countOnly)
    return { operations: [counting], toResponse: ([result], revision) => found(revision, [], false, result) }
  if (isCut) {
    return {
      operations: [reading, counting],
      toResponse: ([result, counted], revision) => {
        assert(result?.kind === 'range', 'expected a range result')
        return found(
          revision,
          result.entries.map((entry) => keyValue(entry)),
          result.isMore,
          counted,
        )
      },
    }
  }
  if (isRange) plan.fullRanges.push({ range: keys })
  return {
    operations: [reading],
    toResponse: ([result], revision) => {
      const { kvs, more } = select(request, allEntriesOf(result))
      return found(revision, kvs, more, result)
    },
  }
}

const found = (
  revision: number,
  kvs: readonly Encodable<KeyValue>[],
  more: boolean,
  counted: TxnOperationResult | undefined,
): OperationResponse => {
  assert(counted?.kind === 'range', 'expected a range result')
  return { response_range: { header: { revision }, kvs, more, count: counted.count } }
}

/** Returns the entries of a range that `checkRangeSizes` accepted. Throws if it has grown beyond the limit since. */
function allEntriesOf(result: TxnOperationResult | undefined) {
  assert(result?.kind === 'range', 'expected a range result')
  if (result.isMore) throw appliedButIncomplete()
  return result.entries.map((entry) => keyValue(entry))
}

function deleteStep(request: DeleteRangeRequest, plan: Plan): Step {
  const { key, range_end: end, prev_kv: wantsPrevious } = request
  if (key.length === 0) throw ETCD.keyMissing()
  const range = rangeOf(key, end)
  const deleting: TxnOperation =
    end.length === 0
      ? { op: 'delete', key: range.from, condition: NO_CONDITION, wantsPrevious }
      : { op: 'delete-range', range }
  const toResponse = (
    result: TxnOperationResult | undefined,
    revision: number,
    previous: readonly Encodable<KeyValue>[],
  ): OperationResponse => {
    assert(result?.kind === 'deleted', 'expected a delete result')
    const single = wantsPrevious && result.previous !== undefined ? [keyValue(result.previous)] : previous
    const response = { header: { revision }, deleted: result.count, prev_kvs: single }
    if (result.count > 0) plan.deleted.push({ request, response })
    return { response_delete_range: response }
  }
  if (end.length === 0 || !wantsPrevious || isEmptyRange(range))
    return { operations: [deleting], toResponse: ([result], revision) => toResponse(result, revision, []) }
  plan.fullRanges.push({ range, deletion: request })
  // A large deletion reads only one key, which is enough to authorize and audit the read of its range.
  const keysOnly = plan.largeDeletions.has(request)
  const limit = keysOnly ? 1 : KEYS_MAX
  return {
    operations: [{ op: 'get', range, limit, reverse: false, keysOnly, countOnly: false }, deleting],
    toResponse([read, result], revision) {
      // The range may have grown since it was counted.
      if (read?.kind === 'range' && read.isMore) plan.largeDeletions.add(request)
      return toResponse(result, revision, plan.largeDeletions.has(request) ? [] : allEntriesOf(read))
    },
  }
}

// --------------------------------------------------------------------------------------------------------- comparisons

const OPERATORS = ['=', '>', '<', '!='] as const
const TARGETS = ['version', 'createRevision', 'modRevision', 'value', 'lease'] as const

/** No revision or version reaches this number, so it compares like any larger int64. */
const NUMBER_MAX = Number.MAX_SAFE_INTEGER

const clamped = (value: number): number => Math.min(Math.max(0, value), NUMBER_MAX)

/** An absent operand is zero or empty. */
function comparison(compare: EtcdCompare): Comparison {
  if (compare.key.length === 0) throw ETCD.keyMissing()
  const operator = OPERATORS[compare.result]
  const target = TARGETS[compare.target]
  if (operator === undefined || target === undefined) throw unsupported('Unknown comparison operator or target.')
  const range = rangeOf(compare.key, compare.range_end)
  if (target === 'value') return { range, operator, target, operand: compare.value ?? EMPTY_BYTES }
  if (target === 'lease') {
    const lease = compare.lease ?? ZERO_ID
    if (lease >= '8') return withNegative(range, operator)
    return { range, operator, target, operand: lease === ZERO_ID ? '' : lease }
  }
  const operand = [compare.version, compare.create_revision, compare.mod_revision][compare.target] ?? 0
  return operand < 0 ? withNegative(range, operator) : { range, operator, target, operand: clamped(operand) }
}

/**
 * Native commands have no negative operands. Every revision, version and lease is greater than a negative number, so
 * the result depends only on the operator.
 */
function withNegative(range: KeyRange, operator: Comparison['operator']): Comparison {
  const holds = operator === '>' || operator === '!='
  return { range, operator: '<', target: 'version', operand: holds ? NUMBER_MAX : 0 }
}
