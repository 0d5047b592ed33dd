// `refresh` of mirrors and settings: it reflects every acknowledged write, whatever has happened to the watch.
import { describe, expect, onTestFinished, test } from 'vitest'
import { op } from '../../src/client/index.ts'
import { Prng } from '../../src/lib/prng.ts'
import { testCluster } from '../../src/testing/index.ts'
import { seedsOr } from '../support/seed.ts'

const QUIET = { onProblem: () => {} }

const KINDS = {
  'a mirror': async (client) => {
    const mirror = client.mirror('app/', QUIET)
    await mirror.ready
    return { copy: mirror, read: () => Number(mirror.get('app/n')?.text() ?? 0) }
  },
  settings: async (client) => {
    const settings = await client.settings('app/', { n: 0 }, QUIET)
    return { copy: settings, read: () => settings.values.n }
  },
}

async function start(seed = 1) {
  const cluster = await testCluster({ seed, realTime: false })
  onTestFinished(() => cluster.close())
  /** Advances the time until the promise settles. Returns that time, and the error if there is one. */
  const settle = async (promise) => {
    const outcome = { ms: 0, isSettled: false, error: undefined }
    void promise.catch((error) => (outcome.error = error)).then(() => (outcome.isSettled = true))
    for (await cluster.settled(); !outcome.isSettled; outcome.ms += 50) await cluster.advance(50)
    return outcome
  }
  return { cluster, settle, client: cluster.client(), writer: cluster.client() }
}

describe.each(Object.keys(KINDS))('%s', (kind) => {
  async function open() {
    const world = await start()
    await world.writer.put('app/n', '1')
    const opened = await KINDS[kind](world.client)
    await world.cluster.settled()
    return { ...world, ...opened }
  }

  test('needs no heartbeat and no new stream after writes to other keys', async () => {
    const { cluster, client, writer, copy, settle } = await open()
    cluster.silence(client)
    await writer.put('other', '')
    expect(await settle(copy.refresh())).toMatchObject({ ms: 0, error: undefined })
  })

  test.each([
    ['a put', 2, (writer) => writer.put('app/n', '2')],
    ['a deletion', 0, (writer) => writer.delete('app/n')],
    [
      'a compacted deletion',
      0,
      async (writer) => {
        await writer.delete('app/n')
        await writer.put('other', '')
        await writer.compact((await writer.put('other', '')).revision)
      },
    ],
  ])('replaces a silent connection that has lost %s', async (_, expected, change) => {
    const { cluster, client, writer, copy, read, settle } = await open()
    cluster.silence(client)
    await change(writer)
    expect(read()).toBe(1)
    const { ms, error } = await settle(copy.refresh())
    expect([error, read()]).toEqual([undefined, expected])
    expect(ms).toBeLessThanOrEqual(350)
  })

  test('rejects within its timeout during an outage, and works after it', async () => {
    const { cluster, client, writer, copy, read, settle } = await open()
    await cluster.isolate(client)
    await writer.put('app/n', '2')
    const { ms, error } = await settle(copy.refresh({ timeoutMs: 1_000 }))
    expect(error).toMatchObject({ retryable: true, message: expect.stringMatching(/^refresh failed/) })
    expect(ms).toBeLessThanOrEqual(1_050)
    await cluster.heal()
    expect([(await settle(copy.refresh())).error, read()]).toEqual([undefined, 2])
  })

  describe.each([
    ['its read', (cluster, client) => cluster.isolate(client)],
    ['the watch', (cluster, client) => cluster.silence(client)],
  ])('while it waits for %s', (_, fault) => {
    test.each([
      ['its signal is aborted', 'ABORTED', ({ controller }) => controller.abort()],
      ['the object is closed', 'ABORTED', ({ copy }) => copy.close()],
      ['the client is closed', 'CLOSED', ({ client }) => void client.close()],
    ])('rejects immediately if %s', async (_reason, code, end) => {
      const { cluster, client, writer, copy, settle } = await open()
      await fault(cluster, client)
      await writer.put('app/n', '2')
      const controller = new AbortController()
      const refresh = () => copy.refresh({ signal: controller.signal })
      const first = refresh().catch((error) => error)
      await cluster.settled()
      await end({ controller, copy, client })
      expect([(await settle(first)).ms, await first]).toMatchObject([0, { code }])
      expect(await settle(refresh())).toMatchObject({ ms: 0, error: { code } })
    })
  })
})

test('waits for an asynchronous schema, and rejects if that takes too long', async () => {
  const { client, writer, settle } = await start()
  let gate
  const validate = async (value = 0) => (await gate, { value })
  const settings = await client.settings('app/', { n: { '~standard': { validate } } })
  let release
  gate = new Promise((resolve) => (release = resolve))
  await writer.put('app/n', '2')
  expect(await settle(settings.refresh({ timeoutMs: 500 }))).toMatchObject({ ms: 500, error: { code: 'TIMEOUT' } })
  release()
  expect([(await settle(settings.refresh())).error, settings.values.n]).toEqual([undefined, 2])
})

test('loads a mirror that is not ready, and settings that use their defaults', async () => {
  const { cluster, client, writer, settle } = await start()
  await writer.put('app/n', '2')
  await cluster.isolate(client)
  const mirror = client.mirror('app/', { ...QUIET, waitForCluster: true })
  const opening = client.settings('app/', { n: 0 }, { ...QUIET, fallbackToDefaults: true })
  await settle(opening)
  const settings = await opening
  await cluster.heal()
  expect((await settle(Promise.all([mirror.refresh(), settings.refresh()]))).error).toBeUndefined()
  expect([mirror.get('app/n').text(), settings.values.n]).toEqual(['2', 2])
})

test('rejects with the reason why a mirror could not be loaded', async () => {
  const { cluster, client, settle } = await start()
  await cluster.isolate(client)
  const { error } = await settle(client.mirror('app/', { timeoutMs: 200 }).refresh({ timeoutMs: 5_000 }))
  expect(error).toMatchObject({ code: 'UNAVAILABLE' })
})

test.each(seedsOr(2))('never resolves with an old value under random faults, seed %i', async (seed) => {
  const { cluster, client, writer, settle } = await start(seed)
  const prng = new Prng(`refresh ${seed}`)
  const copies = await Promise.all(Object.values(KINDS).map((open) => open(client)))
  const faults = [
    () => {},
    () => cluster.silence(client),
    () => cluster.slow('follower', 100),
    () => cluster.partition('follower'),
    () => cluster.partition('leader'),
    () => cluster.freeze('follower'),
  ]
  for (let round = 1; round <= 25; round++) {
    await Promise.resolve(faults[prng.below(faults.length)]())
    const expected = prng.chance(1, 4) ? 0 : round
    const step = expected === 0 ? op.delete('app/n') : op.put('app/n', String(round))
    expect((await settle(writer.txn().then(step, op.put('other', '')).commit())).error).toBeUndefined()
    if (prng.chance(1, 3)) {
      const compacting = writer.put('other', '').then(({ revision }) => writer.compact(revision))
      expect((await settle(compacting)).error).toBeUndefined()
    }
    const reads = Promise.all(copies.map(({ copy, read }) => copy.refresh().then(read)))
    await settle(reads)
    expect(await reads, `round ${round}`).toEqual([expected, expected])
    await cluster.heal()
  }
})
