// Runs on the leader and combines local and forwarded command groups into entries.
//
// An entry is normally closed at the end of the turn. While a log write is in progress, groups accumulate instead,
// because the next entry could not become durable any sooner, and one large entry is cheaper than several small ones.
// On a slow disk they do so only briefly, so that the peers can start and a renewal is stamped when it arrives.
// Group commit may keep an entry open slightly longer (group-commit.ts).
//
// An entry holds at most LIMITS.batchBytesMax and reads at most LIMITS.batchValueReadsMax values. A group is never
// split.
import { applyCostOf } from '../../api/operations/table.ts'
import { overloadedGroup } from '../../api/overload.ts'
import { encodeCommand, encodeEntry } from '../../api/codec/command-codec.ts'
import type { Command } from '../../api/commands.ts'
import type { GroupTag } from '../../api/log-entries.ts'
import { ByteWriter } from '../../lib/bytes.ts'
import type { Boot, LogIndex, NodeId, ProposeOutcome, Term } from '../../raft/index.ts'
import { GroupCommit } from './group-commit.ts'
import { LIMITS } from '../limits.ts'
import type { Clock, ForwardResponse, Timer } from '../ports.ts'

/** Encoded commands that stay together in one entry. */
export interface ProposalGroup {
  readonly body: Uint8Array
  readonly commands: number
  /** The apply cost of the commands, in units of one value read. */
  readonly valueReads: number
  /** The only term in which the group may be proposed. Undefined allows any term. */
  readonly term?: Term | undefined
}

interface WaitingGroup extends ProposalGroup {
  readonly tag: GroupTag
  readonly respond: (response: ForwardResponse) => void
}

/** The proposer's dependencies on the driver. */
export interface ProposerPort {
  readonly term: Term
  propose(data: Uint8Array): ProposeOutcome
  /** Reports, for metrics, that an entry was appended and that its first group had been waiting since `openedAtMs`. */
  onProposed?(proposal: { readonly index: LogIndex; readonly openedAtMs: number; readonly atMs: number }): void
  /** The cluster time to stamp on the entry. */
  readonly clusterTimeMs: number
  /** The wall-clock time to stamp on the entry. Undefined before cluster version 5. */
  readonly wallMs: number | undefined
  /** Whether a log write is in progress. Its completion requests another turn. */
  readonly isPersisting: boolean
  /** Schedules `close` for the end of this turn. */
  requestTurn(): void
}

/** How long an entry stays open for a log write that is in progress. */
const HOLD_MS_MAX = 50

export class Proposer {
  readonly #clock: Clock
  readonly #self: { readonly id: NodeId; readonly boot: Boot }
  readonly #port: ProposerPort
  readonly #groupCommit = new GroupCommit()
  #groups: WaitingGroup[] = []
  /** When the first waiting group arrived. */
  #openedAtMs = 0
  #waitingBytes = 0
  #waitingCommands = 0
  /** Requests a turn when the open entry has waited long enough. */
  #wait: Timer | undefined

  constructor(clock: Clock, self: { id: NodeId; boot: Boot }, port: ProposerPort) {
    this.#clock = clock
    this.#self = self
    this.#port = port
  }

  /** Adds a validated group to the open entry. */
  add(
    tag: GroupTag,
    { body, commands, valueReads, term }: ProposalGroup,
    respond: (response: ForwardResponse) => void,
  ): void {
    if (this.#groups.length === 0) this.#openedAtMs = this.#clock.now()
    this.#groups.push({ tag, body, commands, valueReads, term, respond })
    this.#waitingBytes += body.length
    this.#waitingCommands += commands
    this.#port.requestTurn()
  }

  /** Adds a command that the leader issues itself. Its result is discarded. */
  addOwn(command: Command, respond: (response: ForwardResponse) => void): void {
    const { id, boot } = this.#self
    const body = new ByteWriter()
    encodeCommand(body, command)
    const group = { body: body.finish(), commands: 1, valueReads: applyCostOf(command) }
    this.add({ member: id, boot, number: 0 }, group, respond)
  }

  /** Proposes the waiting groups, followed by an empty entry that only replicates the cluster time. */
  stamp(respond: (response: ForwardResponse) => void): void {
    this.#proposeAll()
    respond(this.#propose([]))
    this.#port.requestTurn()
  }

  get hasOpenEntry(): boolean {
    return this.#groups.length > 0
  }

  /** Called when this node has applied an entry. */
  onApplied(index: LogIndex): void {
    this.#groupCommit.applied(index, this.#clock.now())
  }

  /** Closes the open entry, unless it should wait for more commands. Called at the end of the turn. */
  close(): void {
    if (this.#groups.length === 0) return
    const isHeld = this.#port.isPersisting && this.#clock.now() - this.#openedAtMs < HOLD_MS_MAX
    if (this.#waitingBytes < LIMITS.batchBytesMax && (isHeld || this.#waits())) return
    this.#proposeAll()
  }

  #waits(): boolean {
    const waitMs = this.#groupCommit.waitMs(this.#waitingCommands, this.#clock.now())
    if (waitMs === 0) return false
    this.#wait ??= this.#clock.after(waitMs, () => {
      this.#wait = undefined
      this.#port.requestTurn()
    })
    return true
  }

  #proposeAll(): void {
    const groups = this.#groups.filter((group) => this.#isInTerm(group))
    this.#groups = []
    this.#waitingBytes = 0
    this.#waitingCommands = 0
    this.#wait?.cancel()
    this.#wait = undefined
    for (let from = 0; from < groups.length;) {
      const next = endOfEntry(groups, from)
      this.#propose(groups.slice(from, next))
      from = next
    }
  }

  /** Rejects a group from an earlier term. It may have been waiting while this node lost and regained leadership. */
  #isInTerm({ term, respond }: WaitingGroup): boolean {
    if (term === undefined || term === this.#port.term) return true
    respond(NOT_LEADING)
    return false
  }

  #propose(groups: readonly WaitingGroup[]): ForwardResponse {
    const { clusterTimeMs, wallMs } = this.#port
    const outcome = this.#port.propose(encodeEntry({ clusterTimeMs, wallMs, groups }))
    if (outcome.kind === 'accepted') {
      const commands = groups.reduce((sum, group) => sum + group.commands, 0)
      const { index } = outcome.id
      const atMs = this.#clock.now()
      this.#groupCommit.closed(commands, index, atMs)
      if (groups.length > 0) this.#port.onProposed?.({ index, openedAtMs: this.#openedAtMs, atMs })
    }
    const response = responseOf(outcome)
    for (const group of groups) group.respond(response)
    return response
  }
}

/** The index after the last group of the entry that starts with group `from`. An entry has at least one group. */
function endOfEntry(groups: readonly WaitingGroup[], from: number): number {
  let { valueReads } = groups[from]!
  let sizeBytes = groups[from]!.body.length
  for (let next = from + 1; next < groups.length; next++) {
    sizeBytes += groups[next]!.body.length
    valueReads += groups[next]!.valueReads
    if (sizeBytes > LIMITS.batchBytesMax || valueReads > LIMITS.batchValueReadsMax) return next
  }
  return groups.length
}

function responseOf(outcome: ProposeOutcome): ForwardResponse {
  if (outcome.kind === 'accepted') return { kind: 'proposed', id: outcome.id }
  return outcome.reason === 'overloaded' ? overloadedGroup('leader-backlog') : NOT_LEADING
}

const NOT_LEADING: ForwardResponse = { kind: 'not-proposed', code: 'NO_LEADER', detail: 'This node is not the leader.' }
