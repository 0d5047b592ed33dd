// Entries that are flushed in parts must have the same results as any other, and be atomic for readers, snapshots and
// crashes. The table is tiny here, so that almost every write is flushed.
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { NO_CONDITION } from '../../../src/api/commands.ts'
import { encodeResult } from '../../../src/api/codec/result-codec.ts'
import { ALL_KEYS, rangeOfPrefix } from '../../../src/api/ranges.ts'
import { journalRange, META_KEY } from '../../../src/storage/state-db/format/keys.ts'
import { stateFormatOf } from '../../../src/storage/state-db/format/meta-codec.ts'
import { openValue } from '../../../src/storage/state-db/format/stored-value.ts'
import { anyCommand, KEYS } from '../../kv/command-samples.ts'
import { put, Replica } from '../../kv/replica.ts'
import { AppliedState, entryOf, KV_OPTIONS } from './applied-state.ts'
import { FIXTURES, latestOf, memoryFixture, textOf, transfer } from './support.ts'

const TINY = { tableBytesMax: 16, batchBytes: 1, cacheBytesMax: 64 * 1024 }
const RAISE = { op: 'raise-version', version: CLUSTER_VERSION_MAX }
/** A flushed entry does not keep this name when it deletes the key. */
const LONG = 'r/2'.padEnd(200, '.')
const LEASE = '0000000000000001'
const append = (key, text) => ({ op: 'append', key, value: Buffer.from(text), condition: NO_CONDITION })
const txn = (success) => ({ op: 'txn', compares: [], success, failure: [] })

const swap = (key, dedup) => put(key, `${key} `.repeat(200), { wantsPrevious: true, dedup })

const FIRST = [
  RAISE,
  { op: 'lease-grant', lease: LEASE, ttlMs: 1e6 },
  put('a', 'a'),
  put('r/1', '1', { lease: LEASE }),
  put(LONG, '2'),
]
const LARGE = [
  txn([append('a', '1'), put('b', 'b', { lease: LEASE }), append('c', '2')]),
  append('a', '3'),
  { op: 'delete-range', range: rangeOfPrefix('r/') },
]
const BEFORE = { a: 'a', 'r/1': '1', [LONG]: '2' }
const AFTER = { a: 'a13', b: 'b', c: '2' }

async function listed(view) {
  const query = { range: ALL_KEYS, revision: view.revision, reverse: false, itemsMax: 100, bytesMax: 1e6 }
  const content = {}
  for (let range = ALL_KEYS; range !== undefined;) {
    const { items, rest } = await view.list({ ...query, range })
    for (const { record } of items) content[record.key] = textOf(record)
    range = rest
  }
  await view.close()
  return content
}

/** The content by a listing, after checking it against point reads, the history and the digest. */
async function contentOf(store) {
  const content = await listed(store.openView())
  for (const key of ['a', 'b', 'r/1', LONG]) expect(textOf(await latestOf(store, key))).toBe(content[key])
  const view = store.openView()
  expect(await view.count(rangeOfPrefix('r/'), view.revision)).toBe(LONG in content ? 2 : 0)
  expect(textOf(await view.get(LONG, view.revision))).toBe(content[LONG])
  await view.close()
  const { records } = await store.changesFrom(2, { recordsMax: 100, bytesMax: 1e6 })
  expect(records).toHaveLength(store.meta.index === 1 ? 3 : 9)
  expect(await store.recordFrom(store.meta.revision + 1)).toBeUndefined()
  return content
}

it('gives the results and the state of a replica that never flushes', async () => {
  const long = put(KEYS[0], 'x'.repeat(300))
  const log = fc.array(fc.array(anyCommand, { minLength: 1, maxLength: 10 }), { minLength: 3, maxLength: 8 })
  await fc.assert(
    fc.property(log, async (entries) => {
      const fixture = await memoryFixture()
      const reference = new Replica()
      const state = await AppliedState.open(fixture, TINY)
      // The second round consists of retries, where a command has a deduplication id.
      for (const commands of [[RAISE, long], ...entries, ...entries]) {
        const expected = reference.apply(entryOf(commands)).results[0]
        expect((await state.apply(commands)).map(encodeResult)).toEqual(expected.map(encodeResult))
        expect(state.store.meta).toEqual(reference.meta)
      }
      await state.store.close()
      // Opening checks the keys and rows against the digest.
      const { store } = await AppliedState.open(fixture, TINY)
      expect(store.meta.digest).toEqual(reference.meta.digest)
      await store.close()
    }),
    { numRuns: 25 },
  )
})

