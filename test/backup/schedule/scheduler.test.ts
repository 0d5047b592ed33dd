// Tests the backup schedule over simulated days, with wrong clocks and with drives that are unmounted and remounted.
import { mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { Archive } from '../../../src/backup/schedule/archive.ts'
import { DirectoryBackend } from '../../../src/backup/schedule/directory-backend.ts'
import { S3Backend } from '../../../src/backup/s3/s3-backend.ts'
import { planRestore } from '../../../src/restore/from-archive.ts'
import { KEYS, MockS3, REGION } from './mock-s3.ts'
import { DAY_MS, HOUR_MS, MINUTE_MS, SchedulerHarness } from './scheduler-harness.ts'
import { temporaryDirectory, TestSource } from './test-source.ts'

const CLUSTER = '00000000000000aa-a1'

async function begun(archive, schedule) {
  const source = await TestSource.open()
  await source.write({ a: 'first' })
  const timed = new SchedulerHarness(source, archive, schedule)
  await timed.pass(MINUTE_MS)
  return { source, timed }
}

const folderArchive = (folder = temporaryDirectory(), key) => new Archive(new DirectoryBackend(folder), key)
const basesOf = async (archive) => (await archive.bases(CLUSTER)).map(({ preamble }) => preamble.index)
/** Index of the last entry that a restore can reach. */
async function reached(archive, goal = {}) {
  const { base, logs } = await planRestore(archive, CLUSTER, goal, () => {})
  return logs.at(-1)?.last ?? base.preamble.index
}

it('a base backup between two log segments leaves no gap in the log', async () => {
  const archive = folderArchive()
  const { source, timed } = await begun(archive, { everyMs: HOUR_MS })
  for (let hour = 0; hour < 3; hour++) {
    await source.write({ a: `${hour}` })
    await timed.pass(HOUR_MS)
  }
  expect(await basesOf(archive)).toEqual([1, 2, 3, 4])
  expect((await archive.logs(CLUSTER)).map(({ first, last }) => [first, last])).toEqual([
    [2, 2],
    [3, 3],
    [4, 4],
  ])
})

it('an emptied directory gets a new base backup immediately, and reports no backup until then', async () => {
  const folder = join(temporaryDirectory(), 'place')
  mkdirSync(folder)
  const archive = folderArchive(folder)
  const { source, timed } = await begun(archive)
  renameSync(folder, `${folder}.away`)
  mkdirSync(folder)
  const copyState = source.copyState.bind(source)
  source.copyState = (timeoutMs) => {
    expect(timed.scheduler.status).toEqual({ baseAgeMs: null, logAgeMs: null, gapAgeMs: 0 })
    return copyState(timeoutMs)
  }
  await source.write({ a: 'second' })
  await timed.pass(MINUTE_MS)
  expect(timed.warnings.join('\n')).toMatch(
    /missing or damaged: .*\n.*have disappeared; check whether the drive was unmounted/,
  )
  expect(await basesOf(archive)).toEqual([2])
  await source.write({ a: 'third' })
  await timed.pass(MINUTE_MS)
  expect(await reached(archive)).toBe(3)

  // The drive is mounted again, but a base backup without a log cannot be compared with a later state.
  source.copyState = copyState
  rmSync(folder, { recursive: true })
  renameSync(`${folder}.away`, folder)
  await timed.pass(MINUTE_MS)
  expect(timed.scheduler.status.logAgeMs).toBeNull()
  for (let minute = 0; minute < 2; minute++) await timed.pass(MINUTE_MS)
  expect(await basesOf(archive)).toEqual([1, 3])
  expect(await reached(archive)).toBe(3)
  expect(timed.scheduler.status).toMatchObject({ baseAgeMs: expect.any(Number), logAgeMs: expect.any(Number) })
})

it.each([
  ['the description of the copy', /done$/, 3],
  ['the copy', /0000$/, 3],
  ['the last piece of the log', /log-/, 3],
])('detects damage to %s within one interval', async (_, pattern, expected) => {
  const folder = temporaryDirectory()
  const archive = folderArchive(folder)
  const { source, timed } = await begun(archive)
  await source.write({ a: 'second' })
  await timed.pass(MINUTE_MS)
  const file = readdirSync(folder, { recursive: true, encoding: 'utf8' }).find((name) => pattern.test(name))
  writeFileSync(join(folder, file), '')
  await source.write({ a: 'third' })
  await timed.pass(MINUTE_MS)
  expect(timed.warnings[0]).toContain('is missing or damaged')
  expect(timed.warnings.at(-1)).toContain('no backup of this cluster can be continued')
  expect((await basesOf(archive)).at(-1)).toBe(expected)
  expect(await reached(archive)).toBe(3)
})

it('a new encryption key causes a new base backup', async () => {
  const folder = temporaryDirectory()
  const key = Buffer.from('a key of at least 16 bytes')
  const { source, timed } = await begun(folderArchive(folder, key))
  await timed.scheduler.close()
  await source.write({ a: 'second' })
  const archive = folderArchive(folder, Buffer.from('another key of 16 bytes'))
  await new SchedulerHarness(source, archive).pass(MINUTE_MS)
  expect(await reached(archive)).toBe(2)
})

it('intervals are unaffected by changes to the wall clock', async () => {
  const archive = folderArchive()
  const { source, timed } = await begun(archive)
  for (const aheadMs of [30 * DAY_MS, -30 * DAY_MS, 0]) {
    timed.aheadMs = aheadMs
    await source.write({ a: `${aheadMs}` })
    await timed.pass(MINUTE_MS)
    expect(await reached(archive)).toBe(source.log.length)
    expect(timed.scheduler.status.logAgeMs).toBeLessThan(MINUTE_MS)
    const before = (await basesOf(archive)).length
    await timed.pass(DAY_MS)
    expect((await basesOf(archive)).length).toBe(before + 1)
  }
})

it('a base backup dated in the future does not delay the next one', async () => {
  const folder = temporaryDirectory()
  const source = await TestSource.open()
  await source.write({ a: 'first' })
  const wrong = new SchedulerHarness(source, folderArchive(folder))
  wrong.aheadMs = 365 * DAY_MS
  await wrong.pass(MINUTE_MS)
  await wrong.scheduler.close()
  await source.write({ a: 'second' })
  const archive = folderArchive(folder)
  await new SchedulerHarness(source, archive).pass(MINUTE_MS)
  expect(await basesOf(archive)).toEqual([1, 2])
})

it('retention keeps two weeks, ignores a fast wall clock, and tolerates a bucket that forbids deletion', async () => {
  const mock = await MockS3.start()
  mock.page = 1_000
  const backend = new S3Backend({
    url: 's3://backups',
    region: REGION,
    endpoint: mock.endpoint,
    keys: KEYS,
    pauseMs: 1,
  })
  const archive = new Archive(backend, undefined)
  const { source, timed } = await begun(archive)
  const days = async (count) => {
    for (let day = 0; day < count; day++) {
      await source.write({ a: `${source.log.length}` })
      await timed.pass(DAY_MS)
    }
    return (await basesOf(archive)).length
  }
  expect(await days(4)).toBe(5)
  timed.aheadMs = 30 * DAY_MS
  expect(await days(2)).toBe(7)
  timed.aheadMs = 0
  mock.refusesRemoval = true
  expect(await days(12)).toBe(19)
  mock.refusesRemoval = false
  expect(await days(2)).toBe(15)
  expect(timed.warnings).toEqual([])
  expect((await archive.logs(CLUSTER))[0].first).toBe((await basesOf(archive))[0] + 1)
  expect(await reached(archive, { atMs: timed.nowMs - 12 * DAY_MS })).toBe(source.log.length - 11)
})

it('a failure is reported until the next log segment is written', async () => {
  const archive = folderArchive()
  const { source, timed } = await begun(archive)
  const put = archive.backend.put.bind(archive.backend)
  archive.backend.put = () => Promise.reject(new Error('no space left'))
  await source.write({ a: 'second' })
  await timed.pass(MINUTE_MS)
  expect(timed.scheduler.reached.isFailing).toBe(true)
  archive.backend.put = put
  await timed.pass(2 * MINUTE_MS)
  expect(timed.scheduler.reached.isFailing).toBe(false)
  expect([await basesOf(archive), await reached(archive)]).toEqual([[1], 2])
})

it('a failed base backup leaves no files, and an abandoned one is removed', async () => {
  const folder = temporaryDirectory()
  const archive = folderArchive(folder)
  const abandoned = `${CLUSTER}/base-0000000000000001-20260228T000000Z-0badcafe/0000`
  await archive.backend.put(abandoned, Buffer.from('x'))
  const put = archive.backend.put.bind(archive.backend)
  archive.backend.put = async (name, content) => {
    if (name.endsWith('done')) throw new Error('no space left')
    await put(name, content)
  }
  const { timed } = await begun(archive)
  const files = () =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) => /base-.*\/|partial/.test(name))
  expect(timed.warnings[0]).toContain('no space left')
  expect(timed.scheduler.status).toBeUndefined()
  expect(files()).toEqual([abandoned])
  // While the disk is full, the backup is retried every minute.
  for (let minute = 0; minute < 65; minute++) await timed.pass(MINUTE_MS)
  expect(files()).toEqual([])
  archive.backend.put = put
  await timed.pass(MINUTE_MS)
  expect(await basesOf(archive)).toEqual([1])
})
