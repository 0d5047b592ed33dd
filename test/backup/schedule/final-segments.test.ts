// Tests what a stopping node adds to the archive, and when it must add nothing.
import { once } from 'node:events'
import { expect, it, vi } from 'vitest'
import { Archive } from '../../../src/backup/schedule/archive.ts'
import { planRestore } from '../../../src/restore/from-archive.ts'
import { Bucket } from '../../system/restore/bucket.ts'
import { SchedulerHarness } from './scheduler-harness.ts'
import { TestSource } from './test-source.ts'

const CLUSTER = '00000000000000aa-a1'

/** Each letter writes that key, and a dash is the empty entry of a new leader. Equal prefixes give equal logs. */
async function extend(source, history) {
  for (const key of history) await (key === '-' ? source.writeNoOp() : source.write({ [key]: key }))
}

async function sourceOf(history, wallMs = 0) {
  const source = await TestSource.open()
  Object.assign(source, { clusterTimeMs: () => 0, wallMs: () => wallMs })
  await extend(source, history)
  return source
}

/** The first word is the base backup, and each further one a log segment. */
async function bucketOf(history) {
  const [base, ...segments] = history.split(' ')
  const [bucket, source] = [new Bucket(), await sourceOf(base)]
  const writer = new SchedulerHarness(source, new Archive(bucket.direct, undefined))
  source.clusterTimeMs = () => 0
  await writer.pass(10_000)
  for (const segment of segments) {
    await extend(source, segment)
    await writer.pass(10_000)
  }
  await writer.scheduler.close()
  return bucket
}

/** Stops a node that never had the backup duty. Resolves with its warnings and its error. */
async function stop(bucket, source, archive = new Archive(bucket.direct, undefined)) {
  source.hasDuty = false
  const { scheduler, warnings } = new SchedulerHarness(source, archive)
  await scheduler.close()
  await scheduler.finish(1_000).catch(({ message }) => warnings.push(`error: ${message}`))
  return warnings
}

it.each([
  ['ab', 'abcd', 4],
  ['ab c', 'abcde', 5],
  ['ab cd', 'abcd', 4],
  ['ab cd', 'abc', 4],
])('the archive %j and a node with %j give %i entries', async (archived, own, lastIndex) => {
  const bucket = await bucketOf(archived)
  expect(await stop(bucket, await sourceOf(own))).toEqual([])
  expect(await planRestore(new Archive(bucket.direct, undefined), CLUSTER, {}, () => {})).toMatchObject({ lastIndex })
})

it.each([
  ['ab c', 'abxy'],
  ['ab c -', 'abx-y'],
])('writes nothing to the archive %j after %j', async (archived, own) => {
  const bucket = await bucketOf(archived)
  const names = [...bucket.objects.keys()]
  expect(await stop(bucket, await sourceOf(own))).toEqual([expect.stringMatching('^error.*log entry 3 differs')])
  expect([...bucket.objects.keys()]).toEqual(names)
})

const basesIn = async (bucket) =>
  (await new Archive(bucket.direct, undefined).listBases(CLUSTER)).map(({ index }) => index)

it.each([
  ['an entry is too young to confirm', 'ab', () => sourceOf('axyz', Date.UTC(2100))],
  [
    'the entries to compare are compacted',
    'ab c',
    async () => Object.assign(await sourceOf('abxy'), { compactedIndex: 3 }),
  ],
  ['the missing entries are compacted', 'ab', async () => Object.assign(await sourceOf('abcd'), { compactedIndex: 3 })],
  ['a key was purged', 'ab', async () => Object.assign(await sourceOf('abcd'), { lastPurgeIndex: () => 4 })],
  ['there is none', undefined, () => sourceOf('abcd')],
])('writes a base backup and no segment if %s', async (_, archived, open) => {
  const bucket = archived === undefined ? new Bucket() : await bucketOf(archived)
  const lastIndex = await lastIndexIn(bucket)
  expect(await stop(bucket, await open())).toEqual([])
  expect([(await basesIn(bucket)).at(-1), await lastIndexIn(bucket)]).toEqual([4, lastIndex])
  expect(await planRestore(new Archive(bucket.direct, undefined), CLUSTER, {}, () => {})).toMatchObject({
    lastIndex: 4,
  })
})

