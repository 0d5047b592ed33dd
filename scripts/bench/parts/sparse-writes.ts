// Measures memory after the soak's mix of reads and writes. An idle node, or one that has only been written to, hides
// memory that a write keeps alive among the garbage of reads.
import { strictEqual } from 'node:assert'
import type * as Published from '../../../src/client/index.ts'
import { CATALOG, ORDERS, READS } from '../../soak/pace.ts'
import { mebibytes, whole } from '../format.ts'
import { etcd3Connector } from '../load/etcd3.ts'
import { anonymousBytes } from '../measure.ts'
import { Testbed, type Subject } from './comparison/testbed.ts'
import { storesOf, type BenchContext, type Part, type PartResult } from './part.ts'
import { withRatioColumn } from './ratio-column.ts'

interface MixClient {
  put(key: string, value: string): PromiseLike<unknown>
  get(key: string): Promise<string | null | undefined>
  close(): unknown
}

const CALLERS = 4
const VALUE_BYTES = 100

export const sparseWrites: Part = {
  name: 'sparse-writes',
  runs: 'default',
  budgetSeconds: (context) => storesOf(context) * (5 + context.churn / 200),
  summary: 'memory after a load with 30 reads for each write',
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const stores = [context.quorate, context.etcd3 === undefined ? undefined : context.etcd, context.baseline]
  const results: { readonly name: string; readonly bytes: number[] }[] = []
  for (const store of stores.filter((one) => one !== undefined)) {
    const testbed = new Testbed(context, { keys: 0, valueBytes: 0 })
    try {
      const subject = (await testbed.start(store))!
      await runMix(await connect(subject, store.clientModule, context), context.churn)
      results.push({ name: store.name, bytes: subject.system.pids.map(anonymousBytes) })
    } finally {
      await testbed.stop()
    }
  }
  const cells = (select: typeof Math.max): string[] => results.map(({ bytes }) => mebibytes(select(...bytes)))
  const reads = READS.reduce((sum, count) => sum + count)
  const table = withRatioColumn({
    title: `After ${whole(context.churn)} puts, each followed by ${reads} gets`,
    head: ['', ...results.map(({ name }) => name)],
    rows: [
      [`Private memory of the largest node after a mixed load on ${ORDERS} keys, MiB`, ...cells(Math.max)],
      ['The same for the smallest node, MiB', ...cells(Math.min)],
    ],
    caption: `${CALLERS} callers send these requests to the leader without pauses, through Quorate's client or etcd3. They write values of ${VALUE_BYTES} bytes, and half of the gets read a document of ${CATALOG.length} bytes. The load runs once. Memory is read at its end, and includes garbage.`,
  })
  return { title: 'Memory after a mixed load', tables: [table], notes: [], raw: results }
}

async function connect({ system }: Subject, module: string | undefined, { etcd3 }: BenchContext): Promise<MixClient> {
  if (module === undefined) {
    const etcd = etcd3Connector(etcd3!, [system.urls[0]!])()
    return {
      put: (key, value) => etcd.put(key).value(value),
      get: (key) => etcd.get(key).string(),
      close: () => etcd.close(),
    }
  }
  const { Client }: typeof Published = await import(module)
  const client = new Client({ endpoints: system.urls })
  return {
    put: (key, value) => client.put(key, value),
    get: async (key) => (await client.get(key))?.text(),
    close: () => client.close(),
  }
}

async function runMix(client: MixClient, writes: number): Promise<void> {
  const call = async (_: unknown, caller: number): Promise<void> => {
    for (let round = caller; round < writes; round += CALLERS) {
      const [key, value] = [`orders/${round % ORDERS}`, String(round).padEnd(VALUE_BYTES)]
      await client.put(key, value)
      const read = async (_: unknown, nth: number): Promise<void> =>
        strictEqual(await client.get(nth % 2 ? key : 'catalog'), nth % 2 ? value : CATALOG)
      for (const length of READS) await Promise.all(Array.from({ length }, read))
    }
  }
  try {
    await client.put('catalog', CATALOG)
    await Promise.all(Array.from({ length: CALLERS }, call))
  } finally {
    await client.close()
  }
}
