// Detects disks that are full, too small for a snapshot, slow, or implausibly fast.
import { SNAPSHOT_SPARE_BYTES } from '../../../api/limits.ts'
import { machineOfMember } from '../../../api/stores.ts'
import {
  nameOf,
  note,
  problem,
  type DiagnosisInput,
  type DoctorCheck,
  type Finding,
  type NodeReport,
} from '../check.ts'
import { withLoadCaveat } from './load.ts'

export const disks: DoctorCheck = (view) => [
  ...fullOrSlowDisks(view),
  ...view.answering.flatMap((node) => snapshotSpace(node, view)),
]

/** The findings that can explain a warning in a member's log. */
export const fullOrSlowDisks: DoctorCheck = ({ answering, store }) => [
  ...answering.flatMap(space),
  ...speed(answering, store),
]

/** Several times the default reserve. */
const AMPLE_BYTES = 2 ** 30

function space(node: NodeReport): Finding[] {
  const [free, reserve] = [
    node.samples?.one('quorate_disk_free_bytes'),
    node.samples?.one('quorate_disk_reserve_bytes'),
  ]
  if (free === undefined || reserve === undefined || free > 2 * reserve) return []
  const name = nameOf(node)
  const lower = free >= AMPLE_BYTES ? 'if this reserve is not intended, lower it; otherwise ' : ''
  const remedy = `${lower}free up space on the disk of ${name}, or use a larger disk`
  const left = `${Math.floor(free / 1_048_576)} MiB are free, and --space-reserve is ${Math.floor(reserve / 1_048_576)} MiB`
  return free < reserve
    ? [
        problem(
          `the disk of ${name} is full`,
          `${left}; writes that add data fail if the disks of at least half of the voters are full`,
          remedy,
        ),
      ]
    : [problem(`the disk of ${name} is nearly full`, left, remedy)]
}

/** The stores on a machine can receive their snapshots one at a time, so only the largest one matters. */
function snapshotSpace(node: NodeReport, { answering, cluster, catalog }: DiagnosisInput): Finding[] {
  const [name, free] = [nameOf(node), node.samples?.one('quorate_disk_free_bytes')]
  const members = cluster?.members ?? []
  const stores = catalog !== undefined && 'stores' in catalog ? catalog.stores : []
  const [largest] = [
    // A member that is behind has a smaller state than the one that it will receive.
    ...(members.length > 1 ? answering.map(({ status }) => ({ what: 'the state', bytes: status?.dbBytes ?? 0 })) : []),
    ...stores
      .filter(({ machines }) => machines.length > 1 && machines.includes(name))
      .map((store) => ({ what: `the state of the store ${store.name}`, bytes: store.dbBytes ?? 0 })),
  ].sort((a, b) => b.bytes - a.bytes)
  if (free === undefined || largest === undefined) return []
  const arrived = members.find((member) => member.name === name)?.snapshotBytes ?? 0
  if (free + arrived >= largest.bytes + Math.min(largest.bytes, SNAPSHOT_SPARE_BYTES)) return []
  return [
    note(
      `the disk of ${name} has no space for a snapshot`,
      `${Math.floor(free / 1_048_576)} MiB are free, and ${largest.what} takes ${Math.ceil(largest.bytes / 1_048_576)} MiB; ` +
        `if ${name} falls too far behind, it needs space for a second state to catch up`,
      `free up space on the disk of ${name}, or use a larger disk`,
    ),
  ]
}

const SLOW_SYNC_SECONDS = 0.02
const IMPLAUSIBLE_SYNC_SECONDS = 0.000_02

/** A demotion would also help, but it reduces the failure tolerance. */
function relief(name: string, fastest: string, store: string | undefined): string {
  const transfer = `while it is the leader, run quorate transfer-leader ${fastest}`
  if (store === undefined) return `use a faster disk; ${transfer}`
  return `use a faster disk, or move the store: quorate store move ${store} ${machineOfMember(store, name)} MACHINE`
}

function speed(nodes: readonly NodeReport[], store: string | undefined): Finding[] {
  const means = nodes.flatMap((node) => {
    const mean = node.samples?.mean('quorate_log_sync_seconds')
    // The `slowness` check reports a disk that the node itself sees as slow.
    const isReported = node.status?.slow?.some(({ part }) => part === 'disk') === true
    return mean === undefined
      ? []
      : [{ node, name: nameOf(node), mean, isReported, isVoter: node.status?.role !== 'learner' }]
  })
  const best = Math.min(...means.map(({ mean }) => mean))
  const others = means.filter(({ isVoter }) => isVoter).sort((a, b) => a.mean - b.mean)
  return means.flatMap(({ node, name, mean, isReported }) => {
    if (isReported) return []
    if (mean < IMPLAUSIBLE_SYNC_SECONDS)
      return [
        note(
          `the disk of ${name} syncs suspiciously fast`,
          'it may be a RAM disk or ignore fsync, so a power failure could lose data',
          'check which device --data-dir is on',
        ),
      ]
    const fastest = others.find((other) => other.name !== name)?.name ?? 'NAME'
    const isWorse = means.length > 1 && mean > 3 * best
    if (mean < SLOW_SYNC_SECONDS || (means.length > 1 && !isWorse && mean < 5 * SLOW_SYNC_SECONDS)) return []
    return withLoadCaveat(
      node,
      problem(
        `the disk of ${name} is slow: ${Math.round(mean * 1_000)} ms per sync`,
        isWorse
          ? 'the other nodes are faster; while this node is the leader, every write waits for its disk'
          : 'every write waits for a disk sync',
        isWorse ? relief(name, fastest, store) : 'use faster disks, preferably SSDs',
      ),
    )
  })
}
