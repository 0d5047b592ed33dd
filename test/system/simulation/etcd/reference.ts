// What etcd returns for a request on a given state: a second, simple implementation that shares no logic with
// src/server/etcd. Results are strings, so that they are easy to compare and to print.
import type { KeyEntry } from '../../../../src/api/command-results.ts'
import type {
  EtcdCompare,
  KeyValue,
  RangeRequest,
  RequestOp,
  ResponseOp,
  TxnRequest,
} from '../../../../src/server/etcd/messages.ts'
import { ZERO_ID } from '../../../../src/server/etcd/schema.ts'

export type State = ReadonlyMap<string, KeyEntry>

export const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')

export const showKv = (kv: KeyValue | undefined): string =>
  kv === undefined
    ? '-'
    : `${text(kv.key)}=${text(kv.value)}@${kv.create_revision}/${kv.mod_revision}/${kv.version}/${kv.lease}`

export const showEntry = (entry: KeyEntry | undefined, keysOnly = false): string =>
  entry === undefined
    ? '-'
    : `${entry.key}=${keysOnly ? '' : text(entry.value)}@${entry.createRevision}/${entry.modRevision}/${entry.version}/${entry.lease || ZERO_ID}`

export interface Keys {
  readonly key: Uint8Array
  readonly range_end: Uint8Array
}

export function covers({ key, range_end }: Keys, candidate: string): boolean {
  const [from, to] = [text(key), text(range_end)]
  return to === '' ? candidate === from : candidate >= from && (to === '\0' || candidate < to)
}

export const entriesIn = (state: State, keys: Keys): KeyEntry[] =>
  [...state.values()].filter(({ key }) => covers(keys, key)).sort((a, b) => (a.key < b.key ? -1 : 1))

/** One line for each operation, in the format of `Execution`. */
export function showResponse(response: Partial<ResponseOp>): string[] {
  const { response_range: range, response_put: put, response_delete_range: deletion, response_txn: txn } = response
  if (range !== undefined)
    return [`range ${range.header?.revision} ${range.count} ${range.more} ${range.kvs.map(showKv).join(' ')}`]
  if (put !== undefined) return [`put ${put.header?.revision} ${showKv(put.prev_kv)}`]
  if (deletion !== undefined)
    return [`delete ${deletion.header?.revision} ${deletion.deleted} ${deletion.prev_kvs.map(showKv).join(' ')}`]
  return [`txn ${txn?.succeeded}`, ...(txn?.responses.flatMap(showResponse) ?? [])]
}

/** Executes one request on the state at a revision. */
export class Execution {
  readonly lines: string[] = []
  /** Key and new entry of each change, in order. */
  readonly changes: string[] = []
  readonly #base: number
  readonly #stateAt: (revision: number) => State
  readonly #state: Map<string, KeyEntry>

  constructor(base: number, stateAt: (revision: number) => State, request: RequestOp) {
    this.#base = base
    this.#stateAt = stateAt
    this.#state = new Map(stateAt(base))
    this.#run(request)
  }

  get revision(): number {
    return this.#base + (this.changes.length > 0 ? 1 : 0)
  }

  #run({ request_range: range, request_put: put, request_delete_range: deletion, request_txn: txn }: RequestOp): void {
    if (range !== undefined) this.#range(range)
    if (txn !== undefined) this.#txn(txn)
    if (put !== undefined) {
      const [key, modRevision] = [text(put.key), this.#base + 1]
      const old = this.#state.get(key)
      const counters = {
        modRevision,
        createRevision: old?.createRevision ?? modRevision,
        version: (old?.version ?? 0) + 1,
      }
      const entry = {
        key,
        value: put.value,
        contentType: '',
        lease: put.lease === ZERO_ID ? '' : put.lease,
        ...counters,
      }
      this.#state.set(key, entry)
      this.changes.push(`${key} ${showEntry(entry)}`)
      this.lines.push(`put ${this.revision} ${showEntry(put.prev_kv ? old : undefined)}`)
    }
    if (deletion !== undefined) {
      const old = entriesIn(this.#state, deletion)
      for (const { key } of old) {
        this.#state.delete(key)
        this.changes.push(`${key} -`)
      }
      const previous = deletion.prev_kv ? old.map((entry) => showEntry(entry)).join(' ') : ''
      this.lines.push(`delete ${this.revision} ${old.length} ${previous}`)
    }
  }

  #txn({ compare, success, failure }: TxnRequest): void {
    // etcd evaluates all comparisons before any operation, also those of nested transactions.
    const succeeded = compare.every((one) => holds(this.#stateAt(this.#base), one))
    this.lines.push(`txn ${succeeded}`)
    for (const operation of succeeded ? success : failure) this.#run(operation)
  }

  #range(request: RangeRequest): void {
    const all = entriesIn(request.revision > 0 ? this.#stateAt(request.revision) : this.#state, request)
    const found = request.count_only ? [] : all.filter(({ modRevision }) => modRevision >= request.min_mod_revision)
    const isDescending = request.sort_order === 2
    if (request.sort_target === 3) found.sort((a, b) => (a.modRevision - b.modRevision) * (isDescending ? -1 : 1))
    else if (isDescending) found.reverse()
    const more = request.limit > 0 && found.length > request.limit
    const kvs = (more ? found.slice(0, request.limit) : found).map((entry) => showEntry(entry, request.keys_only))
    this.lines.push(`range ${this.revision} ${all.length} ${more} ${kvs.join(' ')}`)
  }
}

function holds(state: State, compare: EtcdCompare): boolean {
  const entries = entriesIn(state, compare)
  const isTrue = (order: number): boolean => [order === 0, order > 0, order < 0, order !== 0][compare.result]!
  if (compare.target === 3)
    return entries.length > 0 && entries.every(({ value }) => isTrue(Buffer.compare(value, compare.value!)))
  const field = (['version', 'createRevision', 'modRevision'] as const)[compare.target]!
  const operand = compare.version ?? compare.create_revision ?? compare.mod_revision ?? 0
  return entries.length === 0 ? isTrue(0 - operand) : entries.every((entry) => isTrue(entry[field] - operand))
}
