// Runs the recipes of the manual with application code that throws, hangs and overlaps. test/system/recovery runs them
// under faults of the cluster.
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { testCluster } from '../../src/testing/index.ts'
import { compileRecipe, definitionsOf, functionsOf } from '../support/docs/recipes.ts'

/** Runs a recipe in two applications. `client` belongs to neither. */
async function start(recipe, variables = {}, options = {}) {
  const cluster = await testCluster(options)
  onTestFinished(() => cluster.close())
  const open = async () => {
    const client = cluster.client()
    return { client, ...(await recipe({ client, ...variables })) }
  }
  return { cluster, client: cluster.client(), anna: await open(), ben: await open() }
}

/** Application code that hangs until `finish` is called. */
function hanging() {
  let onStart, finish
  const started = new Promise((resolve) => (onStart = resolve))
  const finished = new Promise((resolve) => (finish = resolve))
  const run = (argument) => {
    onStart(argument)
    return finished
  }
  return { run, started, finish }
}

const withoutShutdown = (text) => text.replace('await registration.close()', '')
const FAILURE = new Error('the application failed')
const failing = () => Promise.reject(FAILURE)

async function textsOf(client, prefix) {
  const texts = {}
  for await (const entry of client.list({ prefix })) texts[entry.keyText.slice(prefix.length)] = entry.text()
  return texts
}

