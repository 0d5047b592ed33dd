// Runs one seed. The cluster forms, and faults are injected while clients work (safety). A random majority is then
// healed and must make progress while the rest stays down (liveness). Finally the history is checked for
// linearizability.
import { rangeOfPrefix } from '../../../src/api/ranges.ts'
import { KV_LIMITS } from '../../../src/kv/limits.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { setMemoryTtlMax } from '../../support/memory-ttl.ts'
import { checkHistory } from '../linearizability/checker.ts'
import { quorateModel } from '../linearizability/models/quorate.ts'
import { proposeOrder } from '../linearizability/models/quorate-order.ts'
import { BurstRun, burstScenario } from './bursts/scenario.ts'
import { membershipScenario } from './membership-faults.ts'
import { SimulatedCluster } from './cluster.ts'
import type { Member } from './member.ts'
import { depose } from './depose.ts'
import { etcdScenario, runEtcdClients } from './etcd/scenario.ts'
import { chooseCore, dueChange, heal, healOnly, reinforce } from './healing.ts'
import { idleScenario, runIdle } from './idle-scenario.ts'
import { Nemesis } from './nemesis.ts'
import { Operators } from './operators.ts'
import { finishUpgrade, upgradeExcluded } from './upgrade.ts'
import type { SituationCounts } from './situations.ts'
import { SlowRun } from './slow/scenario.ts'
import { slowScenario } from './slow/slowness.ts'
import { UnequalRun, unequalScenario } from './slow/unequal-scenario.ts'
import type { WorstTimes } from './slow/worst-times.ts'
import { ZoneRun, zoneScenario } from './slow/zone-scenario.ts'
import { drawSwarm, NEVER, type Swarm, type SwarmChoice } from './swarm.ts'
import { TTL_MS_MAX, WAIT_MS_MAX } from './command-mix.ts'
import { ElectionObserver } from './election-observers.ts'
import { LibraryApplication } from './library-application.ts'
import { RangeReader } from './readers.ts'
import { TTL_PREFIX } from './ttl-checker.ts'
import { ttlClients } from './ttl-client.ts'
import { Watcher } from './watchers.ts'
import { Workload } from './workload.ts'

export interface SeedOptions extends SwarmChoice {
  /** Called with each event's line. */
  readonly onLine?: ((line: string) => void) | undefined
}

export interface SeedResult {
  readonly seed: number
  readonly swarm: Swarm
  /** Undefined: nothing is wrong. */
  readonly failure: string | undefined
  /** Two runs of this seed differed. */
  readonly isNondeterministic: boolean
  /** The last events, in words, of a seed that failed. */
  readonly lastEvents: readonly string[]
  readonly traceHash: string
  readonly simulatedMs: number
  readonly events: number
  readonly operations: number
  readonly answered: number
  readonly entries: number
  /** The checker could not decide within its budget. */
  readonly isUndecided: boolean
  /** The log's order did not explain the history, so that another one was searched for. */
  readonly isSearched: boolean
  readonly situations: SituationCounts
  readonly worstMs: WorstTimes['ms']
}

const FORM_WITHIN_MS = 60_000
const PROGRESS_WITHIN_MS = 60_000
const CONVERGE_WITHIN_MS = 60_000
/** Of cluster time: the last one to be promoted in a queue was there before its wait was over. */
const EXPIRE_WITHIN_MS = 2 * TTL_MS_MAX + WAIT_MS_MAX + 20_000
const HEARD_WITHIN_MS = 30_000
/** After the last request was sent, those under way end within their time limits. */
const LAST_ANSWERS_MS = 6_000
const AFTER_UPGRADE_MS = 2_000
const CHECK_STEPS_MAX = 500_000
const SUPERVISE_MS = 20

