// Timers on real storage, compared with a replica in memory: across the cache, the write-behind table, the disk,
// restarts and snapshots, and while commits overtake the reads.
import { describe, expect, it } from 'vitest'
import { rangeOfPrefix } from '../../../src/api/ranges.ts'
import { EXPIRY_PREFIX, numberOfTimerRow, timeOfExpiryRow, timerId } from '../../../src/kv/tables/timer-rows.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { deletion, put, Replica } from '../../kv/replica.ts'
import { seedsOr } from '../../support/seed.ts'
import { AppliedState, entryOf, KV_OPTIONS } from './applied-state.ts'
import { FIXTURES, memoryFixture, startupScanFinished, transfer } from './support.ts'

const times = (length, create) => Array.from({ length }, (_, nth) => create(nth))
const RAISE = { op: 'raise-version', version: 10 }

const indexOf = (replica) =>
  [...replica.state.rows().keys()]
    .filter((row) => row.startsWith(EXPIRY_PREFIX))
    .map((row) => ({ number: numberOfTimerRow(row), expiresAtMs: timeOfExpiryRow(row) }))

function timersOf(replica, numbers) {
  replica.state.fetch({ pointers: [], records: [], ranges: [], timers: numbers })
  return numbers.map((number) => replica.state.timer(number))
}

function randomCommands(prng, replica, nowMs) {
  const key = () => `k/${prng.below(9)}/${prng.below(90)}`.padEnd(prng.pick([0, 0, 0, 300]), '.')
  const lease = () => timerId(Math.max(1, replica.coordination.timerTotals.lastNumber - prng.below(500)))
  const due = indexOf(replica).filter(({ expiresAtMs }) => expiresAtMs <= nowMs)
  return prng.pick([
    () => times(120, () => put(key(), 'v', { ttlMs: 20_000 + prng.below(40_000) })),
    () => times(120, () => put(key(), 'v', { ttlMs: 30_000 })),
    () => times(40, () => ({ op: 'lease-keep-alive', lease: lease() })),
    () => times(10, () => put(key(), 'shared', { lease: lease() })),
    () => times(20, () => deletion(key())),
    () => [{ op: 'delete-range', range: rangeOfPrefix(`k/${prng.below(9)}`) }],
    () => [{ op: 'expire-timers', leases: due.map(({ number }) => timerId(number)) }],
  ])()
}

describe.each(FIXTURES)('%s', (_, createFixture) => {
  it.each(seedsOr(1))('has the timers of the replica, with seed %i', async (seed) => {
    const prng = new Prng(`timers ${seed}`)
    // The cache has room for about a hundred timers, and larger entries are flushed.
    const limits = { ...KV_OPTIONS, cacheBytesMax: 131_072, tableBytesMax: 40_000, batchDelayMs: 20 }
    const fixtures = [await createFixture(), await createFixture()]
    const replica = new Replica()
    let states = await fixtures[0].open(limits)
    let state = new AppliedState(states)
    for (let [step, nowMs] = [0, 0]; step < 70; step++, nowMs += prng.below(3_000)) {
      const entry = entryOf(step === 0 ? [RAISE] : randomCommands(prng, replica, nowMs), nowMs)
      expect(await state.applyEntry(entry)).toEqual(replica.apply(entry).results[0])
      const { timers, meta } = state.store
      expect(meta.digest).toEqual(replica.meta.digest)
      const index = indexOf(replica)
      const firstMs = index[0]?.expiresAtMs ?? Infinity
      expect(timers.nextExpiryMs).toBeLessThanOrEqual(firstMs)
      if (timers.isNextExpiryExact) expect(timers.nextExpiryMs).toBe(firstMs)
      if (prng.chance(1, 2)) {
        const max = prng.pick([1, 10, 300])
        expect(await timers.first(max)).toEqual(index.slice(0, max))
        expect(timers).toMatchObject({ nextExpiryMs: firstMs, isNextExpiryExact: true })
      }
      const numbers = times(30, () => 1 + prng.below(replica.coordination.timerTotals.lastNumber + 5))
      expect(await timers.read(numbers)).toEqual(timersOf(replica, numbers))
      if (step % 30 !== 29) continue
      await states.current.close()
      states = await fixtures[0].open(limits)
      state = new AppliedState(states)
      await startupScanFinished(state.store)
    }
    await state.store.drain()
    await state.store.scrub()
    const receiver = await fixtures[1].open(limits)
    await receiver.install(await transfer(states.current, receiver))
    await receiver.finishInstall()
    expect(await receiver.current.timers.first(10_000)).toEqual(indexOf(replica))
    expect(indexOf(replica).length).toBeGreaterThan(100)
    for (const open of [states, receiver]) await open.current.close()
    for (const fixture of fixtures) await fixture.dispose()
  })
})

it('corrects a read and a scan that commits have overtaken, even if those are on disk when the read ends', async () => {
  let gate
  let held = 0
  const fixture = await memoryFixture(async (kind, work) => {
    const waiting = kind === 'read' ? gate : undefined
    const result = work()
    if (waiting !== undefined) held++
    await waiting?.promise
    return result
  })
  const first = await fixture.open(KV_OPTIONS)
  const before = new AppliedState(first)
  await before.apply([RAISE])
  await before.apply(['renewed', 'deleted'].map((key) => put(key, '', { ttlMs: 60_000 })))
  await first.current.close()
  const states = await fixture.open(KV_OPTIONS)
  const state = new AppliedState(states)
  const { timers } = state.store
  await startupScanFinished(state.store)
  expect(timers.known([1])).toBeUndefined()

  const { resolve } = (gate = Promise.withResolvers())
  const [reading, scanning] = [timers.read([1, 2]), timers.first(5)]
  await expect.poll(() => held).toBe(2)
  gate = undefined
  state.clusterTimeMs = 1_000
  await state.apply([
    { op: 'lease-keep-alive', lease: timerId(1) },
    deletion('deleted'),
    put('new', '', { ttlMs: 20_000 }),
  ])
  await state.store.drain()
  resolve()

  const renewed = { key: 'renewed', ttlMs: 60_000, expiresAtMs: 61_000, account: '' }
  expect(await reading).toEqual([renewed, undefined])
  expect(timers.known([1])).toEqual([renewed])
  expect(await scanning).toEqual([
    { number: 3, expiresAtMs: 21_000 },
    { number: 1, expiresAtMs: 61_000 },
  ])
  await states.current.close()
})
