// Detects endpoints that are unreachable from this machine.
import { isSameEndpoint, note, problem, type DoctorCheck } from '../check.ts'

/** Skips members that the leader cannot reach either, because the `members` check reports them. */
export const reachability: DoctorCheck = ({ nodes, cluster }) =>
  nodes
    .filter(({ status, refusal, endpoint }) => {
      const member = cluster?.members.find(({ url }) => isSameEndpoint(url, endpoint))
      return status === undefined && refusal === undefined && member?.reachable !== false
    })
    .map(({ endpoint, isAdvertised, failure = 'the request timed out' }) => {
      const runs = cluster?.members.find(({ url, reachable }) => isSameEndpoint(url, endpoint) && reachable === true)
      // This is normal for a node in a container or behind a proxy.
      if (isAdvertised === true && runs !== undefined)
        return note(
          `${runs.name} is running, but ${endpoint} is unreachable from this machine`,
          failure,
          `if clients run on this machine, start ${runs.name} with an --advertise URL that they can reach`,
        )
      return problem(
        `${endpoint} does not respond`,
        failure,
        'start the node; if it is running, check the network, because clients on this machine cannot reach it either',
      )
    })