export async function runSeed(seed: number, options: SeedOptions = {}): Promise<SeedResult> {
  const prng = new Prng(seed)
  const swarm = swarmOf(prng, options)
  using _threshold = setMemoryTtlMax(swarm.ttls.memoryMsMax)
  const cluster = new SimulatedCluster(swarm, prng.fork('cluster'))
  const workload = new Workload(cluster, prng.fork('workload'))
  const nemesis = new Nemesis(cluster, workload, prng.fork('nemesis'))
  const operators = new Operators(cluster, prng.fork('operators'))
  const { world } = cluster
  world.trace.onLine = options.onLine
  const failed = (error: unknown): void =>
    world.violate(`a promise was rejected and nobody heard: ${describeError(error)}`)
  process.on('unhandledRejection', failed)
  let verdict: Verdict = { isUndecided: false, isSearched: false }
  try {
    await cluster.prepare()
    supervise(cluster)
    if (options.isAboutEtcd === true) {
      await form(cluster, workload, nemesis)
      await runEtcdClients(cluster, workload, nemesis, prng.fork('etcd clients'))
    } else if (options.isSlow === true) await new SlowRun(cluster, workload, nemesis, prng.fork('slow run')).run()
    else if (options.isUnequal === true) await new UnequalRun(cluster, workload, prng.fork('unequal run')).run()
    else if (options.hasZones === true) await new ZoneRun(cluster, workload, prng.fork('zone run')).run()
    else if (options.isIdle === true) await runIdle(cluster, { workload, nemesis }, prng.fork('idle run'))
    else if (options.hasBursts === true) await new BurstRun(cluster, workload, nemesis, prng.fork('burst run')).run()
    else await runNativeClients(cluster, { workload, nemesis, operators }, prng)
    verdict = checkOperations(cluster, workload)
  } finally {
    process.off('unhandledRejection', failed)
  }
  const failure = world.violation?.message
  return {
    seed,
    swarm,
    failure,
    isNondeterministic: false,
    lastEvents: failure === undefined ? [] : world.trace.last(80, (kind) => !kind.startsWith('heartbeat')),
    traceHash: world.trace.hash,
    simulatedMs: world.nowMs,
    events: world.events,
    operations: workload.history.operations().length,
    answered: workload.answered,
    entries: cluster.observer.appliedMax,
    ...verdict,
    situations: cluster.situations.counts,
    worstMs: cluster.worst.ms,
  }
}

export function swarmOf(prng: Prng, choice: SwarmChoice): Swarm {
  const drawn = drawSwarm(prng.fork('swarm'), choice)
  if (choice.isAboutEtcd === true) return etcdScenario(drawn, prng.fork('etcd'), choice.nodes)
  if (choice.isSlow === true) return slowScenario(drawn, prng.fork('slow'), choice.nodes)
  if (choice.isUnequal === true) return unequalScenario(drawn, prng.fork('unequal'))
  if (choice.hasZones === true) return zoneScenario(drawn, prng.fork('zones'))
  if (choice.isIdle === true) return idleScenario(drawn, choice.nodes)
  if (choice.hasBursts === true) return burstScenario(drawn, prng.fork('bursts'), choice.nodes)
  return choice.isAboutChanges === true ? membershipScenario(drawn, prng.fork('changes')) : drawn
}

async function runNativeClients(
  cluster: SimulatedCluster,
  { workload, nemesis, operators }: { workload: Workload; nemesis: Nemesis; operators: Operators },
  prng: Prng,
): Promise<void> {
  const { world, swarm } = cluster
  const watchers = Array.from(
    { length: swarm.load.watchers },
    (_, at) => new Watcher(cluster, prng.fork('watcher'), `w${at + 1}`),
  )
  const readers = Array.from(
    { length: swarm.load.readers },
    (_, at) => new RangeReader(cluster, prng.fork('reader'), `r${at + 1}`),
  )
  const observers = readers.map((_, at) => new ElectionObserver(cluster, prng.fork('observer'), `o${at + 1}`))
  const programs = Array.from(
    { length: swarm.load.programs },
    (_, at) => new LibraryApplication(cluster, prng.fork('program'), `p${at + 1}`),
  )
  const ttlUsers = ttlClients(cluster, workload, prng)
  if (ttlUsers.length > 0) watchers.push(new Watcher(cluster, prng.fork('lister'), 'wt', rangeOfPrefix(TTL_PREFIX)))
  await form(cluster, workload, nemesis)
  for (const each of [...watchers, ...readers, ...observers, ...programs, ...ttlUsers]) each.start()
  operators.start()
  if (ttlUsers.length > 0) cluster.backlog.start(prng.fork('backlog'), swarm.ttls.backlogEveryMs, cluster.everybody)
  await world.run(swarm.safetyMs)
  nemesis.stop()
  cluster.backlog.stop()
  operators.stop()
  const healed = await recover(cluster, workload, prng.fork('liveness'))
  await finishUpgrade(cluster, healed)
  const core = await settleMembers(cluster, healed)
  // Long TTLs from before the upgrade are still in memory, and now meet the first timers.
  if (swarm.upgrade.fromVersion !== undefined && ttlUsers.length > 0) await world.run(AFTER_UPGRADE_MS)
  for (const each of [...readers, ...programs, ...ttlUsers]) each.stop()
  await settle(cluster, core, { watchers, observers, programs })
  if (swarm.load.isLong) await outlive(cluster, workload)
}

