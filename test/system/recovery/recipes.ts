// Runs the recipes of docs/guides/recipes.md in an application. Their code is read from the page, so it is tested as
// copied.
import type { Lock } from '../../../src/client/index.ts'
import { assert } from '../../../src/lib/assert.ts'
import { compileRecipe, functionsOf } from '../../support/docs/recipes.ts'
import type { Application } from './application.ts'
import type { Resources } from './holders.ts'
import { JOBS, PRICE, TIMEOUT, differenceFrom } from './referee.ts'

export const SERVICES = 'services/web/'
/** The window of the rate limiter, and so the TTL of its leases. */
export const WINDOW_MS = 1_000

/** Compiles a recipe into a function that runs it for an application. */
function recipe(...source: Parameters<typeof compileRecipe>) {
  const run = compileRecipe(...source)
  return ({ client, name }: Application) => run({ client, instance: name })
}

/** Names the key after the application, and leaves the shutdown to the test. */
function perInstance(text: string): string {
  const [key, shutdown] = ['crypto.randomUUID()', 'await registration.close()']
  assert(text.includes(key) && text.includes(shutdown), 'the registry recipe has changed: adapt this function')
  return text.replace(key, 'instance').replace(shutdown, '')
}

const QUEUE = compileRecipe('work-queue', 'work', (text) => text.replace('CLAIM_MS = 60_000', 'CLAIM_MS = 3_000'))

const RECIPES = {
  settings: recipe('live-settings', 'settings'),
  election: recipe('leader-election', 'candidacy'),
  following: recipe('leader-election', '', undefined, 1),
  limiter: recipe('rate-limit', 'retryAfter', functionsOf),
  registry: recipe('service-registry', 'registration, services', perInstance),
  cache: recipe('cache-invalidation', 'cache, cached, prices'),
  redlock: recipe('migrating-from-redlock', 'using', functionsOf),
}

/** Runs a recipe that opens objects. They take no signal, so they are closed whenever the client stays open. */
function keepOpen(app: Application, kind: string, open: () => Promise<readonly { close(): Promise<void> }[]>): void {
  app.probes.set(kind, () => 'has not started')
  app.run(kind, async () => {
    const objects = await open()
    await app.sleep(Infinity)
    if (app.signal.aborted) await Promise.all(objects.map((object) => object.close()))
  })
}

/** Calls a recipe's function periodically. It must never throw, and must complete a call after the faults. */
function callOften(app: Application, kind: string, call: () => Promise<unknown>): void {
  const { world } = app
  let hasRecovered = false
  app.probes.set(kind, () => (hasRecovered ? undefined : 'has not completed a call'))
  app.loop(kind, async () => {
    await call()
    hasRecovered = world.calm.aborted
    await app.sleep(hasRecovered ? 8_000 : 2_000)
  })
}

function longLived(app: Application, { candidacies, formerLeaders }: Resources): void {
  keepOpen(app, 'settings recipe', async () => {
    const { settings } = await RECIPES.settings(app)
    app.probes.set('settings recipe', ({ values }) =>
      String(settings.values.timeout) === values.get(TIMEOUT) ? undefined : `is at ${settings.values.timeout}`,
    )
    return [settings]
  })
  keepOpen(app, 'election recipe', async () => {
    const { candidacy } = await RECIPES.election(app)
    candidacies.push(candidacy)
    await RECIPES.following(app)
    app.probes.set('election recipe', () => {
      for (const former of formerLeaders) if (!former.isLeader) formerLeaders.delete(former)
      const leaders = candidacies.filter(({ isLeader }) => isLeader).length
      if (leaders - formerLeaders.size > 1) app.violate(`sees ${leaders} leaders in the election recipe`)
      return leaders === 1 ? undefined : `has ${leaders} leaders`
    })
    return [candidacy]
  })
  keepOpen(app, 'registry recipe', async () => {
    const { registration, services } = await RECIPES.registry(app)
    app.probes.set('registry recipe', (state) =>
      services.has(SERVICES + app.name) ? differenceFrom(state, SERVICES, services) : 'does not list itself',
    )
    return [registration, services]
  })
  keepOpen(app, 'cache recipe', async () => {
    const { cache, cached, prices } = await RECIPES.cache(app)
    // The price changes between any two checks, which must evict what the earlier one cached.
    app.probes.set('cache recipe', ({ values }) => {
      const value = cache.get(PRICE)?.value
      const isStale = value !== undefined && value !== values.get(PRICE)
      void cached(PRICE, () => Promise.resolve(values.get(PRICE)))
      return isStale ? 'has a stale price' : undefined
    })
    return [prices]
  })
}

function periodic(app: Application, { cron, accounts, daysDone }: Resources): void {
  const { world } = app
  callOften(app, 'cron recipe', async () => {
    const day = String(Math.floor(world.nowMs / 3_000))
    const job = async (lock: Lock): Promise<void> => {
      cron.enter(app, 'cron job', lock, 1)
      if (daysDone.has(day) && !lock.signal.aborted) app.violate(`repeats the cron job of day ${day}`)
      await app.sleep(200)
    }
    await app.client.runOnce('report', day, job, { onProblem: () => {} })
    daysDone.add(day)
  })
  callOften(app, 'limiter recipe', async () => (await RECIPES.limiter(app)).retryAfter('anna', 2, WINDOW_MS))
  callOften(app, 'redlock recipe', async () =>
    (await RECIPES.redlock(app)).using(['account/b', 'account/a'], 5_000, async (signal) => {
      accounts.enter(app, 'accounts', { signal }, 1)
      await app.sleep(200)
    }),
  )
  app.probes.set('queue recipe', (state) => differenceFrom(state, JOBS, []))
  app.run('queue recipe', async () => {
    const { work } = await QUEUE({
      client: app.client,
      Date: { now: () => Math.floor(world.nowMs) },
      Math: { ceil: Math.ceil, floor: Math.floor, random: () => app.prng.below(1_000) / 1_000 },
      setTimeout: (wake: () => void, ms: number) => void app.sleep(ms).then(wake, wake),
    })
    await work(() => app.sleep(200).then(() => 'done'), app.stopped)
  })
}

export const RECIPE_USERS = [longLived, periodic]
