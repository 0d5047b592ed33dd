// The bulk jobs of the isolation part, with the TypeScript client. go/isolation/bulk.go has the same ones for etcd.
import { randomBytes } from 'node:crypto'
import type * as Published from '../../../../src/client/index.ts'
import { keyName } from '../requests.ts'

export type JobName = 'listings' | 'writing-counts' | 'deletions' | 'import' | 'large-values'

export interface BulkOptions {
  readonly job: JobName
  readonly callers: number
  /** No call starts after this time, or after `callsMax` calls. */
  readonly seconds: number
  readonly callsMax: number
  readonly timeoutMs: number
  readonly valueBytes: number
  /** Calls on a range use these in rotation. */
  readonly prefixes: readonly string[]
  readonly keysPerPrefix: number
}

export interface BulkResult {
  /** Keys that successful calls have read, counted, written or deleted. */
  readonly keys: number
  readonly seconds: number
  readonly errors: readonly string[]
}

export const IMPORT_BATCH = 128
const LARGE_KEYS = 64

type Operations = typeof Published.op
/** Makes the call with this sequence number, and returns the number of keys that it processed. */
type BulkCall = (at: number) => Promise<number>

function callsOf(client: Published.Client, op: Operations, options: BulkOptions): Record<JobName, BulkCall> {
  const { timeoutMs, prefixes, keysPerPrefix } = options
  const values = Array.from({ length: IMPORT_BATCH }, () => randomBytes(options.valueBytes))
  const onPrefix =
    (call: (prefix: string) => Promise<number>): BulkCall =>
    async (at) => {
      const keys = await call(prefixes[at % prefixes.length]!)
      if (keys !== keysPerPrefix) throw new Error(`expected ${keysPerPrefix} keys, found ${keys}`)
      return keys
    }
  return {
    listings: onPrefix(async (prefix) => {
      let keys = 0
      for await (const entry of client.list({ prefix, timeoutMs })) if (entry.value.length > 0) keys++
      return keys
    }),
    'writing-counts': onPrefix(async (prefix) => {
      const txn = client.txn().then(op.count(prefix), op.put(`counted/${prefix}`, values[0]!))
      return Number((await txn.commit({ timeoutMs })).results[0])
    }),
    deletions: onPrefix(async (prefix) => (await client.deleteRange({ prefix, timeoutMs })).deleted),
    async import(at) {
      const puts = values.map((value, offset) => op.put(keyName(at * IMPORT_BATCH + offset, 'import/'), value))
      const txn = client.txn().then(...puts)
      await txn.commit({ timeoutMs })
      return puts.length
    },
    async 'large-values'(at) {
      const key = keyName(at % LARGE_KEYS, 'large/')
      await client.put(key, values[at % values.length]!, { timeoutMs })
      await client.get(key, { timeoutMs })
      return 1
    },
  }
}

/** Each caller makes its next call as soon as the previous one completes. */
export async function runBulk(client: Published.Client, op: Operations, options: BulkOptions): Promise<BulkResult> {
  const call = callsOf(client, op, options)[options.job]
  const startMs = performance.now()
  const seconds = (): number => (performance.now() - startMs) / 1_000
  const errors: string[] = []
  let [calls, keys] = [0, 0]
  const caller = async (): Promise<void> => {
    while (calls < options.callsMax && seconds() < options.seconds) {
      await call(calls++).then(
        (processed) => (keys += processed),
        (error: unknown) => errors.push(String(error)),
      )
    }
  }
  await Promise.all(Array.from({ length: options.callers }, caller))
  return { keys, seconds: seconds(), errors }
}
