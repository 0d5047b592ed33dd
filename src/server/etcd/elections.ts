// The Lock and Election services. They use the same keys as the client-side recipes of etcd's libraries, so both kinds
// of client wait in the same queue.
import { callNode } from '../../api/call-node.ts'
import { NO_CONDITION, type ClientCommand, type TxnOperation } from '../../api/commands.ts'
import type { KeyEntry } from '../../api/command-results.ts'
import { ERRORS, QuorateError } from '../../api/errors.ts'
import { afterPrefix, rangeOfKey, rangeOfPrefix } from '../../api/ranges.ts'
import { present } from '../../lib/assert.ts'
import { EMPTY_BYTES, keyFromBytes, keyToBytes, ownBytes, type KeyString } from '../../lib/bytes.ts'
import type { Freshness } from '../../node/facade.ts'
import {
  keyValue,
  linearizable,
  timeLeft,
  write,
  type RpcContext,
  type StreamHandler,
  type StreamWriter,
} from './context.ts'
import { grant } from './leases.ts'
import type { QueueSubscription } from './lock-queues.ts'
import {
  PutRequest,
  RangeRequest,
  SORT_ORDER,
  SORT_TARGET,
  type CampaignRequest,
  type CampaignResponse,
  type LeaderKey,
  type LeaderRequest,
  type LeaderResponse,
  type LockResponse,
  type ProclaimRequest,
  type ResignRequest,
  type UnlockRequest,
} from './messages.ts'
import { range } from './range.ts'
import { ZERO_ID, type Encodable } from './schema.ts'
import { CODE, ETCD, GrpcError } from './status.ts'
import { putCommand } from './writes.ts'

/** TTL in seconds of the lease that is granted if the request has none. */
const TTL = 60
const RETRY_MS = 500

const prefixOf = (name: Uint8Array): KeyString => `${keyFromBytes(name)}/`

interface QueueKey {
  readonly key: KeyString
  readonly lease: string
  readonly createRevision: number
  readonly modRevision: number
}

/**
 * Returns the command that removes the key of a call that has ended. Calls with the same lease share a key, and a
 * cancelled call can arrive after its retry. The key therefore stays if another call may have acquired the lock:
 *
 * - Another call has written it since.
 * - Another call has created it, and it is the oldest of the queue.
 */
function removalOf({ key, createRevision, modRevision }: QueueKey): ClientCommand {
  const remove = { op: 'delete', key, condition: NO_CONDITION, wantsPrevious: false } as const
  if (createRevision === modRevision) return { ...remove, condition: { kind: 'revision', revision: modRevision } }
  const queue = rangeOfPrefix(key.slice(0, key.lastIndexOf('/') + 1))
  const isOldest = { range: queue, target: 'createRevision', operator: '>', operand: createRevision - 1 } as const
  const isUnchanged = { range: rangeOfKey(key), target: 'modRevision', operator: '=', operand: modRevision } as const
  const unlessOldest = { op: 'txn', compares: [isOldest], success: [], failure: [remove] } as const
  return { op: 'txn', compares: [isUnchanged], success: [unlessOldest], failure: [] }
}

type Request = Pick<CampaignRequest, 'name' | 'lease'> & Partial<Pick<CampaignRequest, 'value'>>

/** Waits until the caller's key is the oldest of its queue. See `removalOf` for a call that ends before that. */
class LockCall<A> implements StreamHandler<Request> {
  readonly #writer: StreamWriter<A>
  readonly #responseFor: (queueKey: QueueKey, name: Uint8Array) => Encodable<A>
  #queueKey: QueueKey | undefined
  #subscription: QueueSubscription | undefined
  #isOver = false

  constructor(writer: StreamWriter<A>, responseFor: (queueKey: QueueKey, name: Uint8Array) => Encodable<A>) {
    this.#writer = writer
    this.#responseFor = responseFor
  }

