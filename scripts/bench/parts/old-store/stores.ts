// How each store is configured, written and read while it ages. Both keep the same number of revisions.
import type * as Published from '../../../../src/client/index.ts'
import { etcd3Connector, rangeOf } from '../../load/etcd3.ts'
import type { System } from '../../systems/system.ts'
import type { Changes } from './churn.ts'

/** A client of one node. */
export interface AgingClient {
  /** Applies the changes in one transaction, and returns its revision. */
  commit(changes: Changes): Promise<number>
  /** Reads the first entries under a prefix with their values, and returns their keys. */
  list(prefix: string, limit: number): Promise<string[]>
  /** Removes the history before a revision. Undefined if the store does so automatically. */
  compact?(revision: number): Promise<unknown>
  /** Returns unused space to the file system. Undefined if the store does so automatically. */
  defragment?(): Promise<unknown>
  close(): Promise<void>
}

export interface AgingStore {
  readonly system: System
  readonly flags: readonly string[]
  /** The directory with keys and history but no Raft log, relative to the data directory. */
  readonly stateFolder: string
  /** The names of the metrics for the current revision and the oldest one. */
  readonly revisionMetrics: readonly [string, string]
  connect(url: string): AgingClient
}

/** A slow read is a result, not a failure. */
const TIMEOUT_MS = 60_000

export async function agingQuorate(system: System, revisions: number): Promise<AgingStore> {
  const { Client, op }: typeof Published = await import(system.clientModule!)
  const connect = (url: string): AgingClient => {
    const client = new Client({ endpoints: url, followAdvertised: false, timeoutMs: TIMEOUT_MS })
    return {
      async commit({ deletions, puts }) {
        const steps = [...deletions.map((key) => op.delete(key)), ...puts.map(([key, value]) => op.put(key, value))]
        return (
          await client
            .txn()
            .then(...steps)
            .commit()
        ).revision
      },
      list: async (prefix, limit) => (await client.page({ prefix, limit })).entries.map(({ keyText }) => keyText),
      close: () => client.close(),
    }
  }
  return {
    system,
    flags: ['--history-revisions', String(revisions)],
    stateFolder: 'groups/0/state',
    revisionMetrics: ['quorate_revision', 'quorate_compact_revision'],
    connect,
  }
}

/**
 * etcd compacts automatically only every five minutes, so the client does it, as Kubernetes does. With its default of
 * 100,000 entries between snapshots, it would keep the log of all these transactions, and read it at every start.
 */
export function agingEtcd(system: System, module: string, revisions: number): AgingStore {
  const connect = (url: string): AgingClient => {
    const client = etcd3Connector(module, [url])()
    return {
      async commit({ deletions, puts }) {
        const success = [
          ...deletions.map((key) => ({ request_delete_range: { key: Buffer.from(key) } })),
          ...puts.map(([key, value]) => ({ request_put: { key: Buffer.from(key), value } })),
        ]
        return Number((await client.kv.txn({ success })).header.revision)
      },
      list: async (prefix, limit) =>
        (await client.kv.range({ ...rangeOf(prefix), limit })).kvs.map(({ key }) => key.toString()),
      compact: (revision) => client.kv.compact({ revision, physical: true }),
      defragment: () => client.maintenance.defragment(),
      close: async () => client.close(),
    }
  }
  return {
    system,
    flags: ['--snapshot-count', String(revisions)],
    stateFolder: 'member/snap',
    revisionMetrics: ['etcd_debugging_mvcc_current_revision', 'etcd_debugging_mvcc_compact_revision'],
    connect,
  }
}
