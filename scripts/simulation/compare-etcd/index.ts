// Differential test against a real etcd: runs the same random operations on both stores and prints every difference in
// their responses. Run it with `npm run compare-etcd -- --operations 500 --seed 1`.
import { isDeepStrictEqual } from 'node:util'
import { timerNumberOf } from '../../../src/kv/tables/timer-rows.ts'
import { parseCommandLine } from '../../command-line.ts'
import { Draw, NO_LEASE, type OperationResult, type Operation } from './operations.ts'
import { startEtcd, startQuorateAsEtcd, type DriveMode } from './etcd.ts'
import { deletesNestedPut, isKnownDifference } from './known-differences.ts'
import { leaseId, startQuorate } from './quorate.ts'

const HELP = `npm run compare-etcd -- [--operations 500] [--seed 1] [--port 23790] [--wire] [--gateway]

Runs the same random operations on etcd (Debian: apt-get install etcd-server) and on a cluster of three Quorate nodes, and
compares every response. The ports PORT and PORT + 1 on loopback are etcd's. With --wire, both are called over gRPC, and
with --gateway through etcd's JSON gateway.
`

const values = parseCommandLine(HELP, {
  options: {
    operations: { type: 'string', default: '500' },
    seed: { type: 'string', default: '1' },
    port: { type: 'string', default: '23790' },
    wire: { type: 'boolean', default: false },
    gateway: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
})

/** Once the contents of the stores differ, most later responses do too. */
const DIFFERENCES_MAX = 10

const operations = Number(values.operations)
const port = Number(values.port)
const way: DriveMode = values.wire ? 'grpc' : values.gateway ? 'json' : 'half'
const draw = new Draw(Number(values.seed), way !== 'half')
const [etcd, quorate] = await Promise.all([
  startEtcd(port, port + 1, way),
  way === 'half' ? startQuorate() : startQuorateAsEtcd(way),
])
const counts = new Map<string, number>()
let differences = 0
let known = 0
let revision = 1
let compacted = 0
try {
  for (let done = 0; done < operations; done++) {
    const operation = draw.operation(revision, compacted)
    // A watch has no natural end, so it ends with the event of this put.
    if (operation.op === 'watch') await compare({ op: 'put', key: operation.range.from, value: 'end', lease: NO_LEASE })
    await compare(operation)
    if (differences >= DIFFERENCES_MAX) break
  }
} finally {
  await Promise.all([etcd.close(), quorate.close()])
}
for (const [what, times] of [...counts].sort(([a], [b]) => (a < b ? -1 : 1)))
  process.stdout.write(`${String(times).padStart(6)}  ${what}\n`)
process.stdout.write(
  `${[...counts.values()].reduce((a, b) => a + b, 0)} operations, seed ${values.seed}: ${differences} differences, ${known} known\n`,
)
process.exitCode = differences === 0 ? 0 : 1

async function compare(operation: Operation): Promise<void> {
  const ours = await quorate.perform(operation)
  const theirs = await expected(operation, ours)
  const isRejected = 'error' in theirs
  count(
    `${operation.op}${namesTimer(operation, ours) ? ' (id of a timer)' : ''}${isRejected ? `: ${theirs.error}` : ''}`,
  )
  if (!isDeepStrictEqual(theirs, ours)) {
    if (isKnownDifference(operation, theirs, ours, compacted)) known++
    else report(operation, theirs, ours)
  }
  if (!isRejected && theirs.lease !== undefined) draw.learn(theirs.lease)
  if (!isRejected) revision = theirs.revision
  if (operation.op === 'compact' && !isRejected) compacted = operation.revision
}

/** Returns etcd's result, except where README.md says that the script expects a different one. */
async function expected(operation: Operation, ours: OperationResult): Promise<OperationResult> {
  if (deletesNestedPut(operation)) return { error: 'duplicate-key' }
  if (operation.op === 'put-ttl' && !('error' in ours)) return await etcd.perform({ ...operation, lease: ours.lease })
  const isLongerWatch = operation.op === 'watch' && operation.revision < compacted && !('error' in ours)
  return await etcd.perform(isLongerWatch ? { ...operation, revision: compacted } : operation)
}

function namesTimer(operation: Operation, ours: OperationResult): boolean {
  const lease = 'lease' in operation ? operation.lease : 'lease' in ours ? ours.lease : undefined
  return timerNumberOf(leaseId(lease ?? NO_LEASE)) !== undefined
}

function count(what: string): void {
  counts.set(what, (counts.get(what) ?? 0) + 1)
}

function report(operation: Operation, theirs: OperationResult, ours: OperationResult): void {
  differences++
  process.stdout.write(`DIFFERENT ${JSON.stringify(operation)}\n  etcd    ${JSON.stringify(theirs)}\n`)
  process.stdout.write(`  quorate ${JSON.stringify(ours)}\n`)
}