  take(request: Request): void {
    if (this.#subscription !== undefined)
      throw new GrpcError(CODE.invalidArgument, 'This method takes a single request.')
    const context = this.#writer.context()
    const subscription = context.store.lockQueues.open(prefixOf(request.name), 'waiter')
    this.#subscription = subscription
    // The name is copied, so that the request and its value are not retained during the wait.
    const name = ownBytes(request.name)
    this.#enqueue(context, request)
      .then(() => this.#wait(subscription, name))
      .catch((error: unknown) => this.#fail(error))
  }

  async #enqueue(context: RpcContext, { name, lease: given, value = EMPTY_BYTES }: Request): Promise<void> {
    const lease = given === ZERO_ID ? (await grant(context, { TTL, ID: ZERO_ID })).ID : given
    const key = `${prefixOf(name)}${BigInt(`0x${lease}`).toString(16)}`
    const command = putCommand({ ...PutRequest.empty, key: keyToBytes(key), value, lease, prev_kv: true })
    const { previous, revision } = await write(context, command, 'put')
    this.#queueKey = { key, lease, createRevision: previous?.createRevision ?? revision, modRevision: revision }
  }

  #wait(subscription: QueueSubscription, name: Uint8Array): void {
    if (this.#isOver) return this.#giveUp()
    const queueKey = present(this.#queueKey, 'the key of a waiter')
    const { node, store } = this.#writer.context()
    subscription.start(node, {
      key: queueKey.key,
      createRevision: queueKey.createRevision,
      minRevision: queueKey.modRevision,
      onAcquired: (revision) => {
        // Mark the wait as over first, because sending may close the call, and closing a waiting call deletes its key.
        this.#end()
        this.#writer.send({ header: store.header(revision), ...this.#responseFor(queueKey, name) })
        this.#writer.end()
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
    this.#writer.end(error)
  }

  /** Leaves the queue, and retries through an outage. */
  #giveUp(): void {
    if (this.#queueKey === undefined) return
    const context = this.#writer.context()
    context.values.write(removalOf(this.#queueKey), timeLeft(context), (outcome) => {
      if (outcome instanceof QuorateError && ERRORS[outcome.code].isRetryable && outcome.code !== 'SHUTTING_DOWN')
        context.store.clock.after(RETRY_MS, () => this.#giveUp())
    })
  }

  ended(): void {}

  drained(): void {}

  closed(): void {
    if (this.#isOver) return
    this.#end()
    this.#giveUp()
  }
}

export const lock = (writer: StreamWriter<LockResponse>): StreamHandler<Request> =>
  new LockCall(writer, ({ key }) => ({ key: keyToBytes(key) }))

export async function unlock(context: RpcContext, { key }: UnlockRequest) {
  if (key.length === 0) throw ETCD.keyMissing()
  const command = { op: 'delete', key: keyFromBytes(key), condition: NO_CONDITION, wantsPrevious: false } as const
  const { revision } = await write(context, command, 'deleted')
  return { header: context.store.header(revision) }
}

export const campaign = (writer: StreamWriter<CampaignResponse>): StreamHandler<CampaignRequest> =>
  new LockCall(writer, ({ key, lease, createRevision: rev }, name) => ({
    leader: { name, key: keyToBytes(key), rev, lease },
  }))

/** Executes the operation only if the leader's key still has the same create revision. */
async function asLeader(context: RpcContext, { key, rev }: LeaderKey, operation: TxnOperation) {
  const same = { range: rangeOfKey(keyFromBytes(key)), operator: '=', target: 'createRevision', operand: rev } as const
  const { succeeded, revision } = await write(
    context,
    { op: 'txn', compares: [same], success: [operation], failure: [] },
    'txn',
  )
  return { succeeded, header: context.store.header(revision) }
}

export async function proclaim(context: RpcContext, { leader, value }: ProclaimRequest) {
  if (leader === undefined) throw ETCD.leaderMissing()
  const { key, lease } = leader
  const { succeeded, header } = await asLeader(context, leader, putCommand({ ...PutRequest.empty, key, value, lease }))
  if (!succeeded) throw ETCD.notLeader()
  return { header }
}

/** Succeeds without a change if the caller is no longer the leader. */
export async function resign(context: RpcContext, { leader }: ResignRequest) {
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

export async function leader(context: RpcContext, { name }: LeaderRequest): Promise<Encodable<LeaderResponse>> {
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
export function observe(writer: StreamWriter<LeaderResponse>): StreamHandler<LeaderRequest> {
  let subscription: QueueSubscription | undefined
  const onFailure = (error: unknown): void => {
    subscription?.close()
    writer.end(error)
  }
  return {
    take({ name }) {
      subscription?.close()
      const context = writer.context()
      const { node, store } = context
      const opened = store.lockQueues.open(prefixOf(name), 'observer')
      subscription = opened
      const onLeader = (entry: KeyEntry, revision: number): boolean =>
        writer.send({ header: store.header(revision), kv: keyValue(entry) })
      // The read makes the first response linearizable.
      callNode<Freshness>((done) => node.inspect(linearizable(context), () => undefined, done))
        .then(({ revision }) => opened.start(node, { minRevision: revision, onLeader, onFailure }))
        .catch(onFailure)
    },
    ended: () => {},
    drained: () => subscription?.resume(),
    closed: () => subscription?.close(),
  }
}
