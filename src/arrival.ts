// Decides whether a node with an empty data directory bootstraps a new cluster with the members in --initial-cluster or
// joins a running one. This lets the same command serve for the first start, an added machine and a replaced disk.
import type { Logger as PinoLogger } from 'pino'
import { confirmNew } from './archive/earlier-cluster.ts'
import { clusterId, memberId, peerSecrets, tokenMark, type NodeConfig } from './config/index.ts'
import { introductionIn, type Introduction } from './node/members/introduction.ts'
import type { Clock, LostCluster, MemberInfo } from './node/ports.ts'
import { inspectDirectory, retireDirectory } from './storage/directory-state.ts'
import { introduceStranger, type Stranger } from './transport/introduction.ts'

/** Timeout for probing one address. It is short, because it delays the bootstrap of a new cluster. */
const ASK_TIMEOUT_MS = 1_000
const ASK_EVERY_MS = 500
const REMIND_EVERY_MS = 10_000
/** A member that an operator removed must not rejoin automatically while its machine is being shut down. */
const REJOIN_AFTER_MS = 600_000

/** The cluster to join. */
export interface Destination {
  readonly clusterId: string
  readonly members: readonly MemberInfo[]
  readonly isRejoining: boolean
  /** The lost clusters that it was restored from. */
  readonly lostClusters: readonly LostCluster[]
}

/** Returns undefined if the directory is already initialized, or if the node should bootstrap a cluster. */
export async function findDestination(
  config: NodeConfig,
  logger: PinoLogger,
  network: Pick<Stranger, 'clock' | 'random' | 'version'>,
): Promise<Destination | undefined> {
  const { dataDir, whenLost } = config
  const directory = await inspectDirectory(dataDir)
  if (directory.kind === 'used') return undefined
  if (directory.kind === 'removed') {
    if (directory.reason !== undefined) throw declaredLost(config, directory.reason)
    if (whenLost === 'stop' || Date.now() - directory.atMs < REJOIN_AFTER_MS) throw removed(config, directory.atMs)
    await setAside(config, logger, 'this node was removed from its cluster')
  }
  const incarnation = directory.kind === 'unused' ? directory.incarnation : undefined
  const destination = await new Search(config, logger, network, incarnation).run()
  if (destination !== undefined && directory.kind === 'unused')
    await setAside(config, logger, 'this node was to found another cluster')
  return destination
}

/**
 * Error codes of a corrupt or incomplete directory. Corruption of the state alone is not included, because a snapshot
 * repairs it.
 */
const UNUSABLE: ReadonlySet<unknown> = new Set(['CORRUPTION', 'INCOMPLETE'])

/**
 * Handles a failed start under `--when-lost rejoin`: moves an unusable directory aside, so that the next start joins as
 * a new member. Returns false if that does not apply or there is no running cluster to join.
 */
export async function setUnusableAside(
  config: NodeConfig,
  logger: PinoLogger,
  network: Pick<Stranger, 'clock' | 'random' | 'version'>,
  error: unknown,
): Promise<boolean> {
  const { whenLost, join, initialCluster } = config
  const isAlone = join.length === 0 && initialCluster.length <= 1
  if (whenLost === 'stop' || isAlone || !UNUSABLE.has((error as { code?: unknown }).code)) return false
  logger.error({}, error instanceof Error ? error.message : String(error))
  if ((await new Search(config, logger, network).run()) === undefined) return false
  await setAside(config, logger, 'the data of this node are damaged')
  return true
}

async function setAside({ dataDir }: NodeConfig, logger: PinoLogger, reason: string): Promise<void> {
  const folder = await retireDirectory(dataDir)
  logger.info({ folder }, `${reason}: it joins as a new member, and its earlier data are in ${folder}`)
}

class Search {
  readonly #config: NodeConfig
  readonly #logger: PinoLogger
  readonly #clock: Clock
  readonly #stranger: Stranger
  readonly #founderId: string | undefined
  /** Undefined if any cluster token is acceptable. The command printed by "quorate member add" has no token. */
  readonly #tokenMark: string | undefined
  readonly #incarnation: string | undefined
  /** For each address, why it offered no cluster to join. */
  readonly #reasons = new Map<string, string>()

  /** @param incarnation That of an initialized but unused directory. Some peers may already have registered it. */
  constructor(
    config: NodeConfig,
    logger: PinoLogger,
    network: Pick<Stranger, 'clock' | 'random' | 'version'>,
    incarnation?: string,
  ) {
    this.#config = config
    this.#incarnation = incarnation
    this.#logger = logger
    this.#clock = network.clock
    this.#stranger = { ...network, name: config.name, secrets: peerSecrets(config), logger }
    const { clusterToken, initialCluster, name } = config
    const isFounder = initialCluster.some((member) => member.name === name)
    this.#tokenMark = isFounder || clusterToken !== '' ? tokenMark(clusterToken) : undefined
    this.#founderId = isFounder ? memberId(clusterId(clusterToken, initialCluster), name) : undefined
  }

