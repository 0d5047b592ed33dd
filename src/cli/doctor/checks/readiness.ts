// Detects nodes whose readiness checks fail.
import { nameOf, problem } from '../check.ts'
import type { Check, Finding, NodeFacts } from '../check.ts'

export const readiness: Check = ({ answering }) => answering.flatMap(unready)

const unready = (node: NodeFacts): Finding[] =>
  Object.entries(node.unready ?? {})
    // Other checks report these.
    .filter(([check]) => check !== 'leader' && check !== 'disk')
    .map(([check, reason]) => problem(`${nameOf(node)} is not ready: ${check}`, reason, 'see the log of this node'))
