// Manages cluster upgrades. The leader raises the cluster version once every member supports it. Until then, newer
// operations are rejected, so that the older release can read everything that is written.
import { CLUSTER_VERSION_MAX, LIMITS_VERSION, MEMBERSHIP_VERSION } from '../../api/cluster-version.ts'
import type { ClientCommand, Command } from '../../api/commands.ts'
import { QuorateError } from '../../api/errors.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { largestValueOf, versionNeededBy } from '../../api/operations/table.ts'
import { REJECTIONS } from '../../api/rejections.ts'
import type { NodeId, RaftNode } from '../../raft/index.ts'
import type { Roster } from '../members/roster.ts'
import type { Clock, ForwardResponse, Logger, PeerHello, PeerTransport, StateStorage } from '../ports.ts'
import type { UpgradeOptions } from '../node-options.ts'
import { noLeader } from '../errors.ts'

/** If the version has not been raised after this time, the caller is told that the outcome is unknown. */
const RAISE_TIMEOUT_MS = 5_000

/**
 * How long a new cluster waits for its version to be raised, once it has a leader. Raising the version requires every
 * initial member, but a cluster that has a quorum must not stay unavailable because one of them is missing.
 */
const BOOTSTRAP_WAIT_MS = 5_000

export interface UpgradeParts {
  readonly roster: Pick<Roster, 'self' | 'members' | 'configuration'>
  /**
   * In `manual` mode, the leader raises the version automatically only in a new cluster: it is at version 1, and every
   * data directory was created by a release that supports the new version.
   */
  readonly options: UpgradeOptions | undefined
  readonly raft: RaftNode
  readonly states: StateStorage
  readonly transport: Pick<PeerTransport, 'hello'>
  readonly clock: Clock
  readonly logger: Logger
  /** The callback reports whether the command was appended to the log. */
  readonly propose: (command: Command, respond: (response: ForwardResponse) => void) => void
}

interface Waiter {
  readonly version: number
  readonly deadlineMs: number
  readonly done: (error?: QuorateError) => void
}

export class Upgrade {
  readonly #parts: UpgradeParts
  /** The latest version that this node has proposed, and the term of that proposal. */
  #proposal = { version: 0, term: 0 }
  /**
   * Members whose data directory was created by this release, so that they cannot be downgraded. The leader remembers
   * them because they may become unreachable before the version is raised.
   */
  readonly #newMembers = new Set<NodeId>()
  #waiters: Waiter[] = []
  /** The deadline for bootstrap. It is set when this node first learns of a leader, and moves while entries wait. */
  #bootstrapDeadlineMs: number | undefined

  constructor(parts: UpgradeParts) {
    this.#parts = parts
  }

  /** The cluster version as of the last applied entry. */
  get version(): number {
    return this.#parts.states.current.meta.clusterVersion
  }

