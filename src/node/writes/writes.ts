// The write path of a node: collects the commands of a turn, proposes them in one entry on the leader or forwards them
// as one group elsewhere, and answers each caller when this node has applied the group.
// A write is answered `not-applied` only when that is certain. If time remains, it is sent again instead.
import { checkClientCommand } from '../../api/client-command.ts'
import { HISTORY_VERSION } from '../../api/cluster-version.ts'
import type { ClientCommand } from '../../api/commands.ts'
import type { CommandResult } from '../../api/command-results.ts'
import type { EntryBatch } from '../../api/log-entries.ts'
import type { AuthState } from '../../kv/index.ts'
import { encodeCommand, encodedCommandLength } from '../../api/command-codec.ts'
import { isCoordination } from '../../api/operations.ts'
import { encodeVouch } from '../../api/vouch.ts'
import { type ErrorCode, ERRORS, QuorateError } from '../../api/errors.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { assert } from '../../lib/assert.ts'
import { ByteWriter, DecodeError } from '../../lib/bytes.ts'
import { TransientMap, TransientSet } from '../../lib/transient.ts'
import type { Boot, EntryId, LogIndex, NodeId, Term } from '../../raft/index.ts'
import { LIMITS } from '../limits.ts'
import { courseUntil, graceMs, holdMs, LOST_GRACE_MS, writeTimedOut } from './pending-write.ts'
import type { PendingWrite, Submission, WriteAuthor, WriteCallback } from './pending-write.ts'
import { leadershipLost, noLeader, overloaded, shuttingDown, unauthenticated } from '../refusals.ts'
import type { Course } from '../course.ts'
import type { Clock, ForwardAnswer } from '../ports.ts'
import type { EntryTimes } from '../driver/measures.ts'
import { refusedFor, takeBatch, vouchFor, withoutClient } from './write-groups.ts'
import type { Proposer } from './proposer.ts'
import { WriteCourse, WriteStages } from './write-course.ts'

/** What the write path needs of the rest of the node. */
export interface WritePort {
  readonly isLeader: boolean
  readonly leaderId: NodeId | undefined
  readonly appliedIndex: LogIndex
  readonly auth: AuthState
  readonly clusterVersion: number
  /** A new cluster has yet to raise its cluster version. */
  readonly isBootstrapping: boolean
  /** That of the leader, if there is one. */
  readonly term: Term
  /** Calls `flush` at the end of this turn. */
  requestTurn(): void
  forward(to: NodeId, number: number, body: Uint8Array, answer: (answer: ForwardAnswer) => void, term?: Term): void
  /** The error if this node must not propose the command (disk space). */
  refusal(command: ClientCommand): QuorateError | undefined
}

export class Writes {
  /** Of the writes that were answered with a result. */
  readonly stages = new WriteStages()
  readonly #clock: Clock
  readonly #self: { readonly id: NodeId; readonly boot: Boot }
  readonly #port: WritePort
  readonly #proposer: Pick<Proposer, 'add'>
  /** Writes not yet sent, in order of arrival except for requeued ones. */
  #queue: PendingWrite[] = []
  /**
   * Set by a new write or a new leader. Requeued writes alone do not trigger a flush, or they would bounce between
   * nodes.
   */
  #isFlushDue = false
  /**
   * Some queued writes were accepted while this node did not lead; if it leads, it must check them against its disk
   * space.
   */
  #isAdmissionDue = false
  /** The permissions by which the queued writes were checked: a number of `AuthState.changes`. */
  #checkedChanges = -1
  #isClosed = false
  #nextNumber = 1
  readonly #outstanding = new TransientSet<PendingWrite>()
  #outstandingBytes = 0
  readonly #submissions = new TransientMap<Submission>()
  /** Submissions by the index of their entry. */
  readonly #byIndex = new TransientMap<Submission[]>()
  #installedIndex: LogIndex = 0
  #appliedTerm: Term = 0

  constructor(clock: Clock, self: { id: NodeId; boot: Boot }, port: WritePort, proposer: Pick<Proposer, 'add'>) {
    this.#clock = clock
    this.#self = self
    this.#port = port
    this.#proposer = proposer
  }

  /** Writes accepted and not yet answered. */
  get outstandingCount(): number {
    return this.#outstanding.size
  }

