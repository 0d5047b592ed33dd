// A client with several watches on one stream. Like etcd's Go client, it matches confirmations by their order and
// resumes each watch, on any node, after the last revision that it received. Events must be ordered, unique, complete
// and atomic; progress must never go backwards; and a mirror built by listing and then watching must equal the store.
import type { EtcdEvent, TxnResponse, EtcdWatchRequest, WatchResponse } from '../../../../src/server/etcd/messages.ts'
import { ETCD } from '../../../../src/server/etcd/status.ts'
import type { Prng } from '../../../../src/lib/prng.ts'
import type { ModelChange } from '../../../kv/model-state.ts'
import type { SimulatedCluster } from '../cluster.ts'
import { drawMs } from '../links.ts'
import { EtcdClient, type Shared } from './client.ts'
import { anyEndpoint, type Endpoint, type Stream } from './endpoint.ts'
import { covers, entriesIn, showEntry, showKv, text, type Keys } from './reference.ts'
import { keys, rangeOp, txnOp } from './requests.ts'

const [NO_PUT, NO_DELETE] = [0, 1]
const DELETE = 1
const ALL_WATCHES = -1

interface Subscription {
  readonly keys: Keys
  readonly wantsPrevious: boolean
  readonly filters: readonly number[]
  /** The last revision that it was told. Undefined until a watch from now on is created. */
  position: number | undefined
  /** The listed keys with all events applied. Undefined if it has not listed. */
  copy: Map<string, string> | undefined
}

export class WatchClient {
  readonly #cluster: SimulatedCluster
  readonly #prng: Prng
  readonly #name: string
  readonly #kv: EtcdClient
  /** By watch id. */
  readonly #subscriptions = new Map<number, Subscription>()
  /** Ids of the create requests without a response, oldest first. */
  #unconfirmed: number[] = []
  #endpoint: Endpoint | undefined
  #stream: Stream<EtcdWatchRequest> | undefined
  #lastId = 0
  #isListing = false
  #isPaused = false
  #isCalm = false

  constructor(shared: Shared, prng: Prng, name: string) {
    this.#cluster = shared.cluster
    this.#prng = prng
    this.#name = name
    this.#kv = new EtcdClient(shared, prng.fork('kv'), name)
  }