describe('the election', () => {
  const recipe = compileRecipe('leader-election', 'candidacy', (text) =>
    text.replace(/\/\/ Start the leader's work.*/, 'await run(leadership)'),
  )

  test('elects again after the function throws', async () => {
    const run = vi.fn().mockImplementationOnce(failing).mockImplementationOnce(failing)
    const { cluster, client, anna, ben } = await start(recipe, { run })
    await cluster.advance('1m')
    expect(run).toHaveBeenCalledTimes(3)
    expect([anna, ben].filter(({ candidacy }) => candidacy.isLeader)).toHaveLength(1)
    expect(await textsOf(client, 'scheduler/')).toEqual({ plan: 'ready' })
  })

  test('rejects the write of a function that hangs beyond its leadership', async () => {
    const slow = hanging()
    const run = vi.fn().mockImplementationOnce(slow.run)
    const { cluster, client, anna, ben } = await start(recipe, { run })
    const { signal } = await slow.started
    await [anna, ben].find(({ candidacy }) => candidacy.isLeader).candidacy.close()
    expect(signal.aborted).toBe(true)
    await cluster.advance('10s')
    slow.finish()
    await cluster.advance('10s')
    expect(run).toHaveBeenCalledTimes(2)
    expect(await client.get('scheduler/plan')).toMatchObject({ version: 1 })
  })
})

describe('the logins', () => {
  const recipe = compileRecipe('logins', 'logIn, authenticate, updateLogin, logOutEverywhere', definitionsOf)
  const LIGHT = { theme: 'light' }

  test('last while any application sees requests, and not because of an update', async () => {
    const { cluster, anna, ben } = await start(recipe)
    const token = await anna.logIn('u', LIGHT)
    for (const application of [ben, anna]) {
      await cluster.advance('20m')
      expect(await application.authenticate('u', token)).toEqual(LIGHT)
    }
    await cluster.advance('20m')
    await ben.updateLogin('u', token, { theme: 'dark' })
    await cluster.advance('11m')
    expect(await anna.authenticate('u', token)).toBeUndefined()
  })

  test.each(['u', '', 'a/b', 'ü'])('of the user %j end together, and stay ended', async (user) => {
    const { client, anna, ben } = await start(recipe)
    const tokens = [await anna.logIn(user, LIGHT), await ben.logIn(user, LIGHT)]
    const others = [`${user}2`, `${user}/x`]
    const otherTokens = await Promise.all(others.map((other) => anna.logIn(other, LIGHT)))
    await ben.logOutEverywhere(user)
    await expect(anna.updateLogin(user, tokens[0], LIGHT)).rejects.toMatchObject({ code: 'KEY_NOT_FOUND' })
    for (const token of [...tokens, ...otherTokens, '']) expect(await anna.authenticate(user, token)).toBeUndefined()
    expect(await client.count('logins/')).toBe(2)
  })
})

/** In real time, a busy machine could exceed the recipe's timeout. */
const startLimiter = () => start(compileRecipe('rate-limit', 'retryAfter', functionsOf), {}, { realTime: false })

test.each([5_000, 600_000])('the rate limit admits exactly its limit in each window of %i ms', async (windowMs) => {
  const { cluster, anna, ben } = await startLimiter()
  for (let window = 0; window < 2; window++) {
    const calls = [anna, ben].flatMap(({ retryAfter }) =>
      Array.from({ length: 10 }, () => retryAfter('u', 3, windowMs)),
    )
    expect((await Promise.all(calls)).filter((seconds) => seconds === 0)).toHaveLength(3)
    await cluster.advance(windowMs - 2_500)
    expect(await anna.retryAfter('u', 3, windowMs)).toBe(3)
    await cluster.advance(3_000)
  }
  expect(await anna.retryAfter('blocked', 0, windowMs)).toBe(windowMs / 1_000)
})

test('the rate limit delays a request only briefly during an outage', async () => {
  const { cluster, anna } = await startLimiter()
  await cluster.isolate(anna.client)
  const onResult = vi.fn()
  void anna.retryAfter('u', 3, 600_000).then(onResult)
  await cluster.advance(300)
  expect(onResult).toHaveBeenCalledWith(0)
})

test('the quota grants exactly its limit, refunds below a lowered one, and removes old months', async () => {
  const { cluster, client, anna, ben } = await start(compileRecipe('quota', 'spend', functionsOf))
  const calls = [anna, ben].flatMap(({ spend }) => Array.from({ length: 10 }, () => spend('c', '01', 100, 1_000)))
  expect((await Promise.all(calls)).filter(Boolean)).toHaveLength(10)
  expect([await anna.spend('c', '01', -100, 500), await anna.spend('c', '02', -100, 500)]).toEqual([true, false])
  expect(await textsOf(client, 'quota/')).toEqual({ '01/c': '900' })
  await cluster.advance('63d')
  expect(await client.count('quota/')).toBe(0)
})

test('the registry lists overlapping instances, and drops one that is lost', async () => {
  const { cluster, anna, ben } = await start(compileRecipe('service-registry', 'key, services', withoutShutdown))
  await cluster.settled()
  expect([anna.services.has(ben.key), ben.services.has(anna.key)]).toEqual([true, true])
  await cluster.isolate(anna.client)
  await cluster.advance('20s')
  expect([ben.services.has(anna.key), ben.services.has(ben.key)]).toEqual([false, true])
})

test('the settings keep their last valid values when writers overlap or write nonsense', async () => {
  const { cluster, client, anna, ben } = await start(compileRecipe('live-settings', 'settings'))
  await Promise.all(['45', '50'].map((timeout) => client.put('shop/timeout', timeout)))
  await cluster.settled()
  await client.put('shop/timeout', 'soon')
  await cluster.settled()
  expect([anna.settings.values.timeout, ben.settings.values.timeout]).toEqual([50, 50])
})

describe('the cache', () => {
  const recipe = compileRecipe('cache-invalidation', 'cached')
  const KEY = 'prices/tea'

  test('does not keep a value whose key changed while it was loading', async () => {
    const { cluster, client, anna } = await start(recipe)
    const slow = hanging()
    const first = anna.cached(KEY, slow.run)
    await client.put(KEY, 'new')
    await cluster.settled()
    slow.finish('old')
    await first
    expect(await anna.cached(KEY, async () => 'new')).toBe('new')
    expect(await anna.cached(KEY, failing)).toBe('new')
  })

  test('loads again after a load that throws or hangs', async () => {
    const { anna } = await start(recipe)
    await expect(anna.cached(KEY, failing)).rejects.toBe(FAILURE)
    void anna.cached(KEY, hanging().run)
    expect(await anna.cached(KEY, async () => 'loaded')).toBe('loaded')
  })

  test('is bypassed during an outage', async () => {
    const { cluster, anna } = await start(recipe)
    await anna.cached(KEY, async () => 'old')
    await cluster.isolate(anna.client)
    await cluster.advance('1m')
    expect(await anna.cached(KEY, async () => 'new')).toBe('new')
  })
})

describe('the replacement of redlock', () => {
  const recipe = compileRecipe('migrating-from-redlock', 'using', functionsOf)

  test('releases its locks if the function throws, and does not deadlock when calls overlap', async () => {
    const { client, anna, ben } = await start(recipe)
    await expect(anna.using(['a', 'b'], 600_000, failing)).rejects.toBe(FAILURE)
    for (const name of ['a', 'b']) expect((await client.lockInfo(name)).holder).toBeUndefined()
    async function increment() {
      await client.put('count', String(Number((await client.get('count'))?.text() ?? 0) + 1))
    }
    await Promise.all(
      [anna, ben].flatMap(({ using }) => [
        using(['a', 'b'], 5_000, increment),
        using(['b', 'a', 'b'], 5_000, increment),
      ]),
    )
    expect((await client.get('count')).text()).toBe('4')
  })

  test('aborts the signal of a function that hangs before another takes its locks', async () => {
    const { cluster, anna, ben } = await start(recipe)
    const slow = hanging()
    void anna.using(['a', 'b'], 5_000, slow.run)
    const signal = await slow.started
    const second = ben.using(['b'], 5_000, async () => signal.aborted)
    await cluster.advance('1m')
    expect(signal.aborted).toBe(false)
    await cluster.isolate(anna.client)
    await cluster.advance('1m')
    expect(await second).toBe(true)
  })
})
