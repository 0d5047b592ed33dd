// Runs operations through the etcd API, against either a fresh single-node etcd (Debian's etcd-server package) or
// Quorate.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { assert, present, unreachable } from '../../../src/lib/assert.ts'
import { WAIT_MS } from '../../../test/support/deadline.ts'
import {
  isRemainderPlausible,
  NO_LEASE,
  type OperationResult,
  type Comparison,
  type Entry,
  type Event,
  type Lease,
  type Operation,
  type Range,
  type Rejection,
  type Search,
  type Step,
  type Store,
  type TtlPut,
} from './operations.ts'
import { startQuorate } from './quorate.ts'
import { GrpcWire, JsonWire, type Wire } from './wires.ts'

const base64 = (text: string): string => Buffer.from(text).toString('base64')
const text = (encoded: string | undefined): string => Buffer.from(encoded ?? '', 'base64').toString()

/** Fields of etcd's JSON. Numbers are strings, and zero values are omitted. */
interface Kv {
  readonly key: string
  readonly value?: string
  readonly create_revision?: string
  readonly mod_revision?: string
  readonly version?: string
  readonly lease?: string
}
interface RangeResponse {
  readonly kvs?: readonly Kv[]
  readonly count?: string
  readonly more?: boolean
}
interface PutResponse {
  readonly prev_kv?: Kv
}
interface DeleteResponse {
  readonly deleted?: string
  readonly prev_kvs?: readonly Kv[]
}
interface TxnResponse {
  readonly succeeded?: boolean
  readonly responses?: readonly {
    readonly response_put?: PutResponse
    readonly response_range?: RangeResponse
    readonly response_delete_range?: DeleteResponse
    readonly response_txn?: TxnResponse
  }[]
}
type Response = RangeResponse &
  PutResponse &
  DeleteResponse &
  TxnResponse & {
    readonly header?: { readonly revision?: string }
    readonly keys?: readonly string[]
    readonly grantedTTL?: string
    readonly TTL?: string
  }
interface WatchResponse {
  readonly compact_revision?: string
  readonly events?: readonly EtcdEvent[]
}
type EtcdEvent = { readonly type?: 'DELETE'; readonly kv: Kv; readonly prev_kv?: Kv }

const ERRORS: readonly (readonly [RegExp, Rejection])[] = [
  [/has been compacted/, 'compacted'],
  [/future revision/, 'future'],
  [/lease not found/, 'lease-not-found'],
  [/lease already exists/, 'lease-exists'],
  [/duplicate key/, 'duplicate-key'],
  [/key not found/, 'key-not-found'],
]

