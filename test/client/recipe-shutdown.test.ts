// Runs every recipe of the manual through a graceful shutdown, while the application keeps calling it.
import { EventEmitter } from 'node:events'
import { readFileSync } from 'node:fs'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { KeyvQuorate } from '../../src/client/adapters/keyv.ts'
import { quorateDriver } from '../../src/client/adapters/unstorage.ts'
import { testCluster } from '../../src/testing/index.ts'
import { compileRecipe, definitionsOf, functionsOf } from '../support/docs/recipes.ts'

const CRON = 'run-a-cron-job-on-one-machine'

let cluster, client, other, errors
beforeEach(async () => {
  cluster = await testCluster({ nodes: 1, realTime: false, seed: 1 })
  ;[client, other] = [cluster.client(), cluster.client()]
  errors = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
})
afterEach(async () => {
  await cluster.close()
  vi.restoreAllMocks()
})

const start = (source: Parameters<typeof compileRecipe>, variables = {}) =>
  compileRecipe(...source)({ client, console: { log() {}, error: errors }, ...variables })

/**
 * Each starts a recipe, whose jobs last until `finished` resolves. `call` is what the application does repeatedly, and
 * `leaves` is a prefix that must have one key afterwards.
 */
const RECIPES = {
  'live-settings': async (anchor) => {
    const { settings } = await start([anchor, 'settings'])
    return { call: () => expect(settings.values.timeout).toBe(30) }
  },
  [CRON]: async (anchor, finished) => {
    const variables = { report: () => finished, setInterval: (call) => ({ call, unref() {} }) }
    const { timer } = await start([anchor, 'timer', undefined, 1], variables)
    return { call: timer.call, leaves: 'cron/report/' }
  },
  'leader-election': async (anchor) => {
    await start([anchor, ''])
    const following = start([anchor, '', (text) => text.replace('break', ''), 1])
    return { call: () => following, leaves: 'scheduler/' }
  },
  logins: async (anchor) => {
    const { logIn, authenticate } = await start([anchor, 'logIn, authenticate', definitionsOf])
    const token = await logIn('anna', {})
    return { call: () => authenticate('anna', token).catch(expectClosed), leaves: 'logins/' }
  },
  'rate-limit': async (anchor) => {
    const { retryAfter } = await start([anchor, 'retryAfter', functionsOf])
    return { call: () => retryAfter('anna', 1, 1_000) }
  },
  quota: async (anchor) => {
    const { spend } = await start([anchor, 'spend', functionsOf])
    return { call: () => spend('acme', '01', 1, 2).catch(expectClosed), leaves: 'quota/' }
  },
  'service-registry': async (anchor) => {
    const { services } = await start([anchor, 'services', (text) => text.replace('await registration.close()', '')])
    return { call: () => services.get('services/web/1') }
  },
  'work-queue': async (anchor, finished) => {
    const sleep = { setTimeout: (wake) => finished.then(wake) }
    const { submit, work } = await start([anchor, 'submit, work'], sleep)
    await submit('hello')
    const closed = client.mirror('none/').ended.catch(() => 'done')
    // The application does not await its worker, so the job remains for another one.
    const working = work(() => closed, new AbortController().signal)
    return { call: () => working, leaves: 'queue/' }
  },
  'idempotent-requests': async (anchor) => {
    const { pay } = await start([anchor, 'pay', definitionsOf])
    return { call: () => pay('r1', 'anna', 'ben', 1).catch(expectClosed), leaves: 'requests/' }
  },
  'unique-index': async (anchor) => {
    const { saveUser } = await start([anchor, 'saveUser', definitionsOf])
    return { call: () => saveUser({ id: '1', email: 'a@b' }).catch(expectClosed), leaves: 'users/' }
  },
  outbox: async (anchor, finished) => {
    await other.put('outbox/1', '')
    const { consume } = await start([anchor, 'consume', undefined, 1])
    client.election('mailer').lead('', (leadership) => consume('mailer', leadership, () => finished))
    return { call: () => {}, leaves: 'outbox-positions/' }
  },
  partitions: async (anchor, finished) => {
    const { sharePartitions } = await start([anchor, 'sharePartitions', definitionsOf])
    await sharePartitions(() => finished)
    // Another worker leaves during the shutdown.
    await other.put('workers/other', '')
    let calls = 0
    return { call: () => ++calls === 2 && other.delete('workers/other') }
  },
  'cache-invalidation': async (anchor) => {
    const { cached } = await start([anchor, 'cached'])
    return { call: () => cached('prices/tea', async () => '3') }
  },
  'keyv-and-unstorage': async () => {
    await quorateDriver({ client }).watch(() => {})
    const store = new KeyvQuorate(client)
    return { call: () => store.set('a', '1').catch(expectClosed) }
  },
  'migrating-from-redlock': async (anchor) => {
    const { using } = await start([anchor, 'using', functionsOf])
    return { call: () => using(['a', 'b'], 60_000, async () => {}).catch(expectClosed) }
  },
}

const expectClosed = (error) => expect(error).toMatchObject({ code: 'CLOSED' })

test('every recipe has a case', () => {
  const page = readFileSync(new URL('../../docs/guides/recipes.md', import.meta.url), 'utf8')
  const anchors = page.match(/(?<=^## ).*/gm).map((heading) => heading.toLowerCase().replaceAll(' ', '-'))
  expect(Object.keys(RECIPES)).toEqual(anchors)
})

test.each(Object.entries(RECIPES))('%s finishes its work, throws nothing and leaves no lease', async (anchor, open) => {
  const finished = Promise.withResolvers()
  const { call, leaves } = await open(anchor, finished.promise)
  const calls = [client.withLock('delays the shutdown', () => finished.promise)]
  let shutdown: Promise<boolean>
  for (const step of [() => {}, () => void (shutdown = client.shutdown()), finished.resolve, () => {}]) {
    step()
    calls.push(Promise.resolve(call()).catch(errors))
    await cluster.advance('2s')
  }
  await Promise.all(calls)
  expect([await shutdown, errors.mock.calls, await other.leases()]).toEqual([true, [], []])
  if (leaves !== undefined) expect(await other.count(leaves)).toBe(1)
})

test('a long job that stops on SIGTERM is left to another machine', async () => {
  for (const name of ['anna', 'ben']) await other.put(`subscribers/${name}`, name)
  const process = new EventEmitter()
  const shutdown = new Promise((resolve) => process.once('SIGTERM', () => resolve(client.shutdown())))
  const log = vi.fn(() => process.emit('SIGTERM'))
  await start([CRON, '', undefined, 2], { process, console: { log, error() {} } })
  expect([await shutdown, log.mock.calls]).toEqual([true, [['sent to anna']]])
  expect(await other.runOnce('shop/newsletter', '2026-W52', () => {})).toBe(true)
})
