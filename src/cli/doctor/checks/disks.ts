// Detects disks that are full, slow, or implausibly fast.
import { nameOf, note, problem } from '../check.ts'
import type { DoctorCheck, Finding, NodeReport } from '../check.ts'

export const disks: DoctorCheck = ({ answering }) => [...answering.flatMap(space), ...speed(answering)]

function space(node: NodeReport): Finding[] {
  const [free, reserve] = [
    node.samples?.one('quorate_disk_free_bytes'),
    node.samples?.one('quorate_disk_reserve_bytes'),
  ]
  if (free === undefined || reserve === undefined || free > 2 * reserve) return []
  const name = nameOf(node)
  const remedy = `free some space on the disk of ${name}, or use a larger one`
  const left = `${Math.floor(free / 1_048_576)} MiB are free`
  return free < reserve
    ? [
        problem(
          `the disk of ${name} is full`,
          `${left}: it cannot lead, and with a majority like this writes fail`,
          remedy,
        ),
      ]
    : [problem(`the disk of ${name} is nearly full`, left, remedy)]
}

const SLOW_SYNC_SECONDS = 0.02
const IMPLAUSIBLE_SYNC_SECONDS = 0.000_02

function speed(nodes: readonly NodeReport[]): Finding[] {
  const means = nodes.flatMap((node) => {
    const mean = node.samples?.mean('quorate_log_sync_seconds')
    return mean === undefined ? [] : [{ name: nameOf(node), mean }]
  })
  const best = Math.min(...means.map(({ mean }) => mean))
  return means.flatMap(({ name, mean }) => {
    if (mean < IMPLAUSIBLE_SYNC_SECONDS)
      return [
        note(
          `the disk of ${name} stores data suspiciously quickly`,
          'it may be in memory, or report data as stored that a power cut would lose',
          'check where --data-dir is',
        ),
      ]
    const isWorse = means.length > 1 && mean > 3 * best
    if (mean < SLOW_SYNC_SECONDS || (means.length > 1 && !isWorse && mean < 5 * SLOW_SYNC_SECONDS)) return []
    return [
      problem(
        `the disk of ${name} is slow: ${Math.round(mean * 1_000)} ms for a write`,
        isWorse
          ? 'the others are quicker. While this node leads, each write waits for its disk'
          : 'each write waits for disks',
        isWorse
          ? `use a quicker disk, or let it not count: quorate member demote ${name}`
          : 'use quicker disks, best SSDs',
      ),
    ]
  })
}
