// The Lock and Election services. They use the same keys as the client-side recipes of etcd's libraries, so both kinds
// of client wait in the same queue.
import { NO_CONDITION } from '../api/commands.ts'
import type { TxnOperation } from '../api/commands.ts'
import type { KeyEntry } from '../api/command-results.ts'
import { afterPrefix, rangeOfKey } from '../api/ranges.ts'
import { present } from '../lib/assert.ts'
import { EMPTY_BYTES, keyFromBytes, keyToBytes } from '../lib/bytes.ts'
import type { KeyString } from '../lib/bytes.ts'
import type { Freshness } from '../node/facade.ts'
import { ask, keyValue, recent, write } from './context.ts'
import type { Context, Inlet, Outlet } from './context.ts'
import { grant } from './leases.ts'
import type { Subscription } from './lock-queues.ts'
import { PutRequest, RangeRequest, SORT_ORDER, SORT_TARGET } from './messages.ts'
import type {
  CampaignRequest,
  CampaignResponse,
  LeaderKey,
  LeaderRequest,
  LeaderResponse,
  LockResponse,
  ProclaimRequest,
  ResignRequest,
  UnlockRequest,
} from './messages.ts'
import { range } from './range.ts'
import type { Given } from './schema.ts'
import { ZERO_ID } from './schema.ts'
import { CODE, ETCD, Status } from './status.ts'
import { putCommand } from './writes.ts'

/** TTL in seconds of the lease that is granted if the request has none. */
const TTL = 60

const prefixOf = (name: Uint8Array): KeyString => `${keyFromBytes(name)}/`

interface Place {
  readonly key: KeyString
  readonly lease: string
  readonly createRevision: number
}

type Request = Pick<CampaignRequest, 'name' | 'lease'> & Partial<Pick<CampaignRequest, 'value'>>

/** Waits until the caller's key is the oldest of its queue. The key is deleted if the call ends before that. */
class Waiting<A> implements Inlet<Request> {
  readonly #outlet: Outlet<A>
  readonly #responseFor: (place: Place, name: Uint8Array) => Given<A>
  #place: Place | undefined
  #subscription: Subscription | undefined
  #isOver = false

  constructor(outlet: Outlet<A>, responseFor: (place: Place, name: Uint8Array) => Given<A>) {
    this.#outlet = outlet
    this.#responseFor = responseFor
  }

