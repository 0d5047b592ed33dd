// Detects nodes whose readiness checks fail.
import { nameOf, problem, type DoctorCheck, type Finding, type NodeReport } from '../check.ts'

export const readiness: DoctorCheck = ({ answering }) => answering.flatMap(unready)

const unready = (node: NodeReport): Finding[] =>
  Object.entries(node.unready ?? {})
    // The `leadership` and `disks` checks report these two failures.
    .filter(([check]) => check !== 'leader' && check !== 'disk')
    .map(([check, reason]) => problem(`${nameOf(node)} is not ready: ${check}`, reason, 'check the log of this node'))
