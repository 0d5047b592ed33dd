// The objects that hold something in the store: leases, registrations, locks, leadership, permits and read-write locks.
import { ClientError, type Leadership, type Registration } from '../../../src/client/index.ts'
import type { Application } from './application.ts'
import { registeredClaim } from './auditor.ts'
import { ELECTION, MEMBERS, SHARED } from './referee.ts'

export const LOCK = 'mutex'
const PERMITS = 2

/** What an application has acquired. */
export interface Grant {
  readonly signal: AbortSignal
  readonly token?: number
}

/** Checks that a resource never has more holders than it allows. A grant counts until its signal is aborted. */
class Exclusion {
  readonly #capacity: number
  #holders: { readonly name: string; readonly grant: Grant; readonly weight: number }[] = []
  #token = 0

  constructor(capacity: number) {
    this.#capacity = capacity
  }

  /** Holders notice a restore only at their next renewal. Tokens must still increase. */
  forgetHolders(): void {
    this.#holders = []
  }

  enter(app: Application, kind: string, grant: Grant, weight: number): void {
    app.world.note('granted', app.name, kind, grant.token ?? '')
    this.#holders = [...this.#holders, { name: app.name, grant, weight }].filter((one) => !one.grant.signal.aborted)
    if (this.#holders.reduce((sum, one) => sum + one.weight, 0) > this.#capacity)
      app.violate(`shares its ${kind}: the holders are ${this.#holders.map(({ name }) => name).join(', ')}`)
    if (grant.token === undefined) return
    if (grant.token <= this.#token) app.violate(`got token ${grant.token} for its ${kind} after ${this.#token}`)
    this.#token = grant.token
  }
}

/** A writer counts as this many readers. */
const READERS_MAX = 1_000

/** The resources for which all applications of a run compete. */
export const newResources = () => ({
  lock: new Exclusion(1),
  election: new Exclusion(1),
  semaphore: new Exclusion(PERMITS),
  readWrite: new Exclusion(READERS_MAX),
  // These belong to the recipes.
  cron: new Exclusion(1),
  accounts: new Exclusion(1),
  daysDone: new Set<string>(),
  candidacies: [] as { readonly isLeader: boolean }[],
  /** Candidacies that led before a restore, and have not noticed it yet. */
  formerLeaders: new Set<{ readonly isLeader: boolean }>(),
})
export type Resources = ReturnType<typeof newResources>

/** Forgets what a restore may undo. */
export function rollBack(resources: Resources): void {
  for (const resource of Object.values(resources)) if (resource instanceof Exclusion) resource.forgetHolders()
  resources.daysDone.clear()
  for (const candidacy of resources.candidacies) if (candidacy.isLeader) resources.formerLeaders.add(candidacy)
}

/** A dead holder blocks the others for its TTL, so the TTLs are well below the time that recovery may take. */
const optionsOf = (app: Application) => ({ ttlMs: app.prng.pick([4_000, 6_000, 9_000]), signal: app.signal })

/** Returns a function that holds a grant for a while. The object has recovered once it is granted after the faults. */
function holding(app: Application, kind: string, exclusion: Exclusion) {
  const { world, prng } = app
  let grantedAtMs = -1
  app.probes.set(kind, () => (grantedAtMs >= world.lastFaultMs ? undefined : 'is still waiting'))
  return async (grant: Grant, weight = 1): Promise<void> => {
    exclusion.enter(app, kind, grant, weight)
    grantedAtMs = world.nowMs
    // During the faults, some grants last long enough for the waiters to renew their entries.
    let turns = prng.chance(1, 3) ? prng.between(10, 40) : 1
    do await app.sleep(prng.between(100, 500), grant.signal)
    while (--turns > 0 && !world.calm.aborted && app.isRunning && !grant.signal.aborted)
  }
}

interface Contest<G> {
  readonly exclusion: Exclusion
  readonly weight?: number
  acquire(options: ReturnType<typeof optionsOf>): Promise<G>
  release(grant: G): Promise<void>
}

/** Acquires, holds and releases in a loop. A wait outlasts any outage, so it ends only if it is aborted. */
function contend<G extends Grant>(app: Application, kind: string, contest: Contest<G>): void {
  const hold = holding(app, kind, contest.exclusion)
  const acquire = async (): Promise<G | undefined> => {
    const impatience = new AbortController()
    const signal = AbortSignal.any([app.signal, impatience.signal])
    // With a delay of 0, the abort is concurrent with the request and its grant.
    if (!app.world.calm.aborted && app.prng.chance(1, 4))
      void app.sleep(app.prng.pick([0, app.prng.below(8_000)])).then(() => impatience.abort())
    try {
      return await contest.acquire({ ...optionsOf(app), ...app.reporting(kind), signal })
    } catch (error) {
      if (error instanceof ClientError && error.code === 'ABORTED' && impatience.signal.aborted) return undefined
      throw error
    }
  }
  app.loop(kind, async () => {
    const grant = await acquire()
    if (grant === undefined) return
    const grantedAtMs = app.world.nowMs
    await hold(grant, contest.weight)
    await app.attempt(kind, () => contest.release(grant))
    // Once it has been granted after the faults, it only has to keep working, which needs fewer rounds.
    await app.sleep(grantedAtMs >= app.world.lastFaultMs ? 8_000 : app.prng.below(2_000))
  })
}

const release = (grant: { release(): Promise<void> }): Promise<void> => grant.release()

function contenders(app: Application, resources: Resources): void {
  const { client, name } = app
  const [semaphore, readWrite] = [client.semaphore('permits', PERMITS), client.readWriteLock('document')]
  contend(app, 'lock', { exclusion: resources.lock, acquire: (options) => client.lock(LOCK, options), release })
  contend(app, 'campaign', {
    exclusion: resources.election,
    acquire: (options) => client.election(ELECTION).campaign(name, options),
    release: (leadership) => leadership.resign(),
  })
  contend(app, 'semaphore', {
    exclusion: resources.semaphore,
    acquire: (options) => semaphore.acquire(options),
    release,
  })
  const isWriter = app.prng.chance(1, 2)
  contend(app, 'read-write lock', {
    exclusion: resources.readWrite,
    weight: isWriter ? READERS_MAX : 1,
    acquire: (options) => (isWriter ? readWrite.write(options) : readWrite.read(options)),
    release,
  })
}

function lease(app: Application): void {
  app.probes.set('lease', () => 'is not granted')
  app.loop('lease', async () => {
    const held = await app.attempt('lease', () => app.client.lease(optionsOf(app)))
    if (held === undefined) return
    app.probes.set('lease', ({ leases }) => {
      if (held.signal.aborted) return 'is lost'
      if (!leases.includes(held.id)) app.violate(`was not told that its lease ${held.id} has expired`)
      return undefined
    })
    await app.sleep(Infinity, held.signal)
    if (!app.isRunning) await app.attempt('lease', () => held.revoke())
  })
}

/** Registers the application's name under a key. */
function register(app: Application, kind: string, key: string): Registration {
  const options = optionsOf(app)
  const registered = app.client.keepRegistered(key, app.name, { ...options, ...app.reporting(kind) })
  app.onClose(() => registered.close())
  app.claims.set(kind, registeredClaim(app, registered, { key, ttlMs: options.ttlMs }))
  app.expectReport(kind, () => registered.isRegistered)
  app.run(kind, () => registered.ready)
  return registered
}

function registration(app: Application): void {
  const key = MEMBERS + app.name
  const registered = register(app, 'registration', key)
  app.probes.set('registration', ({ values }) => {
    if (!values.has(key)) return 'has no key'
    return registered.isRegistered ? undefined : 'does not know that it is registered'
  })
}

/** Applications register the same key, as in overlapping deployments. In the end, one of them must keep it. */
function overlappingRegistration(app: Application): void {
  // A newcomer would write the key, and so hide that the others do not.
  if (app.world.calm.aborted) return
  const registered = register(app, 'shared registration', SHARED)
  let previous: string | undefined
  app.probes.set('shared registration', ({ values }) => {
    const owner = values.get(SHARED)
    const hasMoved = previous !== undefined && owner !== previous
    previous = owner
    if (owner === undefined) return 'has no key'
    if (hasMoved) return `saw the key pass to ${owner}`
    return registered.isRegistered === (owner === app.name) ? undefined : `is wrong about the key of ${owner}`
  })
}

function lead(app: Application, { election }: Resources): void {
  const hold = holding(app, 'lead', election)
  const options = { ...optionsOf(app), ...app.reporting('lead') }
  const work = (leadership: Leadership): void =>
    app.run('lead', async () => {
      await hold(leadership)
      if (app.isRunning && !leadership.signal.aborted) await app.attempt('lead', () => leadership.resign())
    })
  const leading = app.client.election(ELECTION).lead(app.name, work, options)
  app.onClose(() => leading.close())
  app.expectReport('lead', () => leading.isLeader)
}

export const HOLDERS = [contenders, lease, lead]
export const REGISTRATIONS = [registration, overlappingRegistration]
