// Tests the rebuild of the key filter: it never hides a key, survives interruptions, and has a bounded cost.
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { KeyFilter } from '../../../src/storage/state-db/cache/key-filter.ts'
import { hashOf } from '../../../src/storage/state-db/cache/offset-table.ts'
import { casesOf, SEED } from '../../support/seed.ts'
import { latestOf, levelFixture, memoryFixture, realClock, textOf, transfer, until, Writer } from './support.ts'

/** The filter has 1,024 bytes, so a rebuild needs at least that many obsolete keys. */
const FILTER_BYTES = 1_024
const LIMITS = { cacheBytesMax: 16 * FILTER_BYTES, indexSpareBytes: 10_000, indexPageBytes: 500, batchDelayMs: 1 }

const times = (length, make) => Array.from({ length }, (_, nth) => make(nth))
const named = (prefix, count) => times(count, (nth) => `${prefix}/${nth}`)
const puts = (keys) => keys.map((key) => [key, Buffer.from(key)])
const deletions = (keys) => keys.map((key) => [key, undefined])

/** Observes all filters. `onComplete` is called after each scan, including the startup scan. */
function observeFilters(onComplete = (_filter) => {}) {
  const seen = { started: 0, finished: 0, scannedKeys: 0, rebuilding: new Set() }
  const { clear, complete } = Object.getOwnPropertyDescriptors(KeyFilter.prototype)
  vi.spyOn(KeyFilter.prototype, 'clear').mockImplementation(function () {
    clear.value.call(this)
    seen.started++
    seen.rebuilding.add(this)
  })
  vi.spyOn(KeyFilter.prototype, 'complete').mockImplementation(function (scannedKeys) {
    complete.value.call(this, scannedKeys)
    onComplete(this)
    if (!seen.rebuilding.delete(this)) return
    seen.finished++
    seen.scannedKeys += scannedKeys
  })
  onTestFinished(() => void vi.restoreAllMocks())
  return seen
}

/** Creates and deletes keys, and waits until their pointers have been removed from the disk. */
async function churn(store, keys) {
  const writer = new Writer(store)
  await writer.txn(puts(keys))
  await writer.txn(deletions(keys))
  writer.compact(store.meta.revision + 1)
  await until(async () => {
    await store.prefetch({ pointers: keys, records: [], ranges: [] })
    const isRemoved = keys.every((key) => store.pointer(key) === undefined)
    // The commit releases the prefetched keys.
    writer.commit()
    await store.drain()
    return isRemoved
  })
}

async function expectReadable(store, keys) {
  const values = await Promise.all(keys.map(async (key) => textOf(await latestOf(store, key))))
  expect(values).toEqual(keys)
}

async function someTurns(prng) {
  for (let left = prng.pick([0, 0, 1, 8]); left > 0; left--) await new Promise((resolve) => setImmediate(resolve))
}

/** Operations take effect at a random turn, so that the loads of the scan overlap batches. */
const unevenSchedule = (prng) => async (_kind, work) => {
  await someTurns(prng)
  const result = work()
  await someTurns(prng)
  return result
}

describe.each([
  ['LevelDB', levelFixture],
  ['memory', (prng) => memoryFixture(unevenSchedule(prng))],
])('rebuilds on %s', (name, makeFixture) => {
  it(`hide no key during writes, flushes, compactions, rewrites and restarts (SEED=${SEED})`, async () => {
    const prng = new Prng(casesOf(`filter-rebuilder/${name}`))
    const fixture = await makeFixture(new Prng(casesOf('filter-rebuilder/schedule')))
    /** The committed keys, with the revision of their deletion, or Infinity while they exist. */
    const model = new Map()
    let compactRevision = 0
    const hidden = new Set()
    let filter
    const check = () => {
      for (const [key, deletedAt] of model)
        if (deletedAt < compactRevision) model.delete(key)
        else if (!filter.mayContain(hashOf(key))) hidden.add(key)
    }
    const seen = observeFilters((completed) => {
      filter = completed
      check()
    })
    let storage = await fixture.open(LIMITS)
    const live = new Set<string>()
    // Some names recur. A flushed entry does not keep the long names that it deletes.
    const someName = () => `${prng.below(prng.pick([300, 1e9]))}/`.padEnd(prng.pick([0, 0, 140]), '.')
    let rewriting
    let finishedAtRestart = 0
    for (let step = 0; seen.finished < 15; step++) {
      const store = storage.current
      const writer = new Writer(store)
      const isFlushed = prng.chance(1, 3)
      const changes = []
      for (let parts = prng.between(1, 3); parts > 0; parts--) {
        const isPut = live.size < prng.below(1_600)
        const keys = isPut ? times(prng.below(150), someName) : [...live].filter(() => prng.chance(1, 12))
        await writer.stage(isPut ? puts(keys) : deletions(keys))
        for (const key of keys) {
          changes.push([key, isPut ? Infinity : store.meta.revision + changes.length + 1])
          if (isPut) live.add(key)
          else live.delete(key)
        }
        if (isFlushed && keys.length > 0) await store.flush()
        await someTurns(prng)
      }
      writer.commit()
      for (const [key, deletedAt] of changes) model.set(key, deletedAt)
      check()
      if (prng.chance(1, 3)) {
        compactRevision = Math.max(compactRevision, store.meta.revision - prng.below(500))
        writer.compact(compactRevision)
      }
      if (prng.chance(1, 4)) await store.drain()
      if (prng.chance(1, 30)) rewriting ??= storage.rewrite().then(() => (rewriting = undefined))
      // A restart resets the count of obsolete keys, so regular ones could prevent all further rebuilds.
      if (step % 100 < 99 || seen.finished === finishedAtRestart) continue
      finishedAtRestart = seen.finished
      await rewriting
      await store.close()
      storage = await fixture.open(LIMITS)
    }
    await rewriting
    expect([...hidden]).toEqual([])
    expect(storage.current.meta.liveKeys).toBe(live.size)
    await expectReadable(storage.current, [...live])
    await storage.current.close()
    await fixture.dispose()
  })
})

