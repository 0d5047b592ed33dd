// Decides whether a node with an empty data directory bootstraps a new cluster with the members in --initial-cluster or
// joins a running one. This lets the same command serve for the first start, an added machine and a replaced disk.
import { sleep } from '../lib/timers.ts'
import { messageOf } from '../lib/errors.ts'
import { checkNoEarlierBackups } from '../backup/schedule/bootstrap-guard.ts'
import {
  clusterId,
  ConfigError,
  formatAddress,
  memberId,
  needsAccounts,
  peerSecrets,
  tokenMark,
  type NodeConfig,
} from './config/index.ts'
import { fatalError } from '../node/errors.ts'
import { parseDiscoveryResponse, type DiscoveryResponse } from '../node/members/discovery.ts'
import type { Clock, Logger, LostCluster, MemberInfo } from '../node/ports.ts'
import { inspectDirectory, retireDirectory } from '../storage/directory-state.ts'
import { awaitLookup, discoverAsUnregistered, type UnregisteredNode } from '../transport/discovery.ts'
import { awaitDisk } from './slow-start.ts'

/** Timeout for each step of a probe. It is short, because it delays the bootstrap of a new cluster. */
const PROBE_TIMEOUT_MS = 1_000
/** While a node waits for a cluster to join, the timeout doubles up to this value. */
const PROBE_TIMEOUT_MS_MAX = 4_000
/** Timeout for the last probe before the node exits. A busy machine can miss the short one. */
const LAST_PROBE_TIMEOUT_MS = 10_000
const PROBE_EVERY_MS = 500
const WARN_EVERY_MS = 10_000
/** A member that an operator removed must not rejoin automatically while its machine is being shut down. */
const REJOIN_AFTER_MS = 600_000

/** The cluster to join. */
export interface JoinTarget {
  readonly clusterId: string
  readonly members: readonly MemberInfo[]
  readonly isRejoining: boolean
  /** The lost clusters from which this cluster was restored. */
  readonly lostClusters: readonly LostCluster[]
}

/** Returns undefined if the directory is already initialized, or if the node should bootstrap a cluster. */
export async function findJoinTarget(
  config: NodeConfig,
  logger: Logger,
  network: Pick<UnregisteredNode, 'clock' | 'random' | 'version'>,
  { mustExist = false, isStore = false } = {},
): Promise<JoinTarget | undefined> {
  const { dataDir, whenLost } = config
  const directory = await awaitDisk(inspectDirectory(dataDir), 'the data directory', logger)
  if (directory.kind === 'used' || (mustExist && directory.kind !== 'removed')) return undefined
  if (directory.kind === 'removed') {
    if (directory.reason !== undefined) throw declaredLost(config, directory.reason)
    if (whenLost === 'stop' || Date.now() - directory.atMs < REJOIN_AFTER_MS) throw removed(config, directory.atMs)
    await retire(config, logger, 'this node was removed from its cluster')
  }
  const incarnation = directory.kind === 'unused' ? directory.incarnation : undefined
  const target = await new ClusterSearch(config, logger, network, incarnation).run(() => {
    // The settings of a machine do not decide whether an additional store has accounts.
    if (!isStore) checkAccessChoice(config)
  })
  if (target !== undefined && directory.kind === 'unused')
    await retire(config, logger, 'this directory was initialized for a different cluster')
  return target
}

