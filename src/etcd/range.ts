// KV.Range: one key, or a range with etcd's filters and orders, now or at a past revision.
import type { KeyRange } from '../api/commands.ts'
import { QuorateError } from '../api/errors.ts'
import { isEmptyRange } from '../api/ranges.ts'
import { keyFromBytes } from '../lib/bytes.ts'
import type { EntryStream, ListAnswer, ListRequest, ReadAnswer, ReadOptions } from '../node/facade.ts'
import { ask, keyValue, rangeOf, recent } from './context.ts'
import type { Context } from './context.ts'
import { SORT_ORDER, SORT_TARGET } from './messages.ts'
import type { KeyValue, RangeRequest, RangeResponse } from './messages.ts'
import type { Given } from './schema.ts'
import { ETCD } from './status.ts'

type Answer = Given<RangeResponse>
type Found = readonly Given<KeyValue>[]

/** What an entry costs besides its key and value. Bytes. */
const ENTRY_BYTES = 200

export async function range(context: Context, request: RangeRequest): Promise<Answer> {
  if (request.key.length === 0) throw ETCD.keyMissing()
  try {
    return await read(context, request)
  } catch (error) {
    // Another node has answered with a revision that this one has not reached: it catches up first.
    const isBehind = request.serializable && error instanceof QuorateError && error.code === 'BAD_PARAMETER'
    if (!isBehind) throw error
    return read(context, { ...request, serializable: false })
  }
}

async function read(context: Context, request: RangeRequest): Promise<Answer> {
  const options: ReadOptions = { ...recent(context), consistency: request.serializable ? 'stale' : 'linearizable' }
  const revision = request.revision > 0 ? request.revision : undefined
  if (request.range_end.length === 0) return oneKey(context, request, options, revision)
  const keys = rangeOf(request.key, request.range_end)
  const all: ListRequest = { range: keys, limit: 0, reverse: false, countOnly: false, separator: undefined, revision }
  // An empty range is counted as well, so that its header has a confirmed revision.
  if (request.count_only || isEmptyRange(keys)) {
    const counted = await count(context, all, options)
    return { header: context.store.header(counted.revision), count: counted.count }
  }
  if (request.limit > 0 && isInOrderOfKeys(request)) return firstKeys(context, request, all, options)
  return wholeRange(context, request, all, options)
}

async function oneKey(
  context: Context,
  request: RangeRequest,
  options: ReadOptions,
  revision: number | undefined,
): Promise<Answer> {
  const key = keyFromBytes(request.key)
  const { node } = context
  const found = await ask<ReadAnswer>((done) =>
    revision === undefined ? node.read(key, options, done) : node.readPast(key, revision, options, done),
  )
  const header = context.store.header(found.revision)
  if (found.entry === undefined) return { header }
  const kvs = select(request, [keyValue(found.entry, request.keys_only)]).kvs
  return { header, count: 1, ...(request.count_only ? {} : { kvs }) }
}

const count = ({ node }: Context, all: ListRequest, options: ReadOptions): Promise<ListAnswer> =>
  ask((done) => node.list({ ...all, countOnly: true }, options, done))

/** Reads no more than it answers. */
async function firstKeys(
  context: Context,
  request: RangeRequest,
  all: ListRequest,
  options: ReadOptions,
): Promise<Answer> {
  const reverse = request.sort_order === SORT_ORDER.descend
  const gathered = new Gathered(context)
  try {
    let revision = all.revision
    let rest: KeyRange | undefined = all.range
    let page: ListAnswer | undefined
    while (rest !== undefined && gathered.kvs.length < request.limit) {
      const next: ListRequest = {
        ...all,
        range: rest,
        reverse,
        revision,
        limit: Math.min(PAGE, request.limit - gathered.kvs.length),
      }
      const found: ListAnswer = await ask((done) => context.node.list(next, options, done))
      gathered.add(found.items, request.keys_only)
      revision = found.listedRevision
      rest = found.rest
      page ??= found
    }
    const isMore = rest !== undefined
    const total = isMore ? (await count(context, { ...all, revision }, options)).count : gathered.kvs.length
    return { header: context.store.header(page?.revision), kvs: gathered.kvs, more: isMore, count: total }
  } finally {
    gathered.end()
  }
}