it('writes no base backup because another node has archived more during the stop', async () => {
  const [bucket, source] = [await bucketOf('ab c'), await sourceOf('abcd')]
  const archive = new Archive(bucket.direct, undefined)
  const manifest = archive.manifest.bind(archive)
  archive.manifest = async (name) => {
    archive.manifest = manifest
    await stop(bucket, await sourceOf('abcdef'))
    return manifest(name)
  }
  expect([await stop(bucket, source, archive), await basesIn(bucket), await lastIndexIn(bucket)]).toEqual([[], [2], 6])
})

it('gives up its base backup once another node has archived its entries', async () => {
  const [bucket, source] = [await bucketOf('ab'), Object.assign(await sourceOf('abcd'), { compactedIndex: 3 })]
  const archive = new Archive(bucket.direct, undefined)
  const harness = new SchedulerHarness(source, archive)
  await harness.scheduler.close()
  archive.writeBase = async () => {
    const aborted = once(harness.signal, 'abort')
    await stop(bucket, await sourceOf('abcd'))
    harness.clock.advance(600)
    throw new Error(String(await aborted))
  }
  await harness.scheduler.finish(1_000)
  expect([await basesIn(bucket), await lastIndexIn(bucket)]).toEqual([[2], 4])
})

it.each(['ab c d e f g', 'a b c d e f g'])('reads one segment of the archive %j', async (archived) => {
  const bucket = await bucketOf(archived)
  const archive = new Archive(bucket.direct, undefined)
  const readLog = vi.spyOn(archive, 'readLog')
  expect(await stop(bucket, await sourceOf('abcdefgh'), archive)).toEqual([])
  expect([readLog.mock.calls.filter(([{ last }]) => last < 8).length, await lastIndexIn(bucket)]).toEqual([1, 8])
})

it('a store that never had a key needs no base backup', async () => {
  expect(await stop(new Bucket(), await sourceOf(''))).toEqual([])
})

/** Makes each segment hold one entry. */
function withSmallSegments(source) {
  const copyLog = source.copyLog.bind(source)
  source.copyLog = async (index) => {
    const copy = await copyLog(index)
    return typeof copy === 'object' ? { ...copy, entries: copy.entries.slice(0, 1) } : copy
  }
  return source
}

const lastIndexIn = async (bucket) => (await new Archive(bucket.direct, undefined).logs(CLUSTER)).at(-1)?.last

it('the writer archives a burst before its interval has passed, but not a single segment', async () => {
  const [bucket, source] = [new Bucket(), withSmallSegments(await sourceOf('ab'))]
  const writer = new SchedulerHarness(source, new Archive(bucket.direct, undefined))
  await writer.pass(11_500)
  const before = await lastIndexIn(bucket)
  await source.write({ c: 'c' })
  await writer.pass(2_000)
  expect(await lastIndexIn(bucket)).toBe(before)
  await source.write({ d: 'd' })
  await writer.pass(2_000)
  expect(await lastIndexIn(bucket)).toBe(4)
  await writer.scheduler.close()
})

it.each([
  [10_000, undefined],
  [2_000, expect.stringContaining('did not store them in time')],
])('a slow destination may take %i ms in all', async (totalMs, failure) => {
  const [bucket, source] = [await bucketOf('ab'), withSmallSegments(await sourceOf('abcdefg'))]
  source.hasDuty = false
  const archive = new Archive(bucket.direct, undefined)
  const harness = new SchedulerHarness(source, archive)
  await harness.scheduler.close()
  const writeLog = archive.writeLog.bind(archive)
  archive.writeLog = async (...segment) => {
    harness.clock.advance(600)
    harness.signal.throwIfAborted()
    return writeLog(...segment)
  }
  expect(await harness.scheduler.finish(totalMs).catch(({ message }) => message)).toEqual(failure)
  expect([harness.warnings, await lastIndexIn(bucket)]).toEqual([[], failure === undefined ? 7 : 5])
})