  take(request: Request): void {
    if (this.#subscription !== undefined) throw new Status(CODE.invalidArgument, 'This method takes one request.')
    const context = this.#outlet.context()
    const subscription = context.store.lockQueues.open(prefixOf(request.name), 'waiter')
    this.#subscription = subscription
    // The name is copied, so that the request and its value are not retained during the wait.
    const name = Buffer.from(request.name)
    this.#enqueue(context, request)
      .then((revision) => this.#wait(subscription, name, revision))
      .catch((error: unknown) => this.#fail(error))
  }

  /** Writes the caller's key, and returns the revision of that write. */
  async #enqueue(context: Context, { name, lease: given, value = EMPTY_BYTES }: Request): Promise<number> {
    const lease = given === ZERO_ID ? (await grant(context, { TTL, ID: ZERO_ID })).ID : given
    const key = `${prefixOf(name)}${BigInt(`0x${lease}`).toString(16)}`
    const command = putCommand({ ...PutRequest.empty, key: keyToBytes(key), value, lease, prev_kv: true })
    const { previous, revision } = await write(context, command, 'put')
    this.#place = { key, lease, createRevision: previous?.createRevision ?? revision }
    return revision
  }

  #wait(subscription: Subscription, name: Uint8Array, minRevision: number): void {
    if (this.#isOver) return this.#giveUp()
    const place = present(this.#place, 'the key of a waiter')
    const { node, store } = this.#outlet.context()
    subscription.start(node, {
      key: place.key,
      createRevision: place.createRevision,
      minRevision,
      onAcquired: (revision) => {
        // End first: sending may close the call, which would otherwise delete the key.
        this.#end()
        this.#outlet.send({ header: store.header(revision), ...this.#responseFor(place, name) })
        this.#outlet.end()
      },
      onFailure: (error) => this.#fail(error),
    })
  }

  #end(): void {
    this.#isOver = true
    this.#subscription?.close()
  }

  #fail(error: unknown): void {
    this.closed()
    this.#outlet.end(error)
  }

  /** Deletes the caller's key. If that fails, the key is deleted when its lease expires. */
  #giveUp(): void {
    if (this.#place === undefined) return
    const { key } = this.#place
    const command = { op: 'delete', key, condition: NO_CONDITION, wantsPrevious: false } as const
    write(this.#outlet.context(), command, 'deleted').catch(() => {})
  }

  ended(): void {}

  drained(): void {}

  closed(): void {
    if (this.#isOver) return
    this.#end()
    this.#giveUp()
  }
}

export const lock = (outlet: Outlet<LockResponse>): Inlet<Request> =>
  new Waiting(outlet, ({ key }) => ({ key: keyToBytes(key) }))

export async function unlock(context: Context, { key }: UnlockRequest) {
  if (key.length === 0) throw ETCD.keyMissing()
  const command = { op: 'delete', key: keyFromBytes(key), condition: NO_CONDITION, wantsPrevious: false } as const
  const { revision } = await write(context, command, 'deleted')
  return { header: context.store.header(revision) }
}

export const campaign = (outlet: Outlet<CampaignResponse>): Inlet<CampaignRequest> =>
  new Waiting(outlet, ({ key, lease, createRevision: rev }, name) => ({
    leader: { name, key: keyToBytes(key), rev, lease },
  }))

/** Executes the operation only if the leader's key still has the same create revision. */
async function asLeader(context: Context, { key, rev }: LeaderKey, operation: TxnOperation) {
  const same = { range: rangeOfKey(keyFromBytes(key)), operator: '=', target: 'createRevision', operand: rev } as const
  const { succeeded, revision } = await write(
    context,
    { op: 'txn', compares: [same], success: [operation], failure: [] },
    'txn',
  )
  return { succeeded, header: context.store.header(revision) }
}

export async function proclaim(context: Context, { leader, value }: ProclaimRequest) {
  if (leader === undefined) throw ETCD.leaderMissing()
  const { key, lease } = leader
  const { succeeded, header } = await asLeader(context, leader, putCommand({ ...PutRequest.empty, key, value, lease }))
  if (!succeeded) throw ETCD.notLeader()
  return { header }
}

/** Succeeds without a change if the caller is no longer the leader. */
export async function resign(context: Context, { leader }: ResignRequest) {
  if (leader === undefined) throw ETCD.leaderMissing()
  const key = keyFromBytes(leader.key)
  const { header } = await asLeader(context, leader, {
    op: 'delete',
    key,
    condition: NO_CONDITION,
    wantsPrevious: false,
  })
  return { header }
}

export async function leader(context: Context, { name }: LeaderRequest): Promise<Given<LeaderResponse>> {
  const prefix = prefixOf(name)
  const { header, kvs } = await range(context, {
    ...RangeRequest.empty,
    key: keyToBytes(prefix),
    range_end: keyToBytes(afterPrefix(prefix) ?? '\0'),
    limit: 1,
    sort_target: SORT_TARGET.create,
    sort_order: SORT_ORDER.ascend,
  })
  if (kvs?.[0] === undefined) throw ETCD.nobodyLeads()
  return { header, kv: kvs[0] }
}

/** Streams each new leader and each proclaimed value. A slow client receives only the latest one. */
export function observe(outlet: Outlet<LeaderResponse>): Inlet<LeaderRequest> {
  let subscription: Subscription | undefined
  const onFailure = (error: unknown): void => {
    subscription?.close()
    outlet.end(error)
  }
  return {
    take({ name }) {
      subscription?.close()
      const context = outlet.context()
      const { node, store } = context
      const opened = store.lockQueues.open(prefixOf(name), 'observer')
      subscription = opened
      const onLeader = (entry: KeyEntry, revision: number): boolean =>
        outlet.send({ header: store.header(revision), kv: keyValue(entry) })
      // The read makes the first response linearizable.
      ask<Freshness>((done) => node.inspect(recent(context), () => undefined, done))
        .then(({ revision }) => opened.start(node, { minRevision: revision, onLeader, onFailure }))
        .catch(onFailure)
    },
    ended: () => {},
    drained: () => subscription?.resume(),
    closed: () => subscription?.close(),
  }
}
