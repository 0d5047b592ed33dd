// Bootstrap of a process with an empty data directory: it contacts its configured addresses until a running cluster
// responds. As with `--when-lost rejoin`, it may replace a lost member without an operator's request.
import type { Clock, MemberInfo } from '../../../src/node/ports.ts'
import { parseDiscoveryResponse } from '../../../src/node/members/discovery.ts'
import type { SimulatedTransport } from './simulated-transport.ts'

const ASK_TIMEOUT_MS = 1_000
const ASK_EVERY_MS = 500

/** What a new member knows of the cluster that it joins. */
export interface Destination {
  readonly members: readonly MemberInfo[]
  readonly isRejoining: boolean
}

/** `seedAddresses` is called for each round: an operator may correct the addresses. */
export async function findCluster(
  transport: SimulatedTransport,
  clock: Clock,
  seedAddresses: () => readonly string[],
): Promise<Destination> {
  for (;;) {
    for (const address of seedAddresses()) {
      const response = await transport
        .introduce(address, { name: transport.name }, ASK_TIMEOUT_MS)
        .catch(() => undefined)
      const found = parseDiscoveryResponse(response)
      if (found?.isFormed !== true || (found.place === 'taken' && found.isPresent)) continue
      return { members: found.members, isRejoining: true }
    }
    await new Promise<void>((resolve) => void clock.after(ASK_EVERY_MS, resolve))
  }
}
