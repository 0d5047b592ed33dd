// Implements the incarnation rule: a member becomes active only after a majority of the *other* members has durably
// recorded its incarnation, the random id of its data directory. A member that has lost its data has a new incarnation
// and is rejected. This prevents it from voting twice in a term or forgetting what it has acknowledged.
import { INCARNATION } from '../../lib/identifiers.ts'
import type { NodeId } from '../../raft/index.ts'
import type { IncarnationRegistry, Logger, PeerTransport } from '../ports.ts'

/**
 * The number of other members that must register this one: 0 of 0, 1 of 1, 2 of 2, 3 of 4. A sole member registers
 * itself immediately and durably, so that after a restart it does not wait for members that have joined since.
 */
export const registrationsNeeded = (others: number): number => (others === 0 ? 0 : Math.floor(others / 2) + 1)

export type RegisterResponse = { readonly isRegistered: boolean }

const ASK_TIMEOUT_MS = 2_000

export class IncarnationRegistration {
  readonly #registry: IncarnationRegistry
  readonly #others: readonly NodeId[]
  readonly #transport: Pick<PeerTransport, 'control'>
  readonly #log: Logger
  readonly #registeredBy = new Set<NodeId>()
  readonly #asking = new Set<NodeId>()
  #isDone: boolean

  constructor(
    registry: IncarnationRegistry,
    others: readonly NodeId[],
    transport: Pick<PeerTransport, 'control'>,
    log: Logger,
  ) {
    this.#registry = registry
    this.#others = others
    this.#transport = transport
    this.#log = log
    this.#isDone = registry.isRegistered
  }

  get isDone(): boolean {
    return this.#isDone
  }

  /**
   * Asks the members that have not registered this node yet. Resolves when all requests have completed or failed.
   * Repeat until `isDone`.
   */
  async ask(): Promise<'registered' | 'waiting' | { readonly rejectedBy: NodeId }> {
    if (this.#isDone) return 'registered'
    const open = this.#others.filter((id) => !this.#registeredBy.has(id) && !this.#asking.has(id))
    const responses = await Promise.all(open.map((id) => this.#askOne(id)))
    if (responses.includes('refused')) return { rejectedBy: open[responses.indexOf('refused')]! }
    if (this.#registeredBy.size < registrationsNeeded(this.#others.length)) return 'waiting'
    await this.#registry.markRegistered()
    this.#isDone = true
    return 'registered'
  }

  async #askOne(id: NodeId): Promise<'registered' | 'refused' | 'silent'> {
    this.#asking.add(id)
    try {
      const response = await this.#transport.control(
        id,
        'register',
        { incarnation: this.#registry.own },
        ASK_TIMEOUT_MS,
      )
      if (!isRegisterResponse(response)) return 'silent'
      if (!response.isRegistered) return 'refused'
      this.#registeredBy.add(id)
      return 'registered'
    } catch (error) {
      this.#log.debug({ peer: id, error: String(error) }, 'failed to register with a member; retrying')
      return 'silent'
    } finally {
      this.#asking.delete(id)
    }
  }
}

/** Registers the first incarnation of a member and rejects any other. */
export async function registerIncarnation(
  registry: IncarnationRegistry,
  member: NodeId,
  incarnation: string,
): Promise<RegisterResponse> {
  if (!INCARNATION.test(incarnation)) throw new Error('invalid incarnation: expected 32 hex digits')
  const known = registry.get(member)
  if (known === undefined) await registry.record(member, incarnation)
  return { isRegistered: known === undefined || known === incarnation }
}

const isRegisterResponse = (value: unknown): value is RegisterResponse =>
  typeof value === 'object' && value !== null && 'isRegistered' in value && typeof value.isRegistered === 'boolean'