export async function startEtcd(clientPort: number, peerPort: number, way: DriveMode): Promise<Store> {
  const directory = await mkdtemp(join(tmpdir(), 'compare-etcd-'))
  const url = `http://127.0.0.1:${clientPort}`
  const args = ['--data-dir', directory, '--listen-client-urls', url, '--advertise-client-urls', url]
  const peer = `http://127.0.0.1:${peerPort}`
  args.push('--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer, '--initial-cluster', `default=${peer}`)
  const child = spawn('etcd', args, { stdio: 'ignore' })
  const stop = async (): Promise<void> => {
    child.kill()
    await once(child, 'exit')
    await rm(directory, { recursive: true, force: true })
  }
  const store = new Etcd({ url, stop, way })
  for (let attempt = 0; ; attempt++) {
    try {
      await store.perform({
        op: 'get',
        range: { from: 'a', to: undefined },
        limit: 0,
        reverse: false,
        countOnly: true,
        revision: 0,
      })
      return store
    } catch (error) {
      if (attempt === 100) throw error
      await pause(100)
    }
  }
}

/** Starts a Quorate cluster that is accessed through the etcd API. Only the native API can put a key with a TTL. */
export async function startQuorateAsEtcd(way: DriveMode): Promise<Store> {
  const native = await startQuorate()
  return new Etcd({ url: native.urls[0]!, stop: () => native.close(), way, native })
}

/** The protocol to use. With `half`, etcd is accessed through its JSON gateway and Quorate through its native API. */
export type DriveMode = 'grpc' | 'json' | 'half'

interface Served {
  readonly url: string
  readonly way: DriveMode
  readonly stop: () => Promise<void>
  /** Set if the store is Quorate. */
  readonly native?: Store
}

class Etcd implements Store {
  readonly #wire: Wire
  readonly #served: Served
  /** The leases that etcd has granted for keys with a TTL. */
  readonly #privateLeases = new Set<Lease>()
  #revision = 1

  constructor(served: Served) {
    this.#wire = served.way === 'grpc' ? new GrpcWire(served.url) : new JsonWire(served.url)
    this.#served = served
  }

  async perform(operation: Operation): Promise<OperationResult> {
    const before = this.#revision
    const result = await this.#perform(operation)
    if (this.#revision > before) await this.#revokeUnused()
    return result
  }

  async #perform(operation: Operation): Promise<OperationResult> {
    switch (operation.op) {
      case 'put-ttl':
        return await this.#putWithTtl(operation)
      case 'put':
        return await this.#ask('kv/put', put(operation), replaced)
      case 'delete':
        return await this.#ask('kv/deleterange', deletion(operation), deleted)
      case 'get':
        return await this.#ask('kv/range', get(operation), range)
      case 'txn':
        return await this.#ask('kv/txn', txn(operation), (response) => txnResult(response, this.#served.way))
      case 'grant':
        return await this.#ask('lease/grant', { ID: operation.lease, TTL: String(operation.ttl) }, () => ({}))
      case 'revoke':
        return await this.#ask('lease/revoke', { ID: operation.lease }, () => ({}))
      case 'keep-alive':
        return await this.#keepAlive(operation.lease)
      case 'time-to-live':
        return await this.#timeToLive(operation.lease)
      case 'compact':
        return await this.#ask('kv/compaction', { revision: String(operation.revision) }, () => ({}))
      case 'watch':
        return await this.#watch(operation)
      default:
        return unreachable(operation)
    }
  }

  close(): Promise<void> {
    this.#wire.close()
    return this.#served.stop()
  }

  async #ask(path: string, body: object, read: (response: Response) => object): Promise<OperationResult> {
    const response: Response | string = await this.#wire.ask(path, body)
    if (typeof response === 'string') {
      const known = ERRORS.find(([pattern]) => pattern.test(response))
      if (known === undefined) throw new Error(`${path} ${JSON.stringify(body)}: ${response}`)
      return { error: known[1] }
    }
    this.#revision = Number(response.header?.revision ?? this.#revision)
    return { revision: this.#revision, ...read(response) }
  }

  async #putWithTtl(operation: TtlPut): Promise<OperationResult> {
    const { native } = this.#served
    if (native !== undefined) {
      const result = await native.perform(operation)
      if (!('error' in result)) this.#revision = result.revision
      return result
    }
    const { key, value, ttl } = operation
    const lease = present(operation.lease, 'the lease that Quorate has chosen')
    const granted = await this.#perform({ op: 'grant', lease, ttl })
    if ('error' in granted) return granted
    this.#privateLeases.add(lease)
    return { ...(await this.#perform({ op: 'put', key, value, lease })), lease }
  }

  /** Quorate removes a private lease with its last key. Revoking a lease without keys does not create a revision. */
  async #revokeUnused(): Promise<void> {
    for (const lease of this.#privateLeases) {
      const found = await this.#timeToLive(lease)
      if (!('error' in found) && found.keys!.length > 0) continue
      this.#privateLeases.delete(lease)
      await this.#perform({ op: 'revoke', lease })
    }
  }

  async #keepAlive(lease: Lease): Promise<OperationResult> {
    const abort = new AbortController()
    const responses: Response[] = []
    const onMessage = (message: Response): void => {
      responses.push(message)
      abort.abort()
    }
    await this.#wire.follow('lease/keepalive', { ID: lease }, onMessage, abort.signal)
    assert(responses.length === 1, `a keep-alive has ${responses.length} responses`)
    const ttl = Number(responses[0]!.TTL ?? 0)
    return ttl === 0 ? { error: 'lease-not-found' } : { revision: this.#revision, ttl }
  }

  async #timeToLive(lease: Lease): Promise<OperationResult> {
    const asked = { ID: lease, keys: true }
    const response: Response | string = await this.#wire.ask('lease/timetolive', asked)
    if (typeof response === 'string' || Number(response.grantedTTL ?? 0) === 0) return { error: 'lease-not-found' }
    const ttl = Number(response.grantedTTL)
    return {
      revision: this.#revision,
      keys: (response.keys ?? []).map(text).sort(),
      ttl,
      isRemainderPlausible: isRemainderPlausible(Number(response.TTL), ttl),
    }
  }

  /** Collects the events up to the latest revision, which has changed a key in the range. */
  async #watch(operation: Extract<Operation, { op: 'watch' }>): Promise<OperationResult> {
    const { range: watched, revision, prev } = operation
    const abort = new AbortController()
    const create = { ...rangeOf(watched), start_revision: String(revision), prev_kv: prev }
    const events: Event[] = []
    let isCompacted = false
    const onMessage = (message: WatchResponse): void => {
      isCompacted ||= Number(message.compact_revision ?? 0) > 0
      events.push(...(message.events ?? []).map(eventOf))
      if (isCompacted || events.at(-1)?.entry.modRevision === this.#revision) abort.abort()
    }
    const deadline = setTimeout(() => abort.abort(), WAIT_MS)
    try {
      await this.#wire.follow('watch', { create_request: create }, onMessage, abort.signal)
    } finally {
      clearTimeout(deadline)
    }
    return isCompacted ? { error: 'compacted' } : { revision: this.#revision, events }
  }
}

const rangeOf = ({ from, to }: Range): object => ({
  key: base64(from),
  ...(to === undefined ? {} : { range_end: base64(to) }),
})

const put = ({ key, value, lease, keeps, prev }: Extract<Step, { op: 'put' }>): object => ({
  key: base64(key),
  value: base64(value),
  lease,
  prev_kv: prev === true,
  ignore_value: keeps === 'value',
  ignore_lease: keeps === 'lease',
})

const deletion = ({ range: deleting, prev }: Extract<Step, { op: 'delete' }>): object => ({
  ...rangeOf(deleting),
  prev_kv: prev === true,
})

const get = (step: Extract<Step, { op: 'get' }>): object => ({
  ...rangeOf(step.range),
  limit: String(step.limit),
  revision: String(step.revision),
  count_only: step.countOnly,
  ...(step.more === undefined ? {} : search(step.more)),
  ...(step.reverse ? { sort_order: 'DESCEND' } : {}),
})

const search = ({ target, keysOnly, created, modified }: Search): object => ({
  sort_target: target,
  // Without an order, etcd sorts only the first keys of a limited range.
  sort_order: 'ASCEND',
  keys_only: keysOnly,
  min_create_revision: String(created[0]),
  max_create_revision: String(created[1]),
  min_mod_revision: String(modified[0]),
  max_mod_revision: String(modified[1]),
})

function txn(step: Extract<Step, { op: 'txn' }>): object {
  return { compare: step.compares.map(compare), success: step.success.map(request), failure: step.failure.map(request) }
}

function request(step: Step): object {
  switch (step.op) {
    case 'put':
      return { request_put: put(step) }
    case 'delete':
      return { request_delete_range: deletion(step) }
    case 'get':
      return { request_range: get(step) }
    case 'txn':
      return { request_txn: txn(step) }
    default:
      return unreachable(step)
  }
}

const TARGETS = {
  version: ['VERSION', 'version'],
  createRevision: ['CREATE', 'create_revision'],
  modRevision: ['MOD', 'mod_revision'],
  value: ['VALUE', 'value'],
  lease: ['LEASE', 'lease'],
} as const

function compare({ range: compared, target, operator, operand }: Comparison): object {
  const [name, field] = TARGETS[target]
  return {
    ...rangeOf(compared),
    target: name,
    result: { '=': 'EQUAL', '!=': 'NOT_EQUAL', '<': 'LESS', '>': 'GREATER' }[operator],
    [field]: target === 'value' ? base64(operand) : operand,
  }
}

const entryOf = (kv: Kv): Entry => ({
  key: text(kv.key),
  value: text(kv.value),
  createRevision: Number(kv.create_revision ?? 0),
  modRevision: Number(kv.mod_revision ?? 0),
  version: Number(kv.version ?? 0),
  lease: kv.lease ?? NO_LEASE,
})

const eventOf = (event: EtcdEvent): Event => ({
  kind: event.type === 'DELETE' ? 'delete' : 'put',
  entry: entryOf(event.kv),
  prev: event.prev_kv === undefined ? null : entryOf(event.prev_kv),
})

const deleted = ({ deleted: count, prev_kvs: previous = [] }: DeleteResponse): object => ({
  deleted: Number(count ?? 0),
  ...(previous.length === 0 ? {} : { previous: previous.map(entryOf) }),
})

const replaced = ({ prev_kv: previous }: PutResponse): object => (previous ? { previous: [entryOf(previous)] } : {})

const range = (response: RangeResponse): { entries: Entry[]; count: number; more: boolean } => ({
  entries: (response.kvs ?? []).map(entryOf),
  count: Number(response.count ?? 0),
  more: response.more === true,
})

/** For a partial page, Quorate's native API counts the returned entries, whereas etcd counts the whole range. */
function page(response: RangeResponse, way: DriveMode): object {
  const { entries, count, more } = range(response)
  return more && way === 'half' ? { entries, more } : { entries, more, count }
}

const txnResult = (response: TxnResponse, way: DriveMode): object => ({
  succeeded: response.succeeded === true,
  results: (response.responses ?? []).map((each) => {
    if (each.response_range !== undefined) return page(each.response_range, way)
    if (each.response_delete_range !== undefined) return deleted(each.response_delete_range)
    return each.response_txn === undefined ? replaced(each.response_put ?? {}) : txnResult(each.response_txn, way)
  }),
})
