// Runs one seed of the recovery campaign: faults, recovery, and closing. README.md describes the checks.
import { ClientError } from '../../../src/client/index.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { testCluster } from '../../../src/testing/index.ts'
import { inOneLineage, renameStores } from '../../support/store-identity.ts'
import { Application, countSlots } from './application.ts'
import { audit, Truth } from './auditor.ts'
import { FOLLOWERS } from './followers.ts'
import { HOLDERS, LOCK, REGISTRATIONS, newResources, rollBack } from './holders.ts'
import { restoreDisks, slowHistory, takeBackup } from './machines.ts'
import { Nemesis } from './nemesis.ts'
import { ORDERED, fillQueues } from './queues.ts'
import { RECIPE_USERS, SERVICES, WINDOW_MS } from './recipes.ts'
import { ELECTION, MEMBERS, Referee, SHARED, type StoreState } from './referee.ts'
import { SURVIVORS } from './survivors.ts'
import { ELECTED_MS, RECOVERY_MS, World } from './world.ts'

/** This many applications run from the start to the end. Others start and stop during the faults. */
const PERMANENT = 3
const RUNNING_MAX = 5
const CHECK_EVERY_MS = 500
/** Objects must stay current for this long after the deadline. */
const STAY_MS = 2_000
/** Time for the cleanup that follows an abort. It is shorter than every TTL, so that expiry cannot hide a leak. */
const CLEANUP_MS = 1_000

/**
 * The event that a run has besides the random faults. A re-created cluster forgets its locks and queues, so such a run
 * has only followers and registrations. A restore keeps no order of waiters.
 */
const EVENTS = ['re-creation', 'none', 'bulk', 'restore'] as const
type RunEvent = (typeof EVENTS)[number]

export interface Outcome {
  readonly violations: readonly string[]
  /** For each kind of object, the time from the last fault until all were current, in milliseconds. */
  readonly recoveryMs: ReadonlyMap<string, number>
  readonly hash: string
}

export async function runSeed(seed: string, onLine?: (line: string) => void): Promise<Outcome> {
  const prng = new Prng(`recovery/${seed}`)
  await using cluster = await testCluster({ nodes: prng.pick([3, 3, 5]), seed, realTime: false })
  const world = new World(cluster)
  world.trace.onLine = onLine
  using _slots = countSlots()
  using _warnings = captureWarnings(world)
  using _rejections = reportRejections(world)
  using _history = slowHistory(world)
  // The re-created cluster stands for an additional store, whose clients follow it.
  using _lineage = renameStores(inOneLineage)
  using run = new Run(world, prng, EVENTS[Number(seed) % EVENTS.length]!)
  try {
    await run.injectFaults()
    await run.recover()
    if (world.violations.length === 0) await run.close()
  } catch (error) {
    world.violate(`the run failed: ${(error as Error).stack}`)
  }
  return { violations: world.violations, recoveryMs: run.recoveryMs, hash: world.trace.hash }
}

function reportRejections(world: World): Disposable {
  const report = (error: unknown): void => world.violate(`unhandled rejection: ${(error as Error).stack}`)
  process.on('unhandledRejection', report)
  return { [Symbol.dispose]: () => void process.off('unhandledRejection', report) }
}

/** Objects without `onProblem` report through process warnings. Any other warning is a violation. */
function captureWarnings(world: World): Disposable {
  const emitWarning = Reflect.get(process, 'emitWarning')
  process.emitWarning = (warning: string | Error, type?: unknown) =>
    type === 'QuorateWarning' ? world.note('warning') : world.violate(`unexpected warning: ${String(warning)}`)
  return { [Symbol.dispose]: () => void (process.emitWarning = emitWarning) }
}

/** The referee's own calls may fail during the faults. */
function expectOutage(error: unknown): void {
  if (!(error instanceof ClientError)) throw error
}

class Run {
  readonly recoveryMs = new Map<string, number>()
  readonly #world: World
  readonly #prng: Prng
  readonly #referee: Referee
  readonly #nemesis: Nemesis
  readonly #resources = newResources()
  readonly #apps: Application[] = []
  readonly #event: RunEvent
  readonly #truth: Truth
  readonly #ended = new AbortController()

