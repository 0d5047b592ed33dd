// Loads the npm client of NATS KV. The benchmark installs it on demand, so the types that it needs are declared here.
import { requireBeside } from './npm-clients.ts'
import type { BasicClient } from './workloads/store-client.ts'

interface Connection {
  close(): Promise<void>
}

interface Bucket {
  put(key: string, value: string): Promise<number>
  get(key: string): Promise<{ string(): string } | null>
  status(): Promise<{ readonly streamInfo: { readonly cluster?: { readonly leader?: string } } }>
}

interface Transport {
  connect(options: { readonly servers: string }): Promise<Connection>
}

interface KeyValueLibrary {
  readonly Kvm: new (connection: Connection) => { create(name: string, options: object): Promise<Bucket> }
}

/** A direct get may reach a replica that lacks an acknowledged put. Without them, the leader serves every get. */
const BUCKET_OPTIONS = { replicas: 3, storage: 'file', allow_direct: false }

const connect = (module: string, url: string): Promise<Connection> =>
  (requireBeside(module, '@nats-io/transport-node') as Transport).connect({ servers: url })

/** Creates the bucket if it does not exist. */
function openBucket(module: string, connection: Connection): Promise<Bucket> {
  const { Kvm } = requireBeside(module, '@nats-io/kv') as KeyValueLibrary
  return new Kvm(connection).create('bench', BUCKET_OPTIONS)
}

/** Returns the name of the server that leads the bucket, if there is one. */
export async function bucketLeader(module: string, url: string): Promise<string | undefined> {
  const connection = await connect(module, url)
  try {
    const bucket = await openBucket(module, connection)
    return (await bucket.status()).streamInfo.cluster?.leader
  } finally {
    await connection.close()
  }
}

export async function natsClient(module: string, url: string): Promise<BasicClient> {
  const bucket = await openBucket(module, await connect(module, url))
  return {
    get: async (key) => (await bucket.get(key))?.string(),
    put: async (key, value) => void (await bucket.put(key, value)),
  }
}
