// Keeps the current verdict on a node's progress and the list of slow parts, and logs their changes.
import type { NodeStatus } from '../../api/json/status.ts'
import type { NodeId } from '../../raft/index.ts'
import { STALL_MS } from '../limits.ts'
import type { Roster } from '../members/roster.ts'
import type { Logger, PeerTransport } from '../ports.ts'
import { ProgressMeter, type ProgressSources } from './progress-meter.ts'
import { SlowPartLog } from './slow-part-log.ts'
import { slowParts, type PeerFacts, type SlowPart } from './slow-parts.ts'
import { decideStall, isLagging, isProgressing, isStateStall, type Stall } from './stall.ts'

export interface HealthSources extends ProgressSources {
  readonly transport: Pick<PeerTransport, 'roundTripMs' | 'connectionProblem' | 'hasDnsProblem'>
  readonly roster: Pick<Roster, 'others'>
  readonly logger: Logger
}

export class HealthMonitor {
  readonly #sources: HealthSources
  readonly #meter: ProgressMeter
  readonly #slowLog: SlowPartLog
  #stall: Stall | undefined
  #isLagging = false
  #slow: readonly SlowPart[] = []

  constructor(sources: HealthSources) {
    this.#sources = sources
    this.#meter = new ProgressMeter(sources)
    this.#slowLog = new SlowPartLog(sources.logger)
  }

  get stall(): Stall | undefined {
    return this.#stall
  }

  get isStateStalled(): boolean {
    return this.#stall !== undefined && isStateStall(this.#stall)
  }

  /**
   * Whether this node has caught up and keeps up, so that it could take over from a leader with a fault. It takes a new
   * sample, because the node may have caught up since the last sweep.
   */
  get isProgressing(): boolean {
    const { driver, reads } = this.#sources
    return driver.isActive && reads.freshAtMs !== undefined && isProgressing(this.#meter.sample())
  }

  /** Whether its own disk or apply is reported as slow. A slow link may only be a long one. */
  get isSlow(): boolean {
    return this.#slow.some(({ part }) => part === 'disk' || part === 'apply')
  }

  get isLagging(): boolean {
    return this.#isLagging
  }

  /** Whether this node leads, and the peer responds without storing entries. */
  isPeerStalled(peer: NodeId): boolean {
    return this.#meter.replicationWaitMs(peer) >= STALL_MS
  }

  /** The fields of the node's status. A healthy node has none. */
  status(): Pick<NodeStatus, 'stall' | 'slow'> {
    return { ...(this.#stall && { stall: this.#stall.reason }), ...(this.#slow.length > 0 && { slow: this.#slow }) }
  }

  /** Also call it before the node is active, because a connection problem may be what delays its start. */
  sweep(): void {
    const { clock, driver, logger } = this.#sources
    const facts = this.#meter.sample()
    this.#slow = slowParts(facts, driver.measures.recentSyncs.estimateMs!, this.#peers())
    this.#slowLog.note(this.#slow, clock.now())
    this.#isLagging = isLagging(facts)
    const wasStalled = this.#stall !== undefined
    const stall = decideStall(facts, wasStalled)
    this.#stall = stall
    if (!wasStalled && stall !== undefined)
      logger.warn({ topic: 'slowness', cause: stall.cause }, `this node is stalled: ${stall.reason}`)
    else if (wasStalled && stall === undefined)
      logger.info({}, `this node is no longer stalled${facts.role === 'leaderless' ? ', but knows no leader' : ''}`)
  }

  #peers(): PeerFacts[] {
    const { roster, transport } = this.#sources
    return roster.others.map(({ id, name }) => ({
      name,
      roundTripMs: transport.roundTripMs?.(id),
      connectionProblem: transport.connectionProblem?.(id),
      hasDnsProblem: transport.hasDnsProblem?.(id),
      replicationWaitMs: this.#meter.replicationWaitMs(id),
    }))
  }
}
