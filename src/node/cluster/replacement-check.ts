// Keeps a backup that was restored on several machines from becoming several clusters. Before a restored node first
// takes part in Raft, it asks the addresses of the lost members. It gives way to a replacement that serves there, and
// to one that is still asking and has a lower cluster id.
//
// Each node listens before it asks, so of two nodes at least one reaches the other, and both learn the result from that
// exchange. The lowest id gives way only to a cluster that serves, so they never all stop.
import { fatalError } from '../errors.ts'
import { parseDiscoveryResponse, type DiscoveryResponse } from '../members/discovery.ts'
import type { LostClusterFencingParts } from './lost-cluster-fencing.ts'

/** An address that drops packets delays the first start by this much. */
const ASK_TIMEOUT_MS = 5_000

/** A cluster, and the peer address of one of its nodes. */
interface Replacement extends Pick<DiscoveryResponse, 'clusterId' | 'name' | 'lostClusters' | 'isAsking'> {
  readonly peer: string
}

export class ReplacementCheck {
  readonly #parts: LostClusterFencingParts
  readonly #seedAddresses: readonly string[]
  #isAsking: boolean
  #winner: Replacement | undefined

  /**
   * @param seedAddresses The peers in the node's settings, which replacement machines may have instead of the old ones.
   * @param isDue Whether this node was created by a restore, and has never served.
   */
  constructor(parts: LostClusterFencingParts, seedAddresses: readonly string[], isDue: boolean) {
    this.#seedAddresses = seedAddresses
    this.#parts = parts
    this.#isAsking = isDue
  }

  /** Rejects with a fatal error if this node must give way. */
  async run(): Promise<void> {
    const { clusterId, lostClusters, roster, transport } = this.#parts
    const { name, peer: ownPeer } = roster.self
    const replacement: Replacement = { clusterId, name, peer: ownPeer, lostClusters, isAsking: true }
    const ask = async (peer: string): Promise<void> => {
      // Most lost members do not respond.
      const response = await transport.introduce(peer, { name, replacement }, ASK_TIMEOUT_MS).catch(() => undefined)
      const found = parseDiscoveryResponse(response)
      if (found !== undefined) this.#consider({ ...found, peer })
    }
    const lostAddresses = lostClusters.flatMap(({ members }) => members.map(({ peer }) => peer))
    await Promise.all([...new Set([...lostAddresses, ...this.#seedAddresses])].map(ask))
    if (this.#winner !== undefined) throw restoredTwice(this.#winner)
    this.#isAsking = false
  }

  get isAsking(): boolean {
    return this.#isAsking
  }

  /** Handles a discovery request, and returns the fields to add to the response. */
  onQuestion(body: unknown): Pick<DiscoveryResponse, 'isAsking'> {
    if (!this.#isAsking) return {}
    const { replacement } = body as { readonly replacement?: Replacement }
    if (replacement !== undefined) this.#consider(replacement)
    return { isAsking: true }
  }

  #consider(other: Replacement): void {
    const { clusterId, lostClusters } = this.#parts
    const isLost = (id: string): boolean => lostClusters.some((lost) => lost.clusterId === id)
    // An earlier replacement that was itself declared lost is fenced instead.
    if (isLost(other.clusterId) || !other.lostClusters.some((lost) => isLost(lost.clusterId))) return
    // The error must name the node that remains: one that serves, or else the lowest id.
    const rank = ({ isAsking, clusterId: id }: Pick<Replacement, 'isAsking' | 'clusterId'>): string =>
      isAsking ? id : ''
    if (rank(other) < rank(this.#winner ?? { isAsking: true, clusterId })) this.#winner = other
  }
}

const restoredTwice = ({ clusterId, name, peer }: Replacement): Error =>
  fatalError(
    'RESTORED_TWICE',
    `cluster ${clusterId} of ${name} at ${peer} was restored from the same lost cluster, and only one of the two may serve. ` +
      `Restore on one machine only. To join ${name}, move this node's data directory away, and start it with an empty one and --join ${peer}. ` +
      'Its restored data is kept',
  )
