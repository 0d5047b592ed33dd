// Records the membership requests of operators and checks their outcome: responses are correct, a rejected request
// changes nothing, and no voter is removed without a request.
import { unreachable } from '../../../src/lib/assert.ts'
import type { MemberChange, MembersAnswer } from '../../../src/api/json/members.ts'
import type { LogIndex } from '../../../src/raft/index.ts'
import type { Configuration, Configurations } from './configurations.ts'
import type { World } from './world.ts'

export interface MembershipRequest {
  readonly order: MemberChange
  /** The first node had applied so much. */
  readonly after: LogIndex
  isRefused: boolean
}

interface Departure {
  readonly name: string
  readonly configuration: Configuration
  /** The orders that may have led to it: all that were given by then and not refused. */
  readonly reasons: readonly MembershipRequest[]
}

export class MembershipLedger {
  readonly #world: World
  readonly #configurations: Configurations
  #given: MembershipRequest[] = []
  /** Names under which a machine without its disk came back. */
  readonly #rejoined = new Set<string>()
  readonly #departures: Departure[] = []

  constructor(world: World, configurations: Configurations) {
    this.#world = world
    this.#configurations = configurations
  }

  onRejoined(name: string): void {
    this.#rejoined.add(name)
  }

  onGiven(order: MemberChange, after: LogIndex): MembershipRequest {
    const given = { order, after, isRefused: false }
    this.#given.push(given)
    return given
  }

  /** A log has a configuration for the first time. */
  onSeen(configuration: Configuration, before: Configuration): void {
    const { confState, index } = configuration
    if (before.isWithdrawn) return
    const left = before.confState.voters.filter((id) => !confState.voters.includes(id))
    for (const id of left) {
      const name = before.members.find((member) => member.id === id)?.name ?? id
      const reasons = this.#given.filter(({ order, isRefused }) => !isRefused && mayDrop(order, name))
      if (reasons.length === 0 && !this.#rejoined.has(name))
        this.#world.violate(`entry ${index} drops the voter ${name}, which nobody has ordered`)
      if (!this.#rejoined.has(name)) this.#departures.push({ name, configuration, reasons })
    }
  }

  onRejected(given: MembershipRequest, code: string): void {
    given.isRefused = true
    const wrong = this.#departures.find(
      ({ configuration, reasons }) => !configuration.isWithdrawn && reasons.every(({ isRefused }) => isRefused),
    )
    if (wrong !== undefined)
      this.#world.violate(
        `the order to ${textOf(given.order)} is refused (${code}), and entry ${wrong.configuration.index} drops the voter ${wrong.name}`,
      )
  }

  /** Some configuration since the order was given is as the answer says. */
  onAnswered({ order, after }: MembershipRequest, response: MembersAnswer): void {
    const { committed } = this.#configurations
    const first = committed.findLastIndex(({ index }) => index <= after)
    if (committed.slice(first).some((configuration) => isDone(order, response, configuration))) return
    this.#world.violate(
      `the order to ${textOf(order)} is answered ${JSON.stringify(response)}, and it is not carried out`,
    )
  }
}

const mayDrop = (order: MemberChange, name: string): boolean => order.action !== 'promote' && order.names.includes(name)

function isDone(
  order: MemberChange,
  response: MembersAnswer,
  { members, confState, membership }: Configuration,
): boolean {
  if (confState.votersOutgoing.length > 0 || confState.voters.length !== response.voters) return false
  const named = members.filter(({ name }) => order.names.includes(name))
  switch (order.action) {
    case 'remove':
      return named.length === 0
    case 'promote':
      return named.every(({ id }) => confState.voters.includes(id))
    case 'demote':
      return !named.some(({ id }) => confState.voters.includes(id))
    case 'replace':
      return membership?.successions.some(({ successor }) => successor === order.by) === true
    default:
      return unreachable(order)
  }
}

export const textOf = (order: MemberChange): string =>
  `${order.action} ${order.names.join(' and ')}${order.action === 'replace' ? ` by ${order.by}` : ''}`