  /**
   * The version that this leader has proposed in the current term, or 0. A proposal from an earlier term may be lost.
   */
  get #proposed(): number {
    const { raft } = this.#parts
    return raft.isLeader && raft.term === this.#proposal.term ? this.#proposal.version : 0
  }

  /**
   * Rejects peers that do not support the current or proposed cluster version, because they could not apply the entry
   * that raises it. Once the log contains a membership change, also rejects peers that do not support such changes,
   * because a configuration takes effect before it is applied.
   */
  admits(peer: PeerHello): boolean {
    const { raft } = this.#parts
    if (this.#isNew(peer.foundedVersion)) this.#newMembers.add(peer.id)
    const needed = raft.hasConfigurationEntry ? MEMBERSHIP_VERSION : 1
    return supportOf(peer) >= Math.max(this.version, this.#proposed, needed)
  }

  /** Returns an error if the command cannot be proposed until the upgrade is finished. */
  rejection(command: ClientCommand): QuorateError | undefined {
    const { version } = this
    if (version === CLUSTER_VERSION_MAX) return undefined
    const valueBytes = largestValueOf(command)
    const isValueTooLarge = valueBytes > WIRE_LIMITS.valueBytesMaxV5
    const needed = Math.max(versionNeededBy(command), isValueTooLarge ? LIMITS_VERSION : 1)
    if (needed <= version) return undefined
    const error = isValueTooLarge && version < LIMITS_VERSION ? valueTooLarge(valueBytes) : pending()
    const { raft, states, transport } = this.#parts
    if (raft.isLeader) {
      // A new leader may not have applied an earlier entry that raises the version yet.
      if (states.current.meta.term < raft.term) return noLeader()
      return this.isRising ? rising() : error
    }
    const leader = raft.leaderId === undefined ? undefined : transport.hello(raft.leaderId)
    return leader !== undefined && supportOf(leader) < needed ? error : undefined
  }

  /** True on a leader that is about to raise the version. */
  get isRising(): boolean {
    return this.version < CLUSTER_VERSION_MAX && (this.#proposed > this.version || this.#mayRaiseAutomatically())
  }

  /**
   * Whether this is a new cluster that has yet to raise its version and choose its instance id. A write would be stored
   * without its author and timestamp, and its client could not tell the cluster from a restored one. Writes therefore
   * wait, and the node is not ready. This is false in a cluster that an earlier release created.
   */
  get isBootstrapping(): boolean {
    const { options, clock, roster } = this.#parts
    if (roster.configuration.membership !== undefined || !this.#isNew(options?.foundedVersion)) return false
    if (clock.now() >= (this.#bootstrapDeadlineMs ?? Infinity)) return false
    return this.#others.every(({ hello }) => hello === undefined || this.#isNew(hello.foundedVersion))
  }

  /** Resolves with the new cluster version. `without` names members that are permanently gone. */
  async raise(to = CLUSTER_VERSION_MAX, without: readonly string[] = []): Promise<number> {
    const { raft, clock } = this.#parts
    if (!raft.isLeader) throw noLeader()
    if (to > CLUSTER_VERSION_MAX)
      throw new QuorateError(
        'BAD_PARAMETER',
        `The leader supports cluster versions up to ${CLUSTER_VERSION_MAX}, not ${to}.`,
      )
    if (to <= this.version) return this.version
    this.#checkMembers(to, without)
    this.#propose(to)
    await new Promise<void>((resolve, reject) => {
      const done = (error?: QuorateError): void => (error === undefined ? resolve() : reject(error))
      this.#waiters.push({ version: to, deadlineMs: clock.now() + RAISE_TIMEOUT_MS, done })
    })
    return this.version
  }

  /** Called periodically. */
  sweep(): void {
    const { raft, clock } = this.#parts
    this.#waiters = this.#waiters.filter((waiter) => !this.#settle(waiter, clock.now()))
    const isWriting = raft.appliedIndex < raft.lastIndex && this.isBootstrapping
    if (isWriting || (raft.leaderId !== undefined && this.#bootstrapDeadlineMs === undefined))
      this.#bootstrapDeadlineMs = clock.now() + BOOTSTRAP_WAIT_MS
    if (this.version === CLUSTER_VERSION_MAX || !raft.isLeader || this.#proposed > this.version) return
    if (this.#mayRaiseAutomatically()) this.#propose(this.#automaticVersion)
  }

  /** Fails all pending requests when the node stops. */
  stop(): void {
    for (const { done } of this.#waiters) done(outcomeUnknown())
    this.#waiters = []
  }

  #settle({ version, deadlineMs, done }: Waiter, now: number): boolean {
    if (this.version >= version) done()
    else if (now >= deadlineMs || !this.#parts.raft.isLeader) done(outcomeUnknown())
    else return false
    return true
  }

  #propose(version: number): void {
    const proposal = { version, term: this.#parts.raft.term }
    this.#proposal = proposal
    this.#parts.logger.info({ clusterVersion: version }, 'raising the cluster version')
    this.#parts.propose({ op: 'raise-version', version }, ({ kind }) => {
      if (kind !== 'proposed') proposal.version = 0
    })
  }

  get #others(): { readonly id: NodeId; readonly name: string; readonly hello: PeerHello | undefined }[] {
    const { roster, transport } = this.#parts
    const { self, members } = roster
    return members.filter(({ id }) => id !== self.id).map(({ id, name }) => ({ id, name, hello: transport.hello(id) }))
  }

  get #automaticVersion(): number {
    const { mode, initialVersion = CLUSTER_VERSION_MAX } = this.#parts.options ?? MANUAL
    return mode === 'auto' ? CLUSTER_VERSION_MAX : initialVersion
  }

  #isNew(foundedVersion = 1): boolean {
    return foundedVersion >= this.#automaticVersion
  }

  #mayRaiseAutomatically(): boolean {
    const { mode, foundedVersion } = this.#parts.options ?? MANUAL
    const isReady = this.#others.every(({ id, hello }) =>
      hello === undefined
        ? this.#newMembers.has(id)
        : supportOf(hello) >= this.#automaticVersion && (mode === 'auto' || this.#isNew(hello.foundedVersion)),
    )
    return isReady && (mode === 'auto' || (this.version === 1 && this.#isNew(foundedVersion)))
  }

  #checkMembers(to: number, without: readonly string[]): void {
    const { members, self } = this.#parts.roster
    const others = this.#others
    for (const name of without) {
      if (!members.some((member) => member.name === name))
        throw new QuorateError('MEMBER_NOT_FOUND', `There is no member named ${name}.`)
      const isUp = name === self.name || others.some((other) => other.name === name && other.hello !== undefined)
      if (isUp)
        throw new QuorateError(
          'CONFLICT',
          `${name} is running, so the upgrade cannot be finished without it. Upgrade it, or stop it if it must never return.`,
        )
    }
    const missing = others.filter(({ hello }) => hello === undefined || supportOf(hello) < to)
    const reasons = missing
      .filter(({ name }) => !without.includes(name))
      .map(({ name, hello }) =>
        hello === undefined
          ? `${name} cannot be reached: start it with the new release, or finish without it (--without ${name}) if it is permanently gone`
          : `${name} runs release ${hello.version}: upgrade it`,
      )
    if (reasons.length > 0) throw new QuorateError('CONFLICT', `The upgrade cannot be finished: ${reasons.join('; ')}.`)
    if ((members.length - missing.length) * 2 <= members.length)
      throw new QuorateError(
        'CONFLICT',
        `The upgrade cannot be finished: no majority of the members supports cluster version ${to}.`,
      )
  }
}

const MANUAL: UpgradeOptions = { mode: 'manual', foundedVersion: 1 }

const supportOf = ({ clusterVersionMax = 1 }: PeerHello): number => clusterVersionMax

const pending = (): QuorateError => new QuorateError('UPGRADE_PENDING', REJECTIONS['upgrade-pending'].detail)

/** Uses the same error code that earlier releases return for such a value. */
const valueTooLarge = (bytes: number): QuorateError =>
  new QuorateError(
    'VALUE_TOO_LARGE',
    `The value has ${bytes} bytes; the limit is ${WIRE_LIMITS.valueBytesMaxV5}. ` +
      `It rises to ${WIRE_LIMITS.valueBytesMax} when you run quorate upgrade finish.`,
  )

/** Uses the code NO_LEADER, so that both clients and forwarding members retry. */
const rising = (): QuorateError =>
  new QuorateError('NO_LEADER', 'The leader is about to enable this operation. Retry shortly.')

const outcomeUnknown = (): QuorateError =>
  new QuorateError(
    'LEADERSHIP_LOST',
    'The cluster version may or may not have been raised. Check with quorate upgrade status.',
  )
