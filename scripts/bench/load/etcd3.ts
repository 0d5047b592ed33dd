// Loads the npm package etcd3. The benchmark installs it on demand, so the types that it needs are declared here.
import type { EventEmitter } from 'node:events'
import { createRequire } from 'node:module'

export interface Etcd3Entry {
  readonly key: Buffer
  readonly value: Buffer
}

interface RangeResponse {
  readonly header: { readonly revision: string }
  readonly kvs: readonly Etcd3Entry[]
}

interface Put extends PromiseLike<unknown> {
  value(value: string): Put
}

interface WatchBuilder {
  key(key: string | Buffer): WatchBuilder
  prefix(prefix: string): WatchBuilder
  startRevision(revision: number): WatchBuilder
  watcher(): EventEmitter & { cancel(): Promise<void> }
}

interface KeyValues {
  get(key: string): { string(): Promise<string | null> }
  put(key: string): Put
}

export interface Etcd3 extends KeyValues {
  readonly kv: {
    range(request: object): Promise<RangeResponse>
    deleteRange(request: object): Promise<unknown>
    compact(request: object): Promise<unknown>
    txn(request: object): Promise<{
      readonly header: RangeResponse['header']
      readonly responses: readonly { readonly response_range?: RangeResponse }[]
    }>
  }
  readonly maintenance: { defragment(): Promise<unknown> }
  close(): void
  lease(ttlSeconds: number): EventEmitter & { release(): void; grant(): Promise<string>; put(key: string): Put }
  stm(options: { retries: number }): { transact(body: (transaction: KeyValues) => unknown): Promise<unknown> }
  watch(): WatchBuilder
}

/** Returns a function that creates clients with their own connections. `ca` is the CA's certificate, for TLS. */
export function etcd3Connector(
  module: string,
  hosts: readonly string[],
  ca?: string,
  auth?: Readonly<Record<'username' | 'password', string>>,
): () => Etcd3 {
  const library = createRequire(import.meta.url)(module) as { readonly Etcd3: new (options: object) => Etcd3 }
  const credentials = ca === undefined ? undefined : { rootCertificate: Buffer.from(ca) }
  // gRPC would send the IP address as the server name, which TLS does not permit.
  const serverName = credentials && { 'grpc.ssl_target_name_override': 'localhost' }
  let clients = 0
  // gRPC shares one connection among all clients that have the same options.
  return () =>
    new library.Etcd3({
      hosts,
      credentials,
      auth,
      grpcOptions: { ...serverName, 'grpc.primary_user_agent': `c${clients++}` },
    })
}

/** The prefix must end with an ASCII character. */
export function rangeOf(prefix: string): Record<'key' | 'range_end', Buffer> {
  const end = Buffer.from(prefix)
  end[end.length - 1]!++
  return { key: Buffer.from(prefix), range_end: end }
}