  async run(): Promise<Destination | undefined> {
    const { join, initialCluster, peerAdvertise } = this.#config
    const places = new Set([...join, ...initialCluster.map(({ peer }) => peer)])
    places.delete(peerAdvertise)
    let remindAtMs = this.#clock.now() + ASK_EVERY_MS
    for (;;) {
      const answers = await Promise.all([...places].map((address) => this.#ask(address)))
      const found = answers.filter((answer) => answer?.isFormed === true && !this.#isOfOthers(answer, answers))
      // Prefer a definite response: a member that joined later does not know which initial members have already
      // started.
      const best = found.find((answer) => answer?.place !== 'expected') ?? found[0]
      if (best !== undefined) return this.#decide(best)
      if (this.#founderId !== undefined) return this.#found()
      if (this.#clock.now() >= remindAtMs) {
        const reasons = [...places].map((address) => this.#reasons.get(address) ?? `${address}: no answer yet`)
        this.#logger.warn({}, `waiting for a member of a running cluster: ${reasons.join('; ')}`)
        remindAtMs = this.#clock.now() + REMIND_EVERY_MS
      }
      await new Promise<void>((resolve) => void this.#clock.after(ASK_EVERY_MS, resolve))
    }
  }

  /** Whether the responding cluster has a different token. Members that joined without a token do not report one. */
  #isOfOthers({ clusterId: cluster }: Introduction, answers: readonly (Introduction | undefined)[]): boolean {
    const marks = answers.flatMap((answer) => (answer?.clusterId === cluster ? (answer.tokenMark ?? []) : []))
    return this.#tokenMark !== undefined && marks.length > 0 && !marks.includes(this.#tokenMark)
  }

  async #found(): Promise<undefined> {
    const { backup, clusterToken, initialCluster } = this.#config
    if (backup !== undefined) await confirmNew(backup, clusterId(clusterToken, initialCluster))
  }

  async #ask(address: string): Promise<Introduction | undefined> {
    const { name } = this.#config
    const question = {
      name,
      ...(this.#founderId === undefined ? {} : { founderId: this.#founderId }),
      ...(this.#incarnation === undefined ? {} : { incarnation: this.#incarnation }),
    }
    try {
      const answer = introductionIn(await introduceStranger(this.#stranger, address, question, ASK_TIMEOUT_MS))
      const isOfOthers = answer?.isFormed === true && this.#isOfOthers(answer, [answer])
      this.#reasons.set(
        address,
        `${address}: ${isOfOthers ? 'its cluster has another --cluster-token' : 'it is not a member yet'}`,
      )
      return answer
    } catch (error) {
      this.#reasons.set(address, error instanceof Error ? error.message : String(error))
      return undefined
    }
  }

  #decide(found: Introduction): Destination | undefined {
    const { name, whenLost } = this.#config
    const { place, isPresent, members } = found
    if (place === 'expected') return undefined
    if (place === 'taken' && isPresent)
      throw fatal(
        'NAME_TAKEN',
        `the cluster of ${found.name} has a member named ${name}, and it is running. Give this node another --name`,
      )
    if (place === 'taken' && whenLost === 'stop') throw lostDirectory(this.#config, found)
    this.#logger.info({ clusterId: found.clusterId, by: found.name }, `joining the cluster of ${found.name}`)
    // `isRejoining` ignores the current `place`: before this node joins, another member with its name could join and be
    // lost.
    return {
      clusterId: found.clusterId,
      members,
      isRejoining: whenLost === 'rejoin',
      lostClusters: found.lostClusters ?? [],
    }
  }
}

const fatal = (code: string, message: string): Error => Object.assign(new Error(message), { code })

const lostDirectory = ({ name, dataDir }: NodeConfig, found: Introduction): Error =>
  fatal(
    'LOST_DATA',
    `${dataDir} is empty, but the cluster of ${found.name} knows a member named ${name}. If the directory of its last run still exists ` +
      '(moved, or on a disk that is not mounted), start it with that one, never with an older copy. If it is lost, run ' +
      `"quorate member replace ${name}" on any machine and start this node again, or start it with --when-lost rejoin`,
  )

const removed = ({ name, dataDir }: NodeConfig, atMs: number): Error =>
  fatal(
    'REMOVED',
    `${name} was removed from its cluster at ${new Date(atMs).toISOString()}. To let this machine join as a new member, start it with ` +
      `another --data-dir, or move ${dataDir} away. With --when-lost rejoin it joins by itself ${REJOIN_AFTER_MS / 60_000} minutes after its removal`,
  )

const declaredLost = ({ name, dataDir }: NodeConfig, reason: string): Error =>
  fatal(
    'REMOVED',
    `${name} must not run again with ${dataDir}: ${reason}. To use this machine in that cluster, start it with another --data-dir, and with --join. ` +
      `Writes that only the lost cluster had are still in ${dataDir}. To look at them, make a copy that runs by itself: ` +
      `quorate restore ${dataDir} --data-dir NEW --name copy --copy --accept-loss`,
  )
