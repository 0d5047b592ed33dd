// The workloads' operations with the npm package etcd3. The benchmark installs it on demand, so the types that this
// file needs are declared here.
import { once, type EventEmitter } from 'node:events'
import { createRequire } from 'node:module'
import { TTL_SECONDS, type Connect, type StoreClient } from './store-client.ts'

interface RangeResponse {
  readonly header: { readonly revision: string }
  readonly kvs: readonly { readonly key: Buffer; readonly value: Buffer; readonly create_revision: string }[]
}

interface Put extends PromiseLike<unknown> {
  value(value: string): Put
}

interface WatchBuilder {
  key(key: string | Buffer): WatchBuilder
  startRevision(revision: number): WatchBuilder
  watcher(): EventEmitter & { cancel(): Promise<void> }
}

interface KeyValues {
  get(key: string): { string(): Promise<string | null> }
  put(key: string): Put
}

interface Etcd3 extends KeyValues {
  readonly kv: {
    range(request: object): Promise<RangeResponse>
    deleteRange(request: object): Promise<unknown>
    txn(request: object): Promise<{
      readonly header: RangeResponse['header']
      readonly responses: readonly { readonly response_range?: RangeResponse }[]
    }>
  }
  lease(ttlSeconds: number): { grant(): Promise<string>; put(key: string): Put }
  stm(options: { retries: number }): { transact(body: (transaction: KeyValues) => unknown): Promise<unknown> }
  watch(): WatchBuilder
}

export function etcd3Clients(module: string, endpoint: string): Connect {
  const library = createRequire(import.meta.url)(module) as { readonly Etcd3: new (options: object) => Etcd3 }
  let clients = 0
  // gRPC shares one connection among all clients that have the same options.
  return () =>
    storeClient(new library.Etcd3({ hosts: endpoint, grpcOptions: { 'grpc.primary_user_agent': `c${clients++}` } }))
}

/** The prefix must end with an ASCII character. */
function rangeOf(prefix: string): Record<'key' | 'range_end', Buffer> {
  const end = Buffer.from(prefix)
  end[end.length - 1]!++
  return { key: Buffer.from(prefix), range_end: end }
}

function storeClient(client: Etcd3): StoreClient {
  let lockLease: string | undefined
  return {
    async withLock(name, body) {
      lockLease ??= await client.lease(TTL_SECONDS).grant()
      const key = await acquire(client, `${name}/`, lockLease)
      await body()
      await client.kv.deleteRange({ key })
    },

    async increment(key) {
      await client.stm({ retries: Infinity }).transact(async (transaction) => {
        await transaction.put(key).value(String(Number(await transaction.get(key).string()) + 1))
      })
    },

    get: async (key) => (await client.get(key).string()) ?? undefined,

    put: async (key, value) => void (await client.put(key).value(value)),

    async watch(key, onValue) {
      const watcher = client.watch().key(key).watcher()
      watcher.on('put', ({ value }: RangeResponse['kvs'][number]) => onValue(value.toString()))
      await once(watcher, 'connected')
    },

    load: async (prefix) => (await client.kv.range(rangeOf(prefix))).kvs.length,

    putWithLease: async (key) => void (await client.lease(TTL_SECONDS).put(key).value('address')),
  }
}

/**
 * Waits for a lock, and returns the key whose deletion releases it. The lock of etcd3 cannot wait, and grants a lease
 * for each acquisition. This is etcd's usual queue instead: the oldest key holds the lock, and each waiter watches its
 * predecessor.
 */
async function acquire(client: Etcd3, prefix: string, lease: string): Promise<Buffer> {
  const key = Buffer.from(`${prefix}${lease}`)
  const newest = { ...rangeOf(prefix), sort_target: 'Create', sort_order: 'Descend', limit: 1 }
  const joined = await client.kv.txn({ success: [{ request_range: newest }, { request_put: { key, lease } }] })
  const ownRevision = Number(joined.header.revision)
  let { kvs } = joined.responses[0]!.response_range!
  let revision = ownRevision
  while (kvs.length > 0) {
    const watcher = client.watch().key(kvs[0]!.key).startRevision(revision).watcher()
    await once(watcher, 'delete')
    const [ahead] = await Promise.all([
      client.kv.range({ ...newest, max_create_revision: ownRevision - 1 }),
      watcher.cancel(),
    ])
    kvs = ahead.kvs
    revision = Number(ahead.header.revision)
  }
  return key
}