/** A new cluster has no accounts, so without a first admin token it would stay closed. */
function checkAccessChoice(config: NodeConfig): void {
  if (!needsAccounts(config) || config.adminTokenHash !== undefined) return
  throw new ConfigError([
    `--listen ${formatAddress(config.listen)} is not a loopback address, so a new cluster needs a choice. To enforce accounts, give all nodes ` +
      '--admin-token-file with a token from "openssl rand -hex 32". To give full access to anyone who can reach them, set QUORATE_OPEN_ACCESS=yes',
  ])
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
export async function retireUnusableDirectory(
  config: NodeConfig,
  logger: Logger,
  network: Pick<UnregisteredNode, 'clock' | 'random' | 'version'>,
  error: unknown,
): Promise<boolean> {
  const { whenLost, join, initialCluster } = config
  const isAlone = join.length === 0 && initialCluster.length <= 1
  if (whenLost === 'stop' || isAlone || !UNUSABLE.has((error as { code?: unknown }).code)) return false
  logger.error({}, messageOf(error))
  await Promise.all([...addressesToProbe(config)].map(awaitLookup))
  if ((await new ClusterSearch(config, logger, network).run()) === undefined) return false
  await retire(config, logger, 'the data directory of this node is damaged')
  return true
}

async function retire({ dataDir }: NodeConfig, logger: Logger, reason: string): Promise<void> {
  const folder = await retireDirectory(dataDir)
  logger.info({ folder }, `${reason}: joining as a new member. The previous data was moved to ${folder}`)
}

function addressesToProbe({ join, initialCluster, peerAdvertise }: NodeConfig): ReadonlySet<string> {
  const addresses = new Set([...join, ...initialCluster.map(({ peer }) => peer)])
  addresses.delete(peerAdvertise)
  return addresses
}

class ClusterSearch {
  readonly #config: NodeConfig
  readonly #logger: Logger
  readonly #clock: Clock
  readonly #caller: UnregisteredNode
  readonly #founderId: string | undefined
  /**
   * The fingerprint of the cluster token, or undefined if any token is acceptable. The command that "quorate member
   * add" prints has no token.
   */
  readonly #tokenMark: string | undefined
  readonly #incarnation: string | undefined
  /** The reason, for each address, why its last probe found no cluster to join. */
  readonly #reasons = new Map<string, string>()

  /**
   * @param incarnation The incarnation of an initialized but unused directory. Peers may already have registered it.
   */
  constructor(
    config: NodeConfig,
    logger: Logger,
    network: Pick<UnregisteredNode, 'clock' | 'random' | 'version'>,
    incarnation?: string,
  ) {
    this.#config = config
    this.#incarnation = incarnation
    this.#logger = logger
    this.#clock = network.clock
    this.#caller = { ...network, name: config.name, secrets: peerSecrets(config), logger }
    const { clusterToken, initialCluster, name } = config
    const isFounder = initialCluster.some((member) => member.name === name)
    this.#tokenMark = isFounder || clusterToken !== '' ? tokenMark(clusterToken) : undefined
    this.#founderId = isFounder ? memberId(clusterId(clusterToken, initialCluster), name) : undefined
  }

  /** @param checkSettings Throws if this node must not bootstrap a cluster. */
  async run(checkSettings = (): void => {}): Promise<JoinTarget | undefined> {
    const addresses = addressesToProbe(this.#config)
    let warnAtMs = this.#clock.now() + PROBE_EVERY_MS
    for (let timeoutMs = PROBE_TIMEOUT_MS; ; timeoutMs = Math.min(2 * timeoutMs, PROBE_TIMEOUT_MS_MAX)) {
      const best = await this.#findCluster(addresses, timeoutMs)
      if (best !== undefined) return this.#decide(best)
      if (this.#founderId !== undefined) return this.#bootstrapOrJoin(addresses, checkSettings)
      if (this.#clock.now() >= warnAtMs) {
        const reasons = [...addresses].map((address) => this.#reasons.get(address) ?? `${address}: no response yet`)
        this.#logger.warn({}, `waiting for a member of a running cluster: ${reasons.join('; ')}`)
        warnAtMs = this.#clock.now() + WARN_EVERY_MS
      }
      await sleep(this.#clock, PROBE_EVERY_MS)
    }
  }

  async #findCluster(addresses: ReadonlySet<string>, timeoutMs: number): Promise<DiscoveryResponse | undefined> {
    const responses = await Promise.all([...addresses].map((address) => this.#probe(address, timeoutMs)))
    const formed = responses.filter((response) => response?.isFormed === true && !this.#isForeign(response, responses))
    // Prefer a definite response: a member that joined later does not know which initial members have already started.
    return formed.find((response) => response?.place !== 'expected') ?? formed[0]
  }

  /** Whether the responding cluster has a different token. Members that joined without a token do not report one. */
  #isForeign(
    { clusterId: cluster }: DiscoveryResponse,
    responses: readonly (DiscoveryResponse | undefined)[],
  ): boolean {
    const marks = responses.flatMap((response) => (response?.clusterId === cluster ? (response.tokenMark ?? []) : []))
    return this.#tokenMark !== undefined && marks.length > 0 && !marks.includes(this.#tokenMark)
  }

  /**
   * A node that starts to bootstrap still finds a cluster that the probe missed, because it keeps dialling its peers. A
   * node that must not bootstrap exits instead, so it first probes again.
   */
  async #bootstrapOrJoin(addresses: ReadonlySet<string>, checkSettings: () => void): Promise<JoinTarget | undefined> {
    try {
      checkSettings()
      await this.#checkBackups()
      return undefined
    } catch (error) {
      await Promise.all([...addresses].map(awaitLookup))
      const found = await this.#findCluster(addresses, LAST_PROBE_TIMEOUT_MS)
      if (found === undefined) throw error
      return this.#decide(found)
    }
  }

  async #checkBackups(): Promise<void> {
    const { backup, clusterToken, initialCluster } = this.#config
    if (backup === undefined) return
    const id = clusterId(clusterToken, initialCluster)
    const mark = tokenMark(clusterToken)
    await checkNoEarlierBackups(
      backup,
      id,
      (preamble) =>
        (preamble.tokenMark === mark || preamble.tokenMark === null) &&
        clusterId(clusterToken, preamble.members) === id,
    )
  }

  async #probe(address: string, timeoutMs: number): Promise<DiscoveryResponse | undefined> {
    const { name } = this.#config
    const request = {
      name,
      ...(this.#founderId === undefined ? {} : { founderId: this.#founderId }),
      ...(this.#incarnation === undefined ? {} : { incarnation: this.#incarnation }),
    }
    try {
      const response = parseDiscoveryResponse(await discoverAsUnregistered(this.#caller, address, request, timeoutMs))
      const isForeign = response?.isFormed === true && this.#isForeign(response, [response])
      this.#reasons.set(
        address,
        `${address}: ${isForeign ? 'its cluster has a different --cluster-token' : 'it is not a member yet'}`,
      )
      return response
    } catch (error) {
      this.#reasons.set(address, messageOf(error))
      return undefined
    }
  }

  #decide(response: DiscoveryResponse): JoinTarget | undefined {
    const { name, whenLost } = this.#config
    const { place, isPresent, members } = response
    if (place === 'expected') return undefined
    if (place === 'taken' && isPresent)
      throw fatalError(
        'NAME_TAKEN',
        `the cluster of ${response.name} already has a running member named ${name}. Give this node a different --name`,
      )
    if (place === 'taken' && whenLost === 'stop') throw lostDirectory(this.#config, response)
    this.#logger.info({ clusterId: response.clusterId, by: response.name }, `joining the cluster of ${response.name}`)
    // `isRejoining` ignores the current `place`, because another member with the same name could join and be lost
    // before this node joins.
    return {
      clusterId: response.clusterId,
      members,
      isRejoining: whenLost === 'rejoin',
      lostClusters: response.lostClusters,
    }
  }
}

const lostDirectory = ({ name, dataDir }: NodeConfig, response: DiscoveryResponse): Error =>
  fatalError(
    'LOST_DATA',
    `${dataDir} is empty, but the cluster of ${response.name} knows a member named ${name}. If the directory of its last run still exists ` +
      '(moved, or on an unmounted disk), start the node with that directory, never with an older copy. If it is lost, run ' +
      `"quorate member replace ${name}" on any machine and start this node again, or start it with --when-lost rejoin`,
  )

const removed = ({ name, dataDir }: NodeConfig, atMs: number): Error =>
  fatalError(
    'REMOVED',
    `${name} was removed from its cluster at ${new Date(atMs).toISOString()}. To let this machine join as a new member, start it with ` +
      `another --data-dir, or move ${dataDir} away. With --when-lost rejoin, it rejoins automatically ${REJOIN_AFTER_MS / 60_000} minutes after its removal`,
  )

const declaredLost = ({ name, dataDir }: NodeConfig, reason: string): Error =>
  fatalError(
    'REMOVED',
    `${name} must not run again with ${dataDir}: ${reason}. To use this machine in that cluster, start it with another --data-dir and with --join. ` +
      `Writes that only the lost cluster had are still in ${dataDir}. To inspect them, restore an independent copy: ` +
      `quorate restore ${dataDir} --data-dir NEW --name copy --copy --accept-loss`,
  )
