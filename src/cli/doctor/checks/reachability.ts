// Detects endpoints that are unreachable from this machine.
import { isSameEndpoint, note, problem } from '../check.ts'
import type { DoctorCheck } from '../check.ts'

/** Skips members that the leader cannot reach either, because the `members` check reports them. */
export const reachability: DoctorCheck = ({ nodes, cluster }) =>
  nodes
    .filter(({ status, refusal, endpoint }) => {
      const member = cluster?.members.find(({ url }) => isSameEndpoint(url, endpoint))
      return status === undefined && refusal === undefined && member?.reachable !== false
    })
    .map(({ endpoint, isAdvertised, failure = 'there was no answer in time' }) => {
      const runs = cluster?.members.find(({ url, reachable }) => isSameEndpoint(url, endpoint) && reachable === true)
      // This is normal for a node in a container or behind a proxy.
      if (isAdvertised === true && runs !== undefined)
        return note(
          `${runs.name} runs, but ${endpoint} does not answer here`,
          failure,
          `if there are clients here, start ${runs.name} with an --advertise that they reach`,
        )
      return problem(
        `${endpoint} does not answer`,
        failure,
        'start the node; if it runs, its port is not reachable from here: clients on this machine cannot use it either',
      )
    })