/** Starts what is down and may run, as an init system does, and looks at what the nodes count. */
function supervise(cluster: SimulatedCluster): void {
  const { world, everybody } = cluster
  cluster.hasFormed ||= cluster.isRegistered
  for (const member of everybody) {
    if (member.state === 'down' && world.nowMs >= member.restartAtMs) member.start()
    // Correct nodes never send each other contradictions.
    if (member.node?.droppedMessages['contradiction'] !== undefined)
      world.violate(
        `${member.name} was sent what contradicts what it knows to be committed, or a second leader of one term`,
      )
  }
  world.after(SUPERVISE_MS, () => supervise(cluster))
}

/**
 * Members register with each other before any of them may lose its data. On a rough start all other faults begin at
 * once.
 */
async function form({ world, members, swarm }: SimulatedCluster, workload: Workload, nemesis: Nemesis): Promise<void> {
  if (swarm.isRoughStart) {
    nemesis.start()
    workload.start()
    return
  }
  const isFormed = await world.run(FORM_WITHIN_MS, () => members.every((member) => member.isRegistered))
  if (!isFormed) world.violate(`the cluster did not form within ${FORM_WITHIN_MS} simulated ms, without any fault`)
  nemesis.start()
  workload.start()
}

/** The liveness phase. */
async function recover(cluster: SimulatedCluster, workload: Workload, prng: Prng): Promise<readonly Member[]> {
  const { world, members, links, swarm } = cluster
  const chosen = chooseCore(cluster, await contradict(cluster, workload, prng), prng)
  healOnly(cluster, chosen, prng)
  // Members that are not registered yet need the ones that the founding rule names.
  if (chosen.some((member) => !member.isRegistered) && swarm.isRoughStart) {
    links.mendAll()
    for (const member of members) if (member.isSound) heal(member)
  }
  const core = await reinforce(cluster, chosen)
  upgradeExcluded(cluster, core)
  const probe = workload.mustWrite('k0', 2_000)
  if (!(await world.run(PROGRESS_WITHIN_MS, () => probe.isDone)))
    world.violate(`a healed majority made no progress within ${PROGRESS_WITHIN_MS} simulated ms: ${cluster.describe()}`)
  cluster.observer.oracle.ttls.expectPunctuality()
  workload.stop()
  await world.run(LAST_ANSWERS_MS)
  await converge(cluster, core)
  return core
}

async function converge(cluster: SimulatedCluster, core: readonly Member[]): Promise<void> {
  const { world } = cluster
  const isConverged = await world.run(CONVERGE_WITHIN_MS, () => haveConverged(cluster, core))
  if (!isConverged)
    world.violate(`a healed majority did not converge within ${CONVERGE_WITHIN_MS} simulated ms: ${cluster.describe()}`)
}

/**
 * New members join, learners are promoted, lost members are replaced, all by itself. Resolves with the members that are
 * left.
 */
async function settleMembers(cluster: SimulatedCluster, core: readonly Member[]): Promise<readonly Member[]> {
  const { world, observer } = cluster
  const staying = (): readonly Member[] => core.filter(({ info }) => !observer.configurations.isRemoved(info.id))
  if (!(await world.run(CONVERGE_WITHIN_MS, () => dueChange(cluster, staying()) === undefined)))
    world.violate(`${dueChange(cluster, staying())} within ${CONVERGE_WITHIN_MS} simulated ms: ${cluster.describe()}`)
  await converge(cluster, staying())
  return staying()
}

interface Listeners {
  readonly watchers: readonly Watcher[]
  readonly observers: readonly ElectionObserver[]
  readonly programs: readonly LibraryApplication[]
}

