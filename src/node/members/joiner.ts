// Runs on a new member. It sends join requests to the known members until it is part of the configuration.
import { messageOf } from '../../lib/errors.ts'
import type { RaftNode } from '../../raft/index.ts'
import { isMember as isInConfiguration } from '../../raft/quorum.ts'
import type { Clock, Logger, PeerTransport, Timer } from '../ports.ts'
import type { Roster } from './roster.ts'

const ASK_EVERY_MS = 500
const ASK_TIMEOUT_MS = 10_000

export interface JoinerParts {
  readonly roster: Roster
  readonly raft: RaftNode
  readonly transport: Pick<PeerTransport, 'hello' | 'control'>
  readonly clock: Clock
  readonly logger: Logger
  readonly isRejoining: boolean
}

export class Joiner {
  readonly #parts: JoinerParts
  #timer: Timer | undefined
  #turn = 0
  #reason = 'it has not reached a member yet'

  constructor(parts: JoinerParts) {
    this.#parts = parts
  }

  /**
   * Whether this node is a member as of the last applied entry. Being in the log is not enough: that entry may never be
   * committed, and the next leader would then not know this node.
   */
  get isDone(): boolean {
    const { raft, roster } = this.#parts
    return isInConfiguration(roster.configuration.confState, raft.id)
  }

  /** Why this node is not a member yet. */
  get reason(): string {
    return this.#reason
  }

  start(): void {
    this.#timer = this.#parts.clock.after(0, () => void this.#ask())
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  async #ask(): Promise<void> {
    const { roster, transport, clock, logger, isRejoining } = this.#parts
    const { id, name, peer } = roster.self
    const connected = roster.contacts.filter((known) => known.id !== id && transport.hello(known.id) !== undefined)
    const member = connected[this.#turn++ % Math.max(1, connected.length)]
    if (member !== undefined) {
      const reason = await transport
        .control(member.id, 'join', { id, name, peer, isRejoining }, ASK_TIMEOUT_MS)
        .then(rejectionIn, messageOf)
      if (reason === undefined) this.#reason = 'it is waiting for a snapshot from the leader'
      else if (reason !== this.#reason) {
        this.#reason = reason
        logger.warn({}, `this node is not a member of the cluster yet: ${reason}`)
      }
    }
    if (this.#timer === undefined) return
    if (this.isDone) logger.info({}, 'this node has joined the cluster')
    else this.#timer = clock.after(ASK_EVERY_MS, () => void this.#ask())
  }
}

/** Extracts the error message from a control response, if it is an error. */
function rejectionIn(response: unknown): string | undefined {
  const { detail } = (response ?? {}) as { readonly detail?: unknown }
  return typeof detail === 'string' ? detail : undefined
}