describe('a rebuild in progress', () => {
  const KEPT = named('kept', 2_000)

  /** Returns a store whose rebuild waits in a pause after `slices` slices, until `resume` is called. */
  async function paused(slices = 1) {
    const seen = observeFilters()
    const disk = { error: undefined }
    const fixture = await memoryFixture(async (kind, work) => {
      await Promise.resolve()
      if (kind === 'read' && disk.error !== undefined) throw disk.error
      return work()
    })
    // Time stands still, so every pause has the minimum length. Batches are written only by `drain`.
    const pauses = new Set<() => void>()
    const after = (delayMs, callback) => {
      if (delayMs > 1) return { cancel() {} }
      if (seen.rebuilding.size === 0) return realClock.after(0, callback)
      pauses.add(callback)
      return { cancel: () => pauses.delete(callback) }
    }
    const clock = { ...realClock, now: () => 0, after }
    const storage = await fixture.open({ ...LIMITS, batchDelayMs: 1e6, clock })
    const store = storage.current
    const failures = []
    store.onFailure((error) => failures.push(error))
    const resume = () => {
      for (const callback of pauses) callback()
      pauses.clear()
    }
    await new Writer(store).txn(puts(KEPT))
    await churn(store, named('gone', FILTER_BYTES))
    for (let slice = 1; ; slice++) {
      await until(() => pauses.size > 0)
      if (slice === slices) break
      resume()
    }
    expect(seen).toMatchObject({ started: 1, finished: 0 })
    const finish = () => until(() => (resume(), seen.rebuilding.size === 0))
    return { fixture, storage, store, seen, disk, failures, pauses, resume, finish }
  }

  /** Requires that the store has all keys, and can still rebuild its filter. */
  async function expectProgress(store, seen) {
    const { finished } = seen
    await expectReadable(store, KEPT)
    await churn(store, named('later', 2 * FILTER_BYTES))
    await until(() => seen.finished > finished)
    await expectReadable(store, KEPT)
    await store.close()
  }

  it('serves reads and writes, and sets no timer after it has finished', async () => {
    const { store, seen, pauses, finish } = await paused(3)
    await expectReadable(store, KEPT)
    const added = [...named('before', 20), ...named('past', 20)]
    await new Writer(store).txn(puts(added))
    await finish()
    await store.drain()
    await expectReadable(store, [...KEPT, ...added])
    expect([seen.started, pauses.size]).toEqual([1, 0])
    await store.close()
  })

  it('does not pause while writes outpace it', async () => {
    const { store, seen, resume } = await paused()
    await new Writer(store).txn(puts(named('past', 1_000)))
    resume()
    await until(() => seen.finished === 1)
    await store.close()
  })

  it.each([1, 4, 7])('is stopped by a close after %i slices', async (slices) => {
    const { fixture, store, seen, pauses } = await paused(slices)
    await store.close()
    expect([seen.finished, pauses.size]).toEqual([0, 0])
    await expectProgress((await fixture.open(LIMITS)).current, seen)
  })

  it('fails the store if it cannot read the disk', async () => {
    const { fixture, store, seen, disk, failures, resume } = await paused()
    const error = (disk.error = new Error('the disk is broken'))
    await until(() => (resume(), failures.length > 0))
    expect([failures, seen.finished]).toEqual([[error], 0])
    disk.error = undefined
    await store.close()
    await expectProgress((await fixture.open(LIMITS)).current, seen)
  })

  it('continues on the new files after a rewrite', async () => {
    const { storage, store, finish } = await paused()
    await storage.rewrite()
    await finish()
    await expectReadable(store, KEPT)
    await store.close()
  })

  it('is stopped by the installation of a snapshot', async () => {
    const { storage, seen, pauses } = await paused()
    const source = (await (await memoryFixture()).open()).current
    const received = named('received', 100)
    await new Writer(source).txn(puts(received))
    await source.drain()
    const installed = await storage.install(await transfer(source, storage))
    await storage.finishInstall()
    expect([seen.finished, pauses.size]).toEqual([0, 0])
    await expectReadable(installed, received)
    await Promise.all([source.close(), installed.close()])
  })
})

describe('a store whose live keys fill the filter', () => {
  const LIVE = 16 * FILTER_BYTES

  it('does not rebuild it while keys are only added', async () => {
    const seen = observeFilters()
    const { current: store } = await (await memoryFixture()).open(LIMITS)
    for (const prefix of named('live', 16)) {
      await new Writer(store).txn(puts(named(prefix, LIVE / 16)))
      await store.drain()
    }
    expect(seen.started).toBe(0)
    await store.close()
  })

  it('scans about two keys for each name that comes and goes', async () => {
    const seen = observeFilters()
    const { current: store } = await (await memoryFixture()).open(LIMITS)
    await new Writer(store).txn(puts(named('live', LIVE)))
    for (const prefix of named('gone', 20)) {
      await churn(store, named(prefix, FILTER_BYTES))
      await until(() => seen.rebuilding.size === 0)
    }
    // The first rebuild follows the first round, because the startup scan found no keys.
    expect(seen).toMatchObject({ finished: 3, scannedKeys: 3 * LIVE })
    await store.close()
  })
})