  start(): void {
    this.#cluster.world.after(drawMs(this.#prng, 1, 30), () => {
      this.#act()
      this.start()
    })
  }

  /** Stops pausing, cancelling and reconnecting. */
  stop(): void {
    this.#isCalm = true
  }

  hasReached(revision: number): boolean {
    const all = [...this.#subscriptions.values()]
    return all.length > 0 && all.every(({ position = 0 }) => position >= revision)
  }

  get where(): string {
    const positions = [...this.#subscriptions].map(([id, { position }]) => `watch ${id} at ${position}`)
    return `${this.#name} on ${this.#endpoint?.name}: ${positions.join(', ')}`
  }

  #act(): void {
    const at = this.#isCalm ? 100 : this.#prng.below(100)
    const [oldest] = this.#subscriptions.keys()
    if (this.#stream === undefined || this.#endpoint?.host.isAlive !== true || at < 4) this.#connect()
    else if (oldest === undefined || (this.#subscriptions.size < 3 && at < 50)) this.#subscribe()
    else if (at < 8) {
      this.#subscriptions.delete(oldest)
      this.#stream.send({ cancel_request: { watch_id: oldest } })
    } else this.#stream.send({ progress_request: {} })
  }

  #connect(): void {
    this.#stream?.close()
    this.#unconfirmed = []
    this.#isPaused = false
    this.#endpoint = anyEndpoint(this.#cluster, this.#prng)
    this.#stream = this.#endpoint?.open<EtcdWatchRequest, WatchResponse>('Watch/Watch', this.#prng.chance(1, 4), {
      onMessage: (response) => {
        this.#receive(response)
        return this.#hasRoom()
      },
      onEnd: (status) => {
        this.#stream = undefined
        // The endpoint checks that only streams that require a leader get this error.
        if (status?.message !== ETCD.noLeader().message) this.#violate(`loses its stream: ${status?.message}`)
      },
    })
    for (const id of this.#subscriptions.keys()) this.#create(id)
    if (this.#unconfirmed.length > 0) this.#cluster.situations.met('etcd-watch-resumed')
  }

  #hasRoom(): boolean {
    if (this.#isPaused) return false
    if (this.#isCalm || !this.#prng.chance(1, 15)) return true
    this.#isPaused = true
    const stream = this.#stream
    this.#cluster.world.after(drawMs(this.#prng, 1, 100), () => {
      if (stream !== this.#stream) return
      this.#isPaused = false
      stream?.drained()
    })
    return false
  }

  /** Starts now, at a past or future revision, or after a listing. */
  #subscribe(): void {
    const prng = this.#prng
    const watched = prng.pick([keys('k', 'l'), keys('\0', '\0'), keys('x', 'y'), keys('k0')])
    const add = (more: Partial<Subscription>): void => {
      const plain = {
        keys: watched,
        wantsPrevious: prng.chance(1, 2),
        filters: [],
        position: undefined,
        copy: undefined,
      }
      this.#subscriptions.set(++this.#lastId, { ...plain, ...more })
      this.#create(this.#lastId)
    }
    if (prng.chance(1, 2)) {
      const revision = Math.max(0, this.#cluster.observer.revisionMax + (this.#isCalm ? 0 : 2) - prng.below(15))
      const filters = prng.pick([[], [], [NO_PUT], [NO_DELETE]])
      return add({ filters, position: prng.chance(1, 2) ? undefined : revision })
    }
    if (this.#isListing) return
    this.#isListing = true
    this.#kv.execute(txnOp([], [rangeOp(watched), rangeOp(keys('x', 'y'))]), (response) => {
      this.#isListing = false
      if (response === undefined) return
      const { kvs } = (response as TxnResponse).responses[0]!.response_range!
      add({ position: response.header.revision, copy: new Map(kvs.map((kv) => [text(kv.key), showKv(kv)])) })
    })
  }

  #create(id: number): void {
    if (this.#stream === undefined) return
    const { keys: watched, wantsPrevious: prev_kv, filters, position = -1 } = this.#subscriptions.get(id)!
    this.#unconfirmed.push(id)
    const request = { ...watched, watch_id: id, start_revision: position + 1, prev_kv, filters, progress_notify: true }
    this.#stream.send({ create_request: request })
  }

  #receive(response: WatchResponse): void {
    const { watch_id: id, events } = response
    const { world, situations, observer } = this.#cluster
    const revision = response.header!.revision
    world.note('etcd-watch', this.#name, id, revision, events.length)
    if (revision > observer.revisionMax) return this.#violate(`is told revision ${revision}, which no node has reached`)
    const subscription = this.#subscriptions.get(id)
    if (response.created) {
      const expected = this.#unconfirmed.shift()
      if (id !== expected) this.#violate(`gets the confirmation of watch ${id} instead of ${expected}`)
      if (subscription !== undefined) subscription.position ??= revision
    } else if (id === ALL_WATCHES) {
      situations.met('etcd-progress')
      for (const [each, one] of this.#subscriptions) if (!this.#unconfirmed.includes(each)) this.#advance(one, revision)
    } else if (this.#unconfirmed.includes(id)) this.#violate(`gets a response for watch ${id} before its confirmation`)
    else if (subscription === undefined) situations.met('etcd-watch-cancelled')
    else if (response.canceled) this.#onCancelled(subscription, response)
    else if (events.length === 0) this.#advance(subscription, revision)
    else this.#onEvents(subscription, revision, events)
  }

  #onCancelled({ position = 0 }: Subscription, { watch_id, compact_revision, cancel_reason }: WatchResponse): void {
    const { situations, observer } = this.#cluster
    situations.met('etcd-watch-compacted')
    if (position + 1 >= compact_revision || compact_revision > observer.oracle.model.compactRevision)
      this.#violate(`loses a watch at ${position}, with compact revision ${compact_revision}: ${cancel_reason}`)
    this.#subscriptions.delete(watch_id)
  }

  #changesOf({ keys: watched, filters }: Subscription, revision: number): readonly ModelChange[] {
    const changes = this.#cluster.observer.oracle.changesOf(revision)
    return changes.filter(({ key, entry }) => covers(watched, key) && !filters.includes(entry ? NO_PUT : NO_DELETE))
  }

  /** The client is told that it has all events up to this revision. */
  #advance(subscription: Subscription, revision: number): void {
    const position = subscription.position!
    if (revision < position) return this.#violate(`goes back from revision ${position} to ${revision}`)
    for (let at = position + 1; at <= revision; at++)
      if (this.#changesOf(subscription, at).length > 0) return this.#violate(`has missed the events of revision ${at}`)
    subscription.position = revision
  }

  #onEvents(subscription: Subscription, revision: number, events: readonly EtcdEvent[]): void {
    const { situations, observer } = this.#cluster
    const { model } = observer.oracle
    situations.met('etcd-event')
    this.#advance(subscription, revision - 1)
    subscription.position = revision
    const got = events.map(({ type, kv }) => (type === DELETE ? `${text(kv!.key)} ${kv!.mod_revision}` : showKv(kv)))
    const made = this.#changesOf(subscription, revision).map(({ key, entry }) =>
      entry === undefined ? `${key} ${revision}` : showEntry(entry),
    )
    if (got.join('; ') !== made.join('; '))
      return this.#violate(`gets [${got.join('; ')}] for revision ${revision}, which is [${made.join('; ')}]`)
    const { copy, wantsPrevious } = subscription
    for (const { type, kv, prev_kv } of events) {
      const key = text(kv!.key)
      if (type === DELETE) copy?.delete(key)
      else copy?.set(key, showKv(kv))
      // As in etcd, a previous value that is compacted may be missing.
      if (prev_kv === undefined && revision <= model.compactRevision) continue
      const previous = showEntry(wantsPrevious ? model.at(revision - 1).get(key) : undefined)
      if (showKv(prev_kv) !== previous)
        this.#violate(`gets prev_kv ${showKv(prev_kv)} at revision ${revision}, not ${previous}`)
    }
    if (copy === undefined) return
    const stored = entriesIn(model.at(revision), subscription.keys)
    if (stored.length !== copy.size || stored.some((entry) => copy.get(entry.key) !== showEntry(entry)))
      this.#violate(`has listed and watched, and its copy differs from the store at revision ${revision}`)
  }

  #violate(what: string): void {
    this.#cluster.world.violate(`etcd watcher ${this.#name} on ${this.#endpoint?.name} ${what}`)
  }
}
