// KV.Range: reads one key or a range, with etcd's filters and sort orders, at the latest or a past revision. A range
// that is too large to keep in memory is read twice at the same revision: once to compute the response length, which
// gRPC sends first, and again while it is sent.
import { callNode } from '../../api/call-node.ts'
import { QuorateError } from '../../api/errors.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { isEmptyRange } from '../../api/ranges.ts'
import { SMALL_BYTES } from '../budget/limits.ts'
import { pageBytes } from '../budget/sizes.ts'
import { keyFromBytes } from '../../lib/bytes.ts'
import type { NodeListResult, ListedItem, ListRequest, NodeReadResult, NodeReadOptions } from '../../node/facade.ts'
import { keyValue, MEMORY_WAIT_MS, timeLeft, type RpcContext } from './context.ts'
import { KEPT_BYTES_MAX, KeptPages, sizeOf, type KeyValues } from './kept-pages.ts'
import { SORT_TARGET, type KeyValue, type RangeRequest } from './messages.ts'
import { count, listingOf, optionsOf, RangeScanner, type RangeReply, type RangeScanRequest } from './range-scan.ts'
import { hasFilter, inOrder, select } from './range-selection.ts'
import { DeferredField, type Encodable } from './schema.ts'
import { CODE, ETCD, GrpcError } from './status.ts'

const MiB = 1_048_576
/** Limit on a result that is not sorted by key, because it must be held in memory to be sorted. */
export const SORTED_BYTES_MAX = 128 * MiB

/** The `kvs` of the result may be a `DeferredField`, unless the request sorts by something other than the key. */
export function range(context: RpcContext, request: RangeRequest): Promise<RangeReply> {
  // Most requests read the latest value of one key. That takes a single step, so it never needs a retry.
  const isLatestValue = request.key.length > 0 && request.range_end.length === 0 && request.revision <= 0
  if (isLatestValue && context.memory.bytes < KEPT_BYTES_MAX)
    return oneKey(context, request, optionsOf(context, request), undefined)
  return readWithRetries(context, request)
}

async function readWithRetries(context: RpcContext, request: RangeRequest): Promise<RangeReply> {
  const reservedBytes = context.memory.bytes
  do {
    try {
      return await withCatchUp(request, (current) => read(context, current))
    } catch (error) {
      context.memory.release(Math.max(0, context.memory.bytes - reservedBytes))
      // A read takes several steps at one revision. If that revision is compacted meanwhile and the caller did not
      // request it, retry.
      const isOvertaken = request.revision <= 0 && error instanceof QuorateError && error.code === 'COMPACTED'
      if (!isOvertaken) throw error
    }
  } while (timeLeft(context) > 1)
  throw ETCD.timedOut()
}

async function withCatchUp<T>(request: RangeRequest, attempt: (request: RangeRequest) => Promise<T>): Promise<T> {
  if (request.key.length === 0) throw ETCD.keyMissing()
  try {
    return await attempt(request)
  } catch (error) {
    // The caller may have seen this revision on another node. A linearizable read makes this node catch up first.
    const isBehind = request.serializable && error instanceof QuorateError && error.code === 'BAD_PARAMETER'
    if (!isBehind) throw error
    return attempt({ ...request, serializable: false })
  }
}

async function read(context: RpcContext, request: RangeRequest): Promise<RangeReply> {
  const options = optionsOf(context, request)
  const canKeep = context.memory.bytes < KEPT_BYTES_MAX
  if (request.range_end.length === 0 && canKeep)
    return oneKey(context, request, options, request.revision > 0 ? request.revision : undefined)
  const all = listingOf(request)
  const keys = all.range
  // An empty range is counted as well, so that its header has a confirmed revision.
  if (request.count_only || isEmptyRange(keys)) {
    const counted = await count(context, all, options)
    return { header: context.store.header(counted.revision), count: counted.count }
  }
  if (request.sort_target !== SORT_TARGET.key && request.range_end.length > 0) return sortedRange(context, request)
  const isOnePage = request.limit > 0 && request.limit <= WIRE_LIMITS.pageEntriesMax && !hasFilter(request)
  const page = isOnePage && canKeep ? await onePage(context, request, all, options) : undefined
  return page ?? scannedRange(context, request)
}

async function oneKey(
  context: RpcContext,
  request: RangeRequest,
  options: NodeReadOptions,
  revision: number | undefined,
): Promise<RangeReply> {
  const key = keyFromBytes(request.key)
  const { values } = context
  const found = await callNode<NodeReadResult>((done) =>
    revision === undefined ? values.read(key, options, done) : values.readAtRevision(key, revision, options, done),
  )
  const header = context.store.header(found.revision)
  if (found.entry === undefined) return { header }
  const { kvs } = select(request, [keyValue(found.entry, request.keys_only)])
  return request.count_only ? { header, count: 1 } : { header, count: 1, kvs }
}

