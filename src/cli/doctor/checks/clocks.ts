// Detects clock skew. Correctness does not depend on wall clocks, but log timestamps, certificates and `restore --at`
// do.
import { shortDuration } from '../../shared/units.ts'
import { nameOf, problem, type DoctorCheck } from '../check.ts'

/** Allows for the one-second resolution of the Date header and for response latency. */
const SKEW_MS_MAX = 5_000

/** Reports each clock that deviates from the median. The local clock breaks the tie if the number of nodes is even. */
export const clocks: DoctorCheck = ({ answering }) => {
  const nodes = answering.flatMap((node) =>
    node.aheadMs === undefined ? [] : [{ name: nameOf(node), aheadMs: node.aheadMs }],
  )
  const here = { name: 'this machine', aheadMs: 0 }
  const references = nodes.length % 2 === 0 ? [...nodes, here] : nodes
  const median =
    references.map(({ aheadMs }) => aheadMs).toSorted((a, b) => a - b)[Math.floor(references.length / 2)] ?? 0
  return [...nodes, here].flatMap(({ name, aheadMs }) => {
    const offMs = aheadMs - median
    if (Math.abs(offMs) < SKEW_MS_MAX) return []
    const skew = shortDuration(Math.round(Math.abs(offMs) / 1_000) * 1_000, 2)
    return [
      problem(
        nodes.length === 1
          ? `the clocks of ${nodes[0]!.name} and this machine differ by ${skew}`
          : `the clock of ${name} is ${skew} ${offMs < 0 ? 'behind' : 'ahead'}`,
        'timestamps in logs and backups are wrong, so "quorate restore --at" may select the wrong point in time',
        `synchronize the clock${nodes.length === 1 ? 's' : ` of ${name}`} with an NTP service such as chrony`,
      ),
    ]
  })
}
