// Writes the same keys to either store, in transactions and with the store's own client.
import { runClientLoad } from './client-run.ts'
import { runGoLoad } from './go-load.ts'
import { assertClean } from './load-result.ts'
import { fillKeysOf } from './requests.ts'

export interface DataSet {
  readonly keys: number
  readonly valueBytes: number
}

/** Concurrent transactions. */
const CALLERS = 8

export async function fillQuorate(endpoints: readonly string[], data: DataSet): Promise<void> {
  assertClean('filling Quorate', await runClientLoad({ ...data, endpoints, kind: 'fill', callers: CALLERS }))
}

/** `program` is the load generator with etcd's Go client. */
export async function fillEtcd(program: string, endpoint: string, data: DataSet): Promise<void> {
  const batch = fillKeysOf(data.valueBytes)
  assertClean('filling etcd', await runGoLoad(program, { ...data, endpoint, op: 'fill', clients: CALLERS, batch }))
}