  /**
   * The only entry point for client writes, so it validates them: an invalid command in the log would stop every node.
   * The caller has checked the permissions of `author`, which defaults to a client without an account.
   */
  submit(command: ClientCommand, timeoutMs: number, done: WriteCallback, author = this.#anyone): void {
    const invalid = validationError(command)
    if (invalid !== undefined) return done(invalid)
    const sizeBytes = encodedCommandLength(command)
    const refusal = this.#admission(command, sizeBytes)
    if (refusal !== undefined) return done(refusal)
    const now = this.#clock.now()
    const write: PendingWrite = {
      command,
      author,
      sizeBytes,
      timeoutMs,
      deadlineMs: now + timeoutMs,
      heldUntilMs: now + holdMs(timeoutMs),
      isProposed: false,
      isDone: false,
      place: -1,
      done,
    }
    this.#outstanding.add(write)
    this.#outstandingBytes += write.sizeBytes
    this.#queue.push(write)
    if (!this.#port.isLeader || this.#port.isBootstrapping) this.#isAdmissionDue = true
    this.#requestFlush()
  }

  /** A leader may be reachable: sends the queued writes. */
  retry(): void {
    if (this.#queue.length > 0) this.#requestFlush()
  }

  /** Refuses new writes and continues pending ones. */
  close(): void {
    this.#isClosed = true
  }

  /** An entry was applied: answers our groups in it, and requeues the groups that should have been in it. */
  onApplied(
    id: EntryId,
    batch: EntryBatch | undefined,
    results: readonly (readonly CommandResult[])[],
    times?: EntryTimes,
  ): void {
    batch?.groups.forEach((group, position) => {
      if (group.tag.member !== this.#self.id || group.tag.boot !== this.#self.boot) return
      const submission = this.#submissions.get(group.tag.number)
      if (submission !== undefined) this.#answer(submission, results[position] ?? [], id.index, times)
    })
    if (id.term > this.#appliedTerm) this.#onTerm(id.term)
    const placed = this.#byIndex.delete(id.index)
    if (placed === undefined) return
    for (const submission of placed) {
      if (!this.#submissions.has(submission.number)) continue
      assert(
        submission.id?.term !== id.term,
        `entry ${id.index} of term ${id.term} was applied without the group it was given`,
      )
      this.#requeue(submission)
    }
  }

  /** The first entry of a term was applied: what earlier terms have left out is lost, and goes to the new leader. */
  #onTerm(term: Term): void {
    this.#appliedTerm = term
    for (const submission of this.#submissions.values()) {
      if (submission.term === undefined || submission.term >= term) continue
      this.#requeue(submission)
      this.#requestFlush()
    }
  }

  /**
   * This node is not the leader. The outcome of its own proposals will show soon, when the next leader sends entries.
   * If it does not, this node is cut off, and its callers should ask another one.
   */
  onFollowing(): void {
    const giveUpAtMs = this.#clock.now() + LOST_GRACE_MS
    for (const submission of this.#submissions.values())
      if (submission.isProposedHere) submission.giveUpAtMs = Math.min(submission.giveUpAtMs, giveUpAtMs)
  }

  /** A snapshot replaced the entries up to `index`: the outcome of writes in them is unknown. */
  onInstalled(index: LogIndex): void {
    this.#installedIndex = index
    for (const submission of this.#submissions.values()) if (submission.id === undefined) submission.term = undefined
    // Another table of permissions, with other numbers.
    this.#checkedChanges = -1
    for (const [at, submissions] of this.#byIndex.entries()) {
      if (at > index) continue
      this.#byIndex.delete(at)
      for (const submission of submissions) this.#fail(submission, leadershipLost())
    }
  }

  /** Answers overdue writes. Called regularly. */
  sweep(): void {
    const now = this.#clock.now()
    for (const write of this.#outstanding.values()) {
      if (now >= write.deadlineMs) this.#resolve(write, writeTimedOut(write), courseUntil(now, write))
      else if (!write.isProposed && now >= write.heldUntilMs) this.#resolve(write, noLeader(), courseUntil(now, write))
    }
    for (const submission of this.#submissions.values()) {
      if (now >= submission.giveUpAtMs) this.#fail(submission, leadershipLost())
      else if (submission.writes.every((write) => write.isDone)) this.#forget(submission)
    }
    this.#queue = this.#queue.filter((write) => !write.isDone)
    this.retry()
  }

  /** The node stops: the outcome of proposed writes is unknown, all others have no effect. */
  abort(): void {
    for (const write of this.#outstanding.values()) {
      this.#resolve(write, shuttingDown(write.isProposed ? 'unknown' : 'not-applied'))
    }
    this.#submissions.clear()
    this.#byIndex.clear()
    this.#queue = []
  }

  #admission(command: ClientCommand, sizeBytes: number): QuorateError | undefined {
    if (this.#isClosed) return shuttingDown()
    if (sizeBytes > LIMITS.commandBytesMax) {
      const allowed = `at most ${LIMITS.commandBytesMax} are allowed`
      return new QuorateError('VALUE_TOO_LARGE', `The command has ${sizeBytes} bytes; ${allowed}. Split it.`)
    }
    if (this.#isFull(command)) return overloaded('pending writes')
    const isLeaderless = !this.#port.isLeader && this.#port.leaderId === undefined
    if (isLeaderless && this.#queue.length >= LIMITS.heldRequestsMax) return noLeader()
    // The cluster version is about to change, so the write is checked when it leaves the queue.
    return this.#port.isBootstrapping ? undefined : this.#port.refusal(command)
  }

  #isFull(command: ClientCommand): boolean {
    const excess = this.#outstanding.size - LIMITS.inflightCommandsMax
    const excessBytes = this.#outstandingBytes - LIMITS.inflightBytesMax
    if (excess < 0 && excessBytes < 0) return false
    return !isCoordination(command) || excess >= LIMITS.reservedCommands || excessBytes >= LIMITS.reservedCommandBytes
  }

  #requestFlush(): void {
    this.#isFlushDue = true
    this.#port.requestTurn()
  }

  /** The turn ends: sends the queued writes. They stay queued without a leader and during bootstrap. */
  flush(): void {
    if (!this.#isFlushDue) return
    this.#isFlushDue = false
    const leader = this.#port.leaderId
    if ((!this.#port.isLeader && leader === undefined) || this.#port.isBootstrapping) return
    if (this.#isAdmissionDue) this.#admitAgain()
    if (this.#checkedChanges !== this.#port.auth.changes) this.#checkAgain()
    const queue = this.#queue
    this.#queue = []
    for (let from = 0; from < queue.length;) {
      const { writes, next, valueReads } = takeBatch(queue, from)
      from = next
      if (writes.length > 0) this.#send(writes, leader, valueReads)
    }
  }

  /** Checks queued writes again: against the disk space if this node has become the leader, and against the leader's release. */
  #admitAgain(): void {
    this.#isAdmissionDue = false
    for (const write of this.#queue) {
      const refusal = write.isDone ? undefined : this.#port.refusal(write.command)
      if (refusal !== undefined) this.#resolve(write, refusal)
    }
  }

  readonly #anyone: WriteAuthor = {
    account: '',
    refusal: () => (this.#port.auth.mode === 'enforce' ? unauthenticated() : undefined),
  }

  /** Permissions have changed since the writes were queued. */
  #checkAgain(): void {
    this.#checkedChanges = this.#port.auth.changes
    for (const write of this.#queue) {
      const refusal = write.isDone ? undefined : write.author.refusal(write.command)
      if (refusal !== undefined) this.#resolve(write, refusal)
    }
  }

  #send(writes: PendingWrite[], leader: NodeId | undefined, valueReads: number): void {
    let sizeBytes = 0
    for (const write of writes) sizeBytes += write.sizeBytes
    const body = new ByteWriter(sizeBytes)
    const { mode, revision } = this.#port.auth
    if (mode !== 'off') encodeVouch(body, vouchFor(writes, revision))
    const hasAuthors = this.#port.clusterVersion >= HISTORY_VERSION
    for (const write of writes) {
      encodeCommand(body, hasAuthors ? write.command : withoutClient(write.command))
      write.isProposed = true
    }
    const submission: Submission = {
      number: this.#nextNumber++,
      writes,
      id: undefined,
      term: this.#port.isLeader || this.#port.clusterVersion < HISTORY_VERSION ? undefined : this.#port.term,
      proposedAtMs: Infinity,
      isProposedHere: this.#port.isLeader,
      giveUpAtMs: Infinity,
    }
    this.#submissions.set(submission.number, submission)
    const answer = (answer: ForwardAnswer): void => this.#onAnswer(submission, answer)
    const group = { body: body.finish(), commands: writes.length, valueReads }
    const { number, term } = submission
    const { id, boot } = this.#self
    if (this.#port.isLeader) this.#proposer.add({ member: id, boot, number }, group, answer)
    else if (leader !== undefined) this.#port.forward(leader, number, group.body, answer, term)
  }

  /** The leader's answer to a submission. It can only prove `not-applied`; success is known from our own log. */
  #onAnswer(submission: Submission, answer: ForwardAnswer): void {
    if (!this.#submissions.has(submission.number)) return
    switch (answer.kind) {
      case 'proposed':
        return this.#onProposed(submission, answer.id)
      case 'not-proposed':
        return this.#onRefused(submission, answer.code, answer.detail)
      case 'unsent':
        return this.#requeue(submission)
      case 'lost':
        submission.giveUpAtMs = this.#clock.now() + graceMs(submission)
    }
  }

  #onProposed(submission: Submission, id: EntryId): void {
    submission.id = id
    submission.term = id.term
    submission.proposedAtMs = this.#clock.now()
    if (id.index > this.#port.appliedIndex) {
      const placed = this.#byIndex.get(id.index)
      if (placed === undefined) this.#byIndex.set(id.index, [submission])
      else placed.push(submission)
    } else if (id.index <= this.#installedIndex) {
      this.#fail(submission, leadershipLost())
    } else {
      // This node has applied that entry without the group in it: an entry of another term took its place.
      this.#requeue(submission)
    }
  }

  #onRefused(submission: Submission, code: string, detail: string): void {
    if (code === 'NO_LEADER') return this.#requeue(submission)
    const error = new QuorateError(isErrorCode(code) ? code : 'INTERNAL', detail, { outcome: 'not-applied' })
    const refused = refusedFor(code, submission.writes)
    if (refused.length === 0) return this.#fail(submission, error)
    for (const write of refused) this.#resolve(write, error)
    this.#requeue(submission)
  }

  #answer(
    submission: Submission,
    results: readonly CommandResult[],
    index: LogIndex,
    times: EntryTimes | undefined,
  ): void {
    assert(
      results.length === submission.writes.length,
      `${results.length} results for ${submission.writes.length} writes`,
    )
    this.#forget(submission)
    const course = times && this.#courseOf(submission, index, times)
    let isUnchecked = false
    for (let at = 0; at < results.length; at++) {
      const result = results[at]!
      if (result.kind === 'refused' && result.reason === 'unchecked') isUnchecked = true
      else this.#resolve(submission.writes[at]!, result, course)
    }
    if (!isUnchecked) return
    // Rights were taken away in an earlier entry, which this node has applied by now.
    this.#requeue(submission)
    this.#requestFlush()
  }

  #courseOf({ isProposedHere, proposedAtMs, writes }: Submission, index: LogIndex, times: EntryTimes): WriteCourse {
    const nowMs = this.#clock.now()
    const course = new WriteCourse(index, isProposedHere, Math.min(proposedAtMs, nowMs), times, nowMs)
    this.stages.observe(course, writes.length)
    for (const { deadlineMs, timeoutMs } of writes)
      this.stages.wait.observe(course.proposedAtMs - (deadlineMs - timeoutMs))
    return course
  }

  /** The writes were certainly not applied: they wait for the next leader if time remains. */
  #requeue(submission: Submission): void {
    this.#forget(submission)
    this.#isAdmissionDue = true
    this.#checkedChanges = -1
    const now = this.#clock.now()
    for (const write of submission.writes) {
      if (write.isDone) continue
      write.isProposed = false
      write.heldUntilMs = now + holdMs(write.timeoutMs)
      this.#queue.push(write)
    }
  }

  #fail(submission: Submission, error: QuorateError): void {
    this.#forget(submission)
    for (const write of submission.writes) this.#resolve(write, error)
  }

  #forget(submission: Submission): void {
    this.#submissions.delete(submission.number)
  }

  #resolve(write: PendingWrite, outcome: CommandResult | QuorateError, course?: Course): void {
    if (write.isDone) return
    write.isDone = true
    this.#outstanding.delete(write)
    this.#outstandingBytes -= write.sizeBytes
    write.done(outcome, course)
  }
}

function validationError(command: ClientCommand): QuorateError | undefined {
  try {
    checkClientCommand(command, WIRE_LIMITS.anyTxnOperationsMax)
    return undefined
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    return new QuorateError('BAD_REQUEST', `Invalid request: ${error.message}.`)
  }
}

const isErrorCode = (code: string): code is ErrorCode => Object.hasOwn(ERRORS, code)
