// The workloads' operations with the npm package etcd3.
import { once } from 'node:events'
import { etcd3Connector, rangeOf, type Etcd3, type Etcd3Entry } from '../etcd3.ts'
import { TTL_SECONDS, type Connect, type StoreClient } from './store-client.ts'

export function etcd3Clients(module: string, endpoint: string): Connect {
  const connect = etcd3Connector(module, [endpoint])
  return () => storeClient(connect())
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
      watcher.on('put', ({ value }: Etcd3Entry) => onValue(value.toString()))
      await once(watcher, 'connected')
    },

    load: async (prefix) => (await client.kv.range(rangeOf(prefix))).kvs.length,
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
