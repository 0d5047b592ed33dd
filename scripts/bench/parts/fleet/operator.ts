// The client outside the fleet that changes the mirrored keys and inspects the registrations. It uses no TLS.
import { request } from 'undici'
import type * as Published from '../../../../src/client/index.ts'
import { rangeOf } from '../../load/etcd3.ts'

/** The caller retries failed calls. */
export interface FleetOperator {
  /** Returns the revision of the write. */
  put(key: string, value: string): Promise<number>
  createRevisions(prefix: string): Promise<number[]>
  close(): Promise<void>
}

const PUT_TIMEOUT_MS = 2_000
const LIST_TIMEOUT_MS = 10_000

export async function quorateOperator(module: string, endpoints: readonly string[]): Promise<FleetOperator> {
  const { Client }: typeof Published = await import(module)
  const client = new Client({ endpoints, followAdvertised: false })
  return {
    put: async (key, value) => (await client.put(key, value)).revision,
    async createRevisions(prefix) {
      const revisions: number[] = []
      for await (const entry of client.list(prefix, { timeoutMs: LIST_TIMEOUT_MS }))
        revisions.push(entry.createRevision)
      return revisions
    },
    close: () => client.close(),
  }
}

interface GatewayResponse {
  readonly header: { readonly revision: string }
  readonly kvs?: readonly { readonly create_revision: string }[]
}

/** Uses etcd's JSON gateway, and moves to the next node after a failure. */
export function etcdOperator(endpoints: readonly string[]): FleetOperator {
  let failures = 0
  const call = async (method: string, fields: Record<string, Buffer>, timeoutMs: number): Promise<GatewayResponse> => {
    const encoded = Object.entries(fields).map(([name, bytes]) => [name, bytes.toString('base64')])
    try {
      const { statusCode, body } = await request(`${endpoints[failures % endpoints.length]!}/v3/kv/${method}`, {
        method: 'POST',
        body: JSON.stringify(Object.fromEntries(encoded)),
        signal: AbortSignal.timeout(timeoutMs),
      })
      if (statusCode !== 200) throw new Error(`etcd's ${method} failed with ${statusCode}: ${await body.text()}`)
      return (await body.json()) as GatewayResponse
    } catch (error) {
      failures++
      throw error
    }
  }
  return {
    async put(key, value) {
      const { header } = await call('put', { key: Buffer.from(key), value: Buffer.from(value) }, PUT_TIMEOUT_MS)
      return Number(header.revision)
    },
    async createRevisions(prefix) {
      const { kvs = [] } = await call('range', rangeOf(prefix), LIST_TIMEOUT_MS)
      return kvs.map((entry) => Number(entry.create_revision))
    },
    close: async () => {},
  }
}