const PAGE = 1_000

/** For requests without a limit, and for orders and filters that need all entries. */
async function wholeRange(
  context: Context,
  request: RangeRequest,
  all: ListRequest,
  options: ReadOptions,
): Promise<Answer> {
  const stream = await ask<EntryStream>((done) => context.node.stream(all, options, done))
  const gathered = new Gathered(context)
  try {
    for (let page = await stream.next(); page !== undefined; page = await stream.next())
      gathered.add(page, request.keys_only && request.sort_target !== SORT_TARGET.value)
    const { kvs, more } = select(request, gathered.kvs)
    return { header: context.store.header(stream.revision), kvs, more, count: gathered.kvs.length }
  } finally {
    gathered.end()
    await stream.close()
  }
}

/** Entries on their way into an answer, which count as held. */
class Gathered {
  readonly kvs: Given<KeyValue>[] = []
  readonly #memory: Context['memory']
  #bytes = 0

  constructor({ memory }: Context) {
    this.#memory = memory
  }

  add(items: ListAnswer['items'], isKeyOnly: boolean): void {
    let bytes = 0
    for (const item of items) {
      if (item.kind !== 'entry') continue
      this.kvs.push(keyValue(item.entry, isKeyOnly))
      bytes += ENTRY_BYTES + item.entry.key.length + (isKeyOnly ? 0 : item.entry.value.length)
    }
    this.#memory.hold(bytes)
    this.#bytes += bytes
  }

  end(): void {
    this.#memory.release(this.#bytes)
  }
}

// ------------------------------------------------------------------------------------------------- order, filters, limit

const hasFilter = (request: RangeRequest): boolean =>
  request.min_mod_revision > 0 ||
  request.max_mod_revision > 0 ||
  request.min_create_revision > 0 ||
  request.max_create_revision > 0

/** The store lists in this order, so that a limit needs no other entries. */
export const isInOrderOfKeys = (request: RangeRequest): boolean =>
  request.sort_target === SORT_TARGET.key && !hasFilter(request)

const isWithin = (revision = 0, min: number, max: number): boolean =>
  (min <= 0 || revision >= min) && (max <= 0 || revision <= max)

/** Filters, sorts and cuts the entries of a range, in this order. */
export function select(request: RangeRequest, all: Found): { readonly kvs: Found; readonly more: boolean } {
  const { min_mod_revision, max_mod_revision, min_create_revision, max_create_revision } = request
  const found = hasFilter(request)
    ? all.filter(
        ({ mod_revision, create_revision }) =>
          isWithin(mod_revision, min_mod_revision, max_mod_revision) &&
          isWithin(create_revision, min_create_revision, max_create_revision),
      )
    : all
  const sorted = inOrder(request, found)
  const more = request.limit > 0 && sorted.length > request.limit
  const cut = more ? sorted.slice(0, request.limit) : sorted
  const kvs = request.keys_only ? cut.map((entry) => ({ ...entry, value: undefined })) : cut
  return { kvs, more }
}

function inOrder({ sort_target: target, sort_order: order }: RangeRequest, found: Found): Found {
  if (target === SORT_TARGET.key) return order === SORT_ORDER.descend ? [...found].reverse() : found
  const compare = ORDERS[target]
  if (compare === undefined) throw ETCD.badSort()
  // Ties stay in the order of their keys.
  return [...found].sort(order === SORT_ORDER.descend ? (a, b) => compare(b, a) : compare)
}

type Order = (a: Given<KeyValue>, b: Given<KeyValue>) => number

const ORDERS: readonly (Order | undefined)[] = [
  undefined,
  (a, b) => a.version! - b.version!,
  (a, b) => a.create_revision! - b.create_revision!,
  (a, b) => a.mod_revision! - b.mod_revision!,
  (a, b) => Buffer.compare(a.value!, b.value!),
]