it('is atomic for readers, snapshots and crashes at every write', async () => {
  const seen = new Set()
  for (let writes = 0, isHalted = true; isHalted; writes++) {
    const [halted, resumed] = [Promise.withResolvers(), Promise.withResolvers()]
    let left = Infinity
    const fixture = await memoryFixture(async (kind, work) => {
      await Promise.resolve()
      if (kind === 'write' && left-- === 0) {
        halted.resolve(true)
        await resumed.promise
      }
      return work()
    })
    const state = await AppliedState.open(fixture, TINY)
    await state.apply(FIRST)
    await state.store.drain()
    const earlier = state.store.openView()
    left = writes
    const applied = state.apply(LARGE).then(() => state.store.drain())
    isHalted = await Promise.race([halted.promise, applied.then(() => false)])
    left = Infinity
    const crashed = await fixture.crash()
    // The snapshot is copied right after the halted write.
    const receiver = await (await memoryFixture()).open(KV_OPTIONS)
    const receiving = transfer(state.store, receiver)
    const [live, liveIndex] = [listed(state.store.openView()), state.store.meta.index]
    resumed.resolve()
    expect(await live).toEqual(liveIndex === 1 ? BEFORE : AFTER)
    await applied
    expect(await listed(earlier)).toEqual(BEFORE)
    expect(await contentOf(state.store)).toEqual(AFTER)
    const received = await receiver.install(await receiving)
    expect(await contentOf(received)).toEqual(received.meta.index === 1 ? BEFORE : AFTER)

    const again = await AppliedState.open(crashed, TINY)
    const { index } = again.store.meta
    seen.add(`${liveIndex} before the crash, ${index} after it`)
    expect(await contentOf(again.store)).toEqual(index === 1 ? BEFORE : AFTER)
    if (index === 1) await again.apply(LARGE)
    expect(again.store.meta).toEqual(state.store.meta)
    expect(again.applier.coordination.lease(LEASE).keys).toEqual(['b'])
    for (const store of [state.store, again.store, received]) await store.close()
  }
  expect(seen).toEqual(
    new Set(
      [
        [1, 1],
        [2, 1],
        [2, 2],
      ].map(([a, b]) => `${a} before the crash, ${b} after it`),
    ),
  )
})

/** Applies `LARGE`, and returns the state that a crash before each write would leave. */
async function crashesDuringLarge(first) {
  const crashes = []
  let isRecording = false
  const fixture = await memoryFixture(async (kind, work) => {
    await Promise.resolve()
    if (kind === 'write' && isRecording) crashes.push(await fixture.crash())
    return work()
  })
  const state = await AppliedState.open(fixture, TINY)
  await state.apply(first)
  await state.store.drain()
  isRecording = true
  await state.apply(LARGE)
  await state.store.close()
  return crashes
}

async function withEngine({ store }, use) {
  const engine = await store.open((await store.list()).at(-1), 'existing')
  const result = await use(engine)
  await engine.close()
  return result
}

const formatOf = (fixture) =>
  withEngine(fixture, async (engine) =>
    openValue(META_KEY.format, (await engine.getMany([META_KEY.format]))[0]).varint(),
  )

const partsOf = (fixture) => withEngine(fixture, (engine) => engine.rows(journalRange(), 100))

it.each([1, 6])(
  'has a format that older releases reject while the journal is committed (version %i)',
  async (version) => {
    const seen = new Set()
    for (const crashed of await crashesDuringLarge([{ op: 'raise-version', version }, ...FIRST.slice(1)])) {
      if ((await partsOf(crashed)).length === 0) continue
      const isRejected = (await formatOf(crashed)) > stateFormatOf(CLUSTER_VERSION_MAX)
      const { store } = await AppliedState.open(crashed, TINY)
      expect(isRejected).toBe(store.meta.index === 2)
      await store.close()
      expect([await formatOf(crashed), await partsOf(crashed)]).toEqual([stateFormatOf(version), []])
      seen.add(isRejected)
    }
    expect(seen).toEqual(new Set([false, true]))
  },
)

it('reports corruption if any part of a committed journal is lost', async () => {
  let cases = 0
  for (const crashed of await crashesDuringLarge(FIRST)) {
    if ((await formatOf(crashed)) === stateFormatOf(CLUSTER_VERSION_MAX)) continue
    for (const [key] of await partsOf(crashed)) {
      const damaged = await crashed.crash()
      await withEngine(damaged, async (engine) => {
        const batch = engine.batch()
        batch.delete(key)
        await batch.write()
      })
      await expect(AppliedState.open(damaged, TINY)).rejects.toThrow('a batch of its journal is missing')
      cases++
    }
  }
  expect(cases).toBeGreaterThan(3)
})

