// Finds members whose address has changed, by asking the reachable members and the configured seed addresses. One
// address that leads to any member is enough, even if all members have moved.
import type { Clock, PeerTransport } from '../ports.ts'
import { parseDiscoveryResponse, isMember } from './discovery.ts'
import type { Roster } from './roster.ts'

const SEARCH_EVERY_MS = 2_000
const ASK_TIMEOUT_MS = 2_000

export interface MemberFinderParts {
  readonly clusterId: string
  readonly roster: Roster
  readonly transport: Pick<PeerTransport, 'hello' | 'control' | 'introduce'>
  readonly clock: Clock
  /** Seed addresses, as host:port. */
  readonly seedAddresses: readonly string[]
}

export class MemberFinder {
  readonly #parts: MemberFinderParts
  #nextMs: number
  #isSearching = false

  constructor(parts: MemberFinderParts) {
    this.#parts = parts
    this.#nextMs = parts.clock.now() + SEARCH_EVERY_MS
  }

  /** Called periodically. */
  sweep(): void {
    const { clock } = this.#parts
    if (this.#isSearching || clock.now() < this.#nextMs || this.#missing().length === 0) return
    this.#isSearching = true
    void this.#search().finally(() => {
      this.#isSearching = false
      this.#nextMs = clock.now() + SEARCH_EVERY_MS
    })
  }

  #missing(): readonly string[] {
    const { roster, transport } = this.#parts
    return roster.others.map(({ id }) => id).filter((id) => transport.hello(id) === undefined)
  }

  async #search(): Promise<void> {
    const { roster, transport, seedAddresses } = this.#parts
    const connected = roster.others.filter(({ id }) => transport.hello(id) !== undefined)
    await Promise.allSettled([
      ...connected.map(async ({ id }) => this.#learn(await transport.control(id, 'addresses', {}, ASK_TIMEOUT_MS))),
      ...seedAddresses.map((address) => this.#probe(address)),
    ])
  }

  async #probe(address: string): Promise<void> {
    const { transport, roster, clusterId, clock } = this.#parts
    const response = await transport.introduce(address, { name: roster.self.name }, ASK_TIMEOUT_MS)
    const found = parseDiscoveryResponse(response)
    if (found?.clusterId !== clusterId || found.id === roster.self.id) return
    const member = { id: found.id, name: found.name, peer: address }
    // A node that has not joined yet has an old member list, and all of those members may have been replaced.
    if (roster.isWaiting && roster.find(found.id) === undefined) roster.meet(member, clock.now())
    this.#learn([member])
  }

  /**
   * Updates only the addresses of disconnected members, so that a second-hand report never replaces a working address.
   */
  #learn(members: unknown): void {
    if (!Array.isArray(members)) return
    const missing = this.#missing()
    for (const member of members)
      if (isMember(member) && missing.includes(member.id)) this.#parts.roster.learn(member.id, member.peer)
  }
}