  constructor(world: World, prng: Prng, event: RunEvent) {
    this.#world = world
    this.#event = event
    this.#truth = new Truth(world)
    this.#prng = prng
    this.#referee = new Referee(world, prng.fork('referee'))
    this.#nemesis = new Nemesis(world, prng.fork('nemesis'))
    void audit(world, this.#truth, this.#apps, this.#ended.signal)
  }

  [Symbol.dispose](): void {
    this.#ended.abort()
  }

  get #running(): Application[] {
    return this.#apps.filter(({ isRunning }) => isRunning)
  }

  #start(): void {
    const name = `app${this.#apps.length + 1}`
    this.#world.note('start', name)
    const app = new Application(this.#world, this.#prng.fork(name), name)
    this.#apps.push(app)
    const usesRecipes = this.#apps.length === 1 || this.#prng.chance(1, 2)
    const holders = this.#event === 're-creation' ? [] : [...HOLDERS, ...(usesRecipes ? RECIPE_USERS : [])]
    for (const open of [...FOLLOWERS, ...REGISTRATIONS, ...holders]) open(app, this.#resources)
  }

  /** Starts or stops an application. */
  #churn(): void {
    const others = this.#running.slice(PERMANENT)
    if (this.#prng.below(RUNNING_MAX - PERMANENT) >= others.length) return this.#start()
    const app = others[this.#prng.below(others.length)]!
    void app.stop(this.#prng.pick(['abort', 'close', 'close-client', 'crash', 'power-loss']))
  }

  async injectFaults(): Promise<void> {
    const [world, prng] = [this.#world, this.#prng]
    await world.drive('the first change', this.#referee.change())
    while (this.#apps.length < PERMANENT) this.#start()
    if (this.#event === 're-creation') await world.drive('the first writes', this.#referee.raiseRevision(300))
    else if (this.#event !== 'restore') await fillQueues(world, this.#apps)
    const steps = prng.between(6, 14)
    const outageStep = prng.chance(1, 3) ? prng.below(steps) : undefined
    const eventStep = prng.pick([steps - 1, prng.below(steps)])
    for (let step = 0; step < steps; step++) {
      if (step === eventStep && this.#event === 'bulk') await this.#writeBulk()
      if (step === eventStep && this.#event === 're-creation') await this.#recreate()
      if (step === eventStep && this.#event === 'restore') await this.#restore()
      await (step === outageStep ? this.#nemesis.breakQuorum() : this.#nemesis.strike(this.#running))
      if (step === outageStep || prng.chance(1, 2)) this.#churn()
      this.#referee.change().catch(expectOutage)
      if (prng.chance(1, 6)) this.#referee.compact().catch(expectOutage)
      await (step === outageStep ? this.#sitOutOutage() : world.pass(prng.pick([prng.below(300), prng.below(5_000)])))
    }
    const faulty = await this.#nemesis.finish()
    this.#referee.avoid(faulty).catch(expectOutage)
  }

  /** The applications miss a change, which lies behind many changes of other keys. */
  async #writeBulk(): Promise<void> {
    const [world, referee] = [this.#world, this.#referee]
    await this.#nemesis.repair()
    world.note('fault', 'bulk')
    for (const app of this.#running) await world.cluster.isolate(app.link)
    await world.drive(
      'the bulk writes',
      referee
        .writeBulk()
        .then(() => referee.change())
        .catch(expectOutage),
    )
    await this.#nemesis.repair()
  }

  /** The revision of the new cluster either stays below that of the old one, or passes it immediately. */
  async #recreate(): Promise<void> {
    await this.#nemesis.destroy()
    this.#truth.reset(this.#referee.tick)
    await this.#nemesis.startAll()
    // The old client has a session that the new cluster does not know.
    this.#referee.avoid(undefined).catch(expectOutage)
    this.#referee.change().catch(expectOutage)
    if (this.#prng.chance(1, 2)) this.#referee.raiseRevision(600).catch(expectOutage)
    await this.#world.pass(this.#prng.pick([0, RECOVERY_MS]))
  }

  /** Takes a backup, lets the applications continue for a while, and then replaces the cluster with that backup. */
  async #restore(): Promise<void> {
    const [world, referee] = [this.#world, this.#referee]
    await this.#nemesis.repair()
    // Calls from the time of the faults must have ended, so that the backup has the last tick.
    await world.pass(RECOVERY_MS / 2)
    const opening = this.#apps.slice(0, PERMANENT).flatMap((app) => SURVIVORS.map((open) => open(app)))
    const changes = await world.drive('opening', Promise.all(opening))
    await world.drive('a change', referee.change())
    const [backup, tick] = [await world.drive('the backup', takeBackup(world)), referee.tick]
    await world.drive('the later changes', Promise.all([referee.change(), ...changes.map((change) => change())]))
    await world.pass(this.#prng.below(8_000))
    await this.#nemesis.destroy()
    referee.avoid(undefined).catch(expectOutage)
    await world.drive('the restore', restoreDisks(world, backup))
    this.#truth.reset(referee.tick, tick)
    rollBack(this.#resources)
    await this.#nemesis.startAll()
    await world.pass(this.#prng.pick([0, RECOVERY_MS]))
  }

  /** An object that cannot recover within the promised time must say so. */
  async #sitOutOutage(): Promise<void> {
    const isLong = this.#prng.chance(1, 2)
    await this.#world.pass(isLong ? RECOVERY_MS : this.#prng.below(RECOVERY_MS))
    for (const app of isLong ? this.#apps.slice(0, PERMANENT) : [])
      for (const [kind, probe] of app.outageProbes) {
        const problem = probe()
        if (problem !== undefined) app.violate(`is not told of the outage by its ${kind} object: it ${problem}`)
      }
  }

  async recover(): Promise<void> {
    const world = this.#world
    const failures = new Map<string, string>()
    let hasNewcomer = false
    for (let sinceMs = 0; sinceMs < RECOVERY_MS + STAY_MS;) {
      await world.drive('a change', this.#referee.change())
      await world.pass(CHECK_EVERY_MS)
      const state = await world.drive('a read', this.#referee.read())
      sinceMs = world.nowMs - world.lastFaultMs
      for (const [kind, who, problem] of this.#probe(state)) {
        // An object that is not current now can be current at the next check at the earliest.
        if (problem !== undefined) this.recoveryMs.set(kind, sinceMs + CHECK_EVERY_MS)
        else if (!this.recoveryMs.has(kind)) this.recoveryMs.set(kind, sinceMs)
        if (problem !== undefined && sinceMs + CHECK_EVERY_MS > RECOVERY_MS)
          failures.set(`the ${kind} object of ${who}`, `${problem}, ${Math.round(sinceMs)} ms after the last fault`)
      }
      if (hasNewcomer || sinceMs < ELECTED_MS) continue
      hasNewcomer = true
      this.#start()
    }
    for (const [object, problem] of failures) world.violate(`${object} has not recovered: it ${problem}`)
  }

  *#probe(state: StoreState): Generator<readonly [kind: string, who: string, problem: string | undefined]> {
    const isListed = (name: string): boolean =>
      state.values.has(MEMBERS + name) || state.values.has(SERVICES + name) || state.values.get(SHARED) === name
    for (const { name, isRunning, probes } of this.#apps) {
      if (isRunning) for (const [kind, probe] of probes) yield [kind, name, probe(state)]
      else yield ['deregistration', name, isListed(name) ? 'left its key' : undefined]
    }
  }

  async close(): Promise<void> {
    const world = this.#world
    const stops = this.#running.map((app) => app.stop(this.#prng.pick(['abort', 'close'])))
    try {
      await world.drive('stopping', Promise.all(stops))
      await world.pass(CLEANUP_MS)
    } finally {
      // If stopping hangs, this names the tasks that are responsible.
      this.#checkLeftovers(true)
    }
    await this.#checkStoreIsEmpty()
    await world.drive('closing', Promise.all(this.#apps.map(({ client }) => client.close())))
    await world.cluster.settled()
    this.#checkLeftovers(false)
  }

  #checkLeftovers(isClientOpen: boolean): void {
    for (const app of this.#apps) {
      const left = app.leftovers({ isClientOpen })
      if (left.length > 0) app.violate(`left something after ${app.stoppedBy}: ${left.join(', ')}`)
    }
  }

  async #checkStoreIsEmpty(): Promise<void> {
    const world = this.#world
    const { client } = this.#referee
    const leases = (await world.drive('a read', client.leases())).filter(({ ttlMs }) => ttlMs !== WINDOW_MS)
    if (leases.length > 0) world.violate(`leases are left: ${JSON.stringify(leases)}`)
    const heads = [LOCK, ORDERED].map(async (name) => (await client.lockInfo(name)).holder)
    const leaders = [ELECTION, ORDERED].map((name) => client.election(name).leader())
    for (const head of await world.drive('a read', Promise.all([...heads, ...leaders])))
      if (head !== undefined) world.violate(`a queue entry is left: ${head.owner}`)
  }
}