/** Leases and timers that are not kept alive expire, and each watch receives every event. */
async function settle(
  cluster: SimulatedCluster,
  core: readonly Member[],
  { watchers: direct, observers, programs }: Listeners,
): Promise<void> {
  const { world, observer } = cluster
  const { model } = observer.oracle
  // These call one node directly. The client library must leave a partitioned node without help.
  for (const each of [...direct, ...observers]) each.move(core)
  const watchers = [...direct, ...programs]
  if (!(await world.run(EXPIRE_WITHIN_MS, () => model.state.leases.size === 0)))
    world.violate(
      `leases did not expire within ${EXPIRE_WITHIN_MS} simulated ms: ${[...model.state.leases.keys()].join(' ')}`,
    )
  const isHeard = (): boolean =>
    watchers.every((watcher) => watcher.hasReached(observer.revisionMax)) && observers.every((each) => each.isCurrent)
  if (!(await world.run(HEARD_WITHIN_MS, isHeard)))
    world.violate(
      `not all was heard within ${HEARD_WITHIN_MS} simulated ms: ${watchers.map(({ where }) => where).join('; ')}`,
    )
}

/** Nothing happens for longer than idempotency keys are remembered. Then one that was used before is as good as new. */
async function outlive(cluster: SimulatedCluster, workload: Workload): Promise<void> {
  const { world, situations } = cluster
  const before = workload.deleteUnder('kept')
  await world.run(PROGRESS_WITHIN_MS, () => before.revision !== undefined)
  await world.run(KV_LIMITS.idempotencyMs * 1.06)
  const again = workload.deleteUnder('kept')
  await world.run(PROGRESS_WITHIN_MS, () => again.revision !== undefined)
  if (before.revision === undefined || again.revision === undefined)
    world.violate(`a healed majority did not answer within ${PROGRESS_WITHIN_MS} simulated ms: ${cluster.describe()}`)
  else if (again.revision > before.revision) situations.met('key-expired')
  else world.violate(`an idempotency key is remembered beyond its time: it answers ${again.revision} again`)
}

/**
 * In some seeds the logs of two members contradict each other when the last majority is chosen: a leader that was cut
 * off with writes under way, and its successor. Both go down, and neither has the other's entries.
 */
async function contradict(cluster: SimulatedCluster, workload: Workload, prng: Prng): Promise<readonly Member[]> {
  const { world, swarm, situations, members } = cluster
  const isWanted = prng.chance(1, 3) && swarm.process.deposeEveryMs < NEVER && !swarm.isRoughStart
  const old = cluster.leader
  if (!isWanted || old === undefined) return []
  const state: { successor: Member | undefined; isOver: boolean } = { successor: undefined, isOver: false }
  depose(cluster, { workload, prng }, old, (successor) => {
    state.successor = successor
    state.isOver = true
  })
  await world.run(PROGRESS_WITHIN_MS, () => state.isOver)
  const { successor } = state
  if (successor === undefined) return []
  situations.met('divergence')
  for (const member of members) member.crash('kill', prng.between(20, 200))
  return [old, successor]
}

function haveConverged({ observer }: SimulatedCluster, core: readonly Member[]): boolean {
  const { members } = observer.configurations.current
  const counted = core.filter(({ info }) => members.some(({ id }) => id === info.id))
  const indexes = new Set(counted.map(({ node }) => node?.status().appliedIndex ?? -1))
  // The observer compares the states at equal indexes.
  return indexes.size === 1 && indexes.has(observer.appliedMax)
}

type Verdict = Pick<SeedResult, 'isUndecided' | 'isSearched'>

function checkOperations({ world, observer }: SimulatedCluster, workload: Workload): Verdict {
  if (world.violation !== undefined) return { isUndecided: false, isSearched: false }
  const operations = workload.history.operations()
  const result = checkHistory(quorateModel({ areShared: true }), operations, {
    stepsMax: CHECK_STEPS_MAX,
    propose: () => proposeOrder(operations, observer.oracle.logged()),
  })
  if (result.verdict === 'not-linearizable') world.violate(`the history is not linearizable: \n${result.explanation}`)
  const isWitnessed = result.verdict === 'linearizable' && result.isWitnessed
  return { isUndecided: result.verdict === 'undecided', isSearched: !isWitnessed }
}

const describeError = (error: unknown): string =>
  error instanceof Error ? (error.stack ?? error.message) : String(error)