/** Reads at most `limit` entries. Returns undefined if they do not fit into one page. */
async function onePage(
  context: RpcContext,
  request: RangeRequest,
  all: ListRequest,
  options: NodeReadOptions,
): Promise<RangeReply | undefined> {
  const page = await callNode<NodeListResult>((done) =>
    context.values.list({ ...all, limit: request.limit }, options, done),
  )
  const more = page.rest !== undefined
  if (more && page.items.length < request.limit) {
    context.memory.release(pageBytes(page))
    return undefined
  }
  const kvs = keyValues(page.items, request.keys_only)
  const total = more ? (await count(context, { ...all, revision: page.listedRevision }, options)).count : kvs.length
  return { header: context.store.header(page.revision), kvs, more, count: total }
}

function keyValues(items: readonly ListedItem[], isKeyOnly: boolean): Encodable<KeyValue>[] {
  const kvs: Encodable<KeyValue>[] = []
  for (const item of items) if (item.kind === 'entry') kvs.push(keyValue(item.entry, isKeyOnly))
  return kvs
}

/**
 * Scans a range. The entries are kept in memory if the budget has room. Otherwise only their encoded length is
 * computed, and they are read again while the response is sent.
 */
async function scannedRange(context: RpcContext, request: RangeRequest): Promise<RangeReply> {
  const mayEncode = context.hasSeveralRanges !== true
  const scan = await RangeScanner.open(context, request, { mayEncode })
  const kept = new KeptPages(context.memory, { mayEncode })
  let isDeferred = false
  try {
    await scan.addTo(kept)
    const summary = await scan.summary()
    let kvs = kept.take()
    if (kvs === undefined) {
      isDeferred = true
      scan.rewind()
      kvs = new DeferredField(kept.encodedLength, () => scan.reservedPages())
    }
    return { ...summary, kvs: kvs as KeyValues }
  } finally {
    if (!isDeferred) scan.close()
  }
}

/** Reads entries for another message than a `RangeResponse`, so they must not be encoded in advance. */
export const scannedEntries = async (context: RpcContext, request: RangeScanRequest): Promise<RangeReply['kvs']> =>
  (await withCatchUp(request, (current) => scannedRange({ ...context, hasSeveralRanges: true }, current))).kvs

/** Reads and sorts a range. With a limit, entries that can no longer be part of the result are dropped on the way. */
async function sortedRange(context: RpcContext, request: RangeRequest): Promise<RangeReply> {
  const { memory } = context
  const keys_only = request.keys_only && request.sort_target !== SORT_TARGET.value
  const scan = await RangeScanner.open(context, { ...request, limit: 0, keys_only })
  let kept: Encodable<KeyValue>[] = []
  let keptBytes = 0
  let hasDropped = false
  try {
    for await (const page of scan.reservedEntries(MEMORY_WAIT_MS)) {
      for (const entry of page) kept.push(entry)
      let bytes = keptBytes + sizeOf(page)
      if (request.limit > 0 && kept.length >= 2 * request.limit) {
        kept = inOrder(request, kept).slice(0, request.limit)
        bytes = sizeOf(kept)
        hasDropped = true
      }
      if (bytes > SORTED_BYTES_MAX) throw tooLargeToSort()
      memory.charge(bytes - keptBytes)
      keptBytes = bytes
    }
    const { kvs, more } = select(request, kept)
    return { ...(await scan.summary()), kvs, more: more || hasDropped }
  } finally {
    scan.close()
    // The caller encodes a small result immediately, and a stream must not accumulate reservations.
    if (keptBytes <= SMALL_BYTES) memory.release(keptBytes)
  }
}

const tooLargeToSort = (): GrpcError =>
  new GrpcError(
    CODE.invalidArgument,
    `A range that is not sorted by key can return at most ${SORTED_BYTES_MAX / MiB} MiB; set a limit, or sort by key.`,
  )

/** Yields the response in parts, for a request in key order. The last part has all fields other than the entries. */
export async function* rangeInPages(context: RpcContext, request: RangeRequest): AsyncGenerator<RangeReply> {
  if (request.count_only) {
    yield await range(context, request)
    return
  }
  const scan = await withCatchUp(request, (current) => RangeScanner.open(context, current))
  try {
    for await (const kvs of scan.reservedEntries()) if (kvs.length > 0) yield { kvs }
    yield await scan.summary()
  } finally {
    scan.close()
  }
}
