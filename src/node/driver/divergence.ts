// Reports a leader whose log contradicts this member's committed entries (raft/divergence.ts), and decides when this
// member must stop.
import type { Divergence, NodeId } from '../../raft/index.ts'
import type { Logger } from '../ports.ts'

export class DivergenceReport {
  readonly #nameOf: (member: NodeId) => string
  readonly #logger: Logger
  #reportedTerm = 0

  constructor(nameOf: (member: NodeId) => string, logger: Logger) {
    this.#nameOf = nameOf
    this.#logger = logger
  }

  /** Logs the divergence once per term. Returns a fatal error once most members agree with that leader. */
  note(divergence: Divergence & { readonly isLasting: boolean }): Error | undefined {
    const leader = this.#nameOf(divergence.leader)
    const what = describe(leader, divergence)
    if (divergence.isLasting) {
      return Object.assign(
        new Error(`${what} Most members agree with ${leader}, so this member is stopping. ${ADVICE}`),
        {
          code: 'DIVERGED',
        },
      )
    }
    if (divergence.term > this.#reportedTerm) {
      this.#reportedTerm = divergence.term
      const { term, committed, shown } = divergence
      const message = `${what} This member does not follow ${leader}, and will stop if most members do.`
      this.#logger.error({ leader, term, committed, shown }, message)
    }
    return undefined
  }
}

const ADVICE =
  'Its data directory may hold the only copy of some acknowledged writes: keep it. The others continue without this member as long as they ' +
  'are a majority. Do not start it from an older copy of its directory, which lacks even more writes. Find out which member lost writes: ' +
  'usually one that was started from a copy or a machine snapshot of its disk.'

function describe(leader: string, { committed, shown }: Divergence): string {
  const theirs =
    shown.term === undefined
      ? `the log of ${leader} ends at entry ${shown.index}`
      : `${leader} has entry ${shown.index} of term ${shown.term}`
  return (
    `This member and the leader ${leader} have different histories: here entry ${committed.index} of term ${committed.term} is ` +
    `committed, but ${theirs}. One of the members has lost writes that it had acknowledged.`
  )
}