it('reads the values of a flushed entry that is still in the table', async () => {
  const state = await AppliedState.open(await memoryFixture(), {
    ...TINY,
    tableBytesMax: 400_000,
    batchBytes: 1e6,
    batchDelayMs: 1e6,
  })
  await state.apply([RAISE, put('a', 'x'.repeat(200_000))])
  for (const text of ['1', '2']) await state.apply([append('a', text)])
  expect(textOf(await latestOf(state.store, 'a')).slice(-3)).toBe('x12')
  await state.store.close()
})

it.each(FIXTURES)('keeps large stored results on disk, and replays and purges them (%s)', async (_name, create) => {
  const fixture = await create()
  const session = '00000000000000a1'
  const retried = ['kept', 'secret'].flatMap((key, nth) => [
    swap(key, { kind: 'key', key, fingerprint: '0'.repeat(16) }),
    swap(key, { kind: 'session', session, sequence: nth + 1, acknowledgedBelow: 0 }),
  ])
  const retry = async (state) => (await state.apply(retried)).map(({ result }) => encodeResult(result))
  let state = await AppliedState.open(fixture)
  await state.apply([RAISE, { op: 'session-open', session, ttlMs: 1e6 }, swap('kept'), swap('secret')])
  const first = (await state.apply(retried)).map(encodeResult)
  expect(await retry(state)).toEqual(first)
  const { resultBytes } = state.applier.coordination
  await state.store.close()
  state = await AppliedState.open(fixture)
  expect(state.applier.coordination.resultBytes).toBe(resultBytes)
  expect(await retry(state)).toEqual(first)
  state.isAwaited = false
  expect((await state.apply(retried)).map(({ result }) => result.previous)).toEqual(retried.map(() => undefined))
  state.isAwaited = true
  const [, ...afterPurge] = await state.apply([{ op: 'purge', purgedKey: 'secret' }, ...retried])
  expect(afterPurge.map(({ result }) => result.reason)).toEqual([
    undefined,
    undefined,
    'result-purged',
    'result-purged',
  ])
  expect(await retry(state)).toEqual(afterPurge.map(({ result }) => encodeResult(result)))
  await state.store.close()
  await fixture.dispose()
})

it('deletes and recreates long keys in slices, and hides them before the disk does', async () => {
  const limits = { tableBytesMax: 2e6, batchBytes: 1e9, batchDelayMs: 1e6 }
  const state = await AppliedState.open(await memoryFixture(), limits)
  const reference = new Replica()
  const names = Array.from({ length: 2_000 }, (_, nth) => `r/${nth}`.padEnd(200, '.'))
  const range = rangeOfPrefix('r/')
  const clear = { op: 'delete-range', range }
  for (const commands of [
    [RAISE, ...names.map((key) => put(key, 'old'))],
    [clear, append(names[0], 'new'), put(LONG + '!', ''), clear, txn([clear]), append(names[1], 'new')],
    [append(names[2], 'new')],
  ]) {
    expect(await state.apply(commands)).toEqual(reference.apply(entryOf(commands)).results[0])
    expect(state.store.meta).toEqual(reference.meta)
    const view = state.store.openView()
    expect(await view.count(range, view.revision)).toBe(reference.meta.liveKeys)
    await view.close()
  }
  expect(state.store.persisted.index).toBe(1)
  expect(await listed(state.store.openView())).toEqual({ [names[1]]: 'new', [names[2]]: 'new' })
  expect(textOf(await latestOf(state.store, names[3]))).toBeUndefined()
  await state.store.close()
})

it('keeps the tombstone of the first purge when an entry rewrites a page twice', async () => {
  const fixture = await memoryFixture()
  const session = '00000000000000a1'
  const keys = ['a', 'b', 'kept']
  const retried = keys.map((key, nth) =>
    swap(key, { kind: 'session', session, sequence: nth + 1, acknowledgedBelow: 0 }),
  )
  let state = await AppliedState.open(fixture, TINY)
  await state.apply([RAISE, { op: 'session-open', session, ttlMs: 1e6 }, ...keys.map((key) => swap(key)), ...retried])
  for (const purged of [['a', 'b'], []]) {
    const results = await state.apply([...purged.map((purgedKey) => ({ op: 'purge', purgedKey })), ...retried])
    const replayed = results.slice(-3).map(({ result }) => result.reason ?? result.previous.key)
    expect(replayed).toEqual(['result-purged', 'result-purged', 'kept'])
    await state.store.close()
    state = await AppliedState.open(fixture, TINY)
  }
  await state.store.close()
})
