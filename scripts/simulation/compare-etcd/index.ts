// Differential test against a real etcd: runs the same random operations on both stores and prints every difference in
// their responses. Run it with `npm run compare-etcd -- --operations 500 --seed 1`.
import { isDeepStrictEqual } from 'node:util'
import { parseCommandLine } from '../../command-line.ts'
import { Draw, type OperationResult, type Event, type Operation } from './operations.ts'
import { startEtcd, startQuorateAsEtcd, type DriveMode } from './etcd.ts'
import { startQuorate } from './quorate.ts'

const HELP = `npm run compare-etcd -- [--operations 500] [--seed 1] [--port 23790] [--wire] [--gateway]

Runs the same random operations on etcd (Debian: apt-get install etcd-server) and on a cluster of three Quorate nodes, and
compares every answer. The ports PORT and PORT + 1 on loopback are etcd's. With --wire, both are asked over gRPC, and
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
try {
  let revision = 1
  let compacted = 0
  for (let done = 0; done < operations; done++) {
    const operation = draw.operation(revision, compacted)
    const theirs = await etcd.perform(operation)
    const ours = await quorate.perform(operation)
    const isRefused = 'error' in theirs
    count(`${operation.op}${isRefused ? `: ${theirs.error}` : ''}`)
    if (!isDeepStrictEqual(theirs, ours)) {
      if (
        isLongerWatch(operation, theirs, ours) ||
        isDeepStrictEqual(theirs, withoutDeletesAt(compacted, operation, ours))
      )
        known++
      else report(operation, theirs, ours)
    }
    if (!isRefused) revision = theirs.revision
    if (operation.op === 'compact' && !isRefused) compacted = operation.revision
  }
} finally {
  await Promise.all([etcd.close(), quorate.close()])
}
for (const [what, times] of [...counts].sort(([a], [b]) => (a < b ? -1 : 1)))
  process.stdout.write(`${String(times).padStart(6)}  ${what}\n`)
process.stdout.write(`${operations} operations, seed ${values.seed}: ${differences} differences, ${known} known\n`)
process.exitCode = differences === 0 ? 0 : 1

function count(what: string): void {
  counts.set(what, (counts.get(what) ?? 0) + 1)
}

/**
 * Known difference: Quorate serves a watch from a compacted revision if none of its keys' events were compacted
 * (README.md).
 */
function isLongerWatch(operation: Operation, theirs: OperationResult, ours: OperationResult): boolean {
  return operation.op === 'watch' && 'error' in theirs && theirs.error === 'compacted' && !('error' in ours)
}

/**
 * Known difference: in a watch that starts at the compacted revision, older etcd releases omit that revision's deletes
 * (README.md).
 */
function withoutDeletesAt(compacted: number, operation: Operation, response: OperationResult): OperationResult {
  if (operation.op !== 'watch' || 'error' in response || response.events === undefined) return response
  const isKept = ({ kind, entry }: Event): boolean => kind === 'put' || entry.modRevision !== compacted
  return { ...response, events: response.events.filter(isKept) }
}

function report(operation: Operation, theirs: OperationResult, ours: OperationResult): void {
  differences++
  process.stdout.write(`DIFFERENT ${JSON.stringify(operation)}\n  etcd    ${JSON.stringify(theirs)}\n`)
  process.stdout.write(`  quorate ${JSON.stringify(ours)}\n`)
}
