// Runs the YCSB core workloads A, B and C on Quorate over HTTP, on Quorate through etcd's Go client, and on etcd. All
// three get the same sequence of operations.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { whole } from '../format.ts'
import { operationSequence, ZIPFIAN_CONSTANT } from '../load/zipfian.ts'
import { Results } from './comparison/results.ts'
import { Comparison } from './comparison/rounds.ts'
import { Testbed } from './comparison/testbed.ts'
import type { BenchContext, Part, PartResult } from './part.ts'

const CALLERS = 256
/** A YCSB record has ten fields of 100 bytes. */
const RECORDS = { keys: 10_000, valueBytes: 1_000 }
/** The generators repeat the sequence when they reach its end. */
const SEQUENCE_LENGTH = 100_000

const WORKLOADS = [
  { name: 'A: 50 % updates', readShare: 0.5 },
  { name: 'B: 5 % updates', readShare: 0.95 },
  { name: 'C: only reads', readShare: 1 },
]

const NOTES = [
  `${whole(RECORDS.keys)} records of ${whole(RECORDS.valueBytes)} bytes, ${CALLERS} callers, scrambled Zipfian keys with the constant ${ZIPFIAN_CONSTANT}, linearizable reads.`,
  `Differences from YCSB itself: the load comes from wrk and etcd's Go client instead of its Java client; a record is one opaque value, so an update replaces all of it instead of one field; keys have 16 bytes; a run lasts a fixed time and repeats a sequence of ${whole(SEQUENCE_LENGTH)} operations.`,
]

export const ycsb: Part = {
  name: 'ycsb',
  runs: 'default',
  summary: 'YCSB workloads A, B and C with Zipfian keys',
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const testbed = new Testbed(context, RECORDS)
  try {
    const ours = await testbed.start(context.quorate, 'quorate')
    const etcd = await testbed.start(context.etcd, 'etcd')
    const workloads = WORKLOADS.map(({ name, readShare }, at) => {
      const sequenceFile = join(testbed.folder, `sequence-${at}`)
      const sequence = operationSequence({ length: SEQUENCE_LENGTH, keys: RECORDS.keys, readShare, seed: at + 1 })
      writeFileSync(sequenceFile, `${sequence.join('\n')}\n`)
      const call = { op: 'sequence', sequenceFile, clients: CALLERS } as const
      const theirs = testbed.go(etcd, call)
      const http = testbed.wrk(ours, { kind: 'sequence', sequenceFile, connections: CALLERS })
      return [
        { name: `${name}, HTTP`, trials: [http, theirs] },
        { name: `${name}, etcd's Go client`, trials: [testbed.go(ours, call), theirs] },
      ]
    })
    const rows = workloads.flat()
    const comparison = new Comparison(context, 'ycsb', testbed)
    await comparison.run(rows, { warmUpSeconds: context.seconds, hasLeadIn: false })
    const table = new Results(comparison.samples).rateTable('Throughput', ['Quorate', 'etcd'], rows)
    return { title: 'YCSB', tables: [table], ...comparison.summary(NOTES) }
  } finally {
    await testbed.stop()
  }
}
