// Tests point-in-time recovery from scheduled backups.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import pino from 'pino'
import { expect, it, onTestFinished, vi } from 'vitest'
import { systemClock } from '../../../src/system-clock.ts'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { Archive } from '../../../src/backup/schedule/archive.ts'
import { BackupScheduler } from '../../../src/backup/schedule/scheduler.ts'
import { DirectoryBackend } from '../../../src/backup/schedule/directory-backend.ts'
import { S3Backend } from '../../../src/backup/s3/s3-backend.ts'
import { preambleOf } from '../../../src/backup/format/preamble.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { planRestore, restoreArchive } from '../../../src/restore/from-archive.ts'
import { KEYS, MockS3, REGION } from './mock-s3.ts'
import { contentOf, quiet, temporaryDirectory, TestSource } from './test-source.ts'

const CLUSTER = '00000000000000aa-a1'
const DAY_MS = 86_400_000
const KEY = Buffer.from('a key of at least 16 bytes')
const patient = { interval: 5 }

function archivistOf(source, archive, schedule = {}) {
  const times = { everyMs: DAY_MS, logEveryMs: 5, keepMs: DAY_MS, ...schedule }
  const scheduler = new BackupScheduler(source, archive, times, { release: '1', logger: quiet, clock: systemClock })
  scheduler.start()
  onTestFinished(() => scheduler.close())
  return scheduler
}

/** Waits until all writes are archived. */
const covers = (archive, source) =>
  expect
    .poll(async () => {
      const [base] = await archive.bases(CLUSTER)
      const logs = await archive.logs(CLUSTER)
      return base === undefined ? 0 : Math.max(base.preamble.index, ...logs.map(({ last }) => last))
    }, patient)
    .toBe(source.log.length)

async function restored(archive, goal = {}, onDamage = vi.fn()) {
  const dataDir = join(temporaryDirectory(), 'n1')
  const backend = { dataDir, name: 'n1', peer: '127.0.0.1:1', clock: systemClock, logger: pino({ level: 'silent' }) }
  const plan = await planRestore(archive, CLUSTER, goal, onDamage)
  const outcome = await restoreArchive(backend, archive, plan, goal, onDamage)
  return { ...outcome, content: await contentOf(dataDir) }
}

async function writeRandomly(source, prng, count) {
  for (let entry = 0; entry < count; entry++) {
    const keys = Array.from({ length: 1 + prng.below(4) }, () => `k${prng.below(12)}`)
    await source.write(
      Object.fromEntries(keys.map((key) => [key, prng.below(5) === 0 ? undefined : `${prng.below(1e6)}`])),
    )
  }
}

it('restores any revision, including those inside a log entry', async () => {
  const prng = new Prng('revisions')
  const source = await TestSource.open()
  const archive = new Archive(new DirectoryBackend(temporaryDirectory()), KEY)
  await writeRandomly(source, prng, 10)
  archivistOf(source, archive)
  for (let round = 0; round < 5; round++) {
    await covers(archive, source)
    await writeRandomly(source, prng, 20)
  }
  await covers(archive, source)
  const [{ preamble }] = await archive.bases(CLUSTER)
  for (let round = 0; round < 8; round++) {
    const revision = preamble.revision + prng.below(source.revision - preamble.revision + 1)
    const { reached, content } = await restored(archive, { revision })
    expect({ revision: reached.revision, content }, `revision ${revision}`).toEqual({
      revision,
      content: source.contents.get(revision),
    })
  }
  expect((await restored(archive)).content).toEqual(source.model.at(-1).content)
})

it('restores any point in time, including times between entries', async () => {
  const source = await TestSource.open()
  const archive = new Archive(new DirectoryBackend(temporaryDirectory()), undefined)
  await source.write({ a: 'before' })
  archivistOf(source, archive)
  await covers(archive, source)
  for (const value of ['1', '2', '3', '4']) {
    // Longer than the possible difference between an entry's timestamp and the model's.
    await new Promise((resolve) => setTimeout(resolve, 60))
    await source.write({ a: value })
  }
  await covers(archive, source)
  const atMs = (source.model[2].atMs + source.model[3].atMs) / 2
  const { content, reached } = await restored(archive, { atMs })
  expect(content).toEqual({ a: '2' })
  expect(reached.revision).toBe(source.model[2].revision)
  expect(Math.abs(reached.atMs - source.model[2].atMs)).toBeLessThan(30)
  await expect(restored(archive, { atMs: source.model[0].atMs - DAY_MS })).rejects.toMatchObject({
    code: 'NO_BACKUP',
    message: expect.stringContaining('the oldest is from'),
  })
})

it('tolerates two concurrent writers and intermittent service failures', async () => {
  const prng = new Prng('two')
  const mock = await MockS3.start()
  const unreliable = (_request, response) => {
    if (!prng.chance(1, 5)) return undefined
    response.writeHead(503).end()
    return 'served'
  }
  mock.faults.shift = () => unreliable
  const source = await TestSource.open()
  const backend = new S3Backend({
    url: 's3://backups/x',
    region: REGION,
    endpoint: mock.endpoint,
    keys: KEYS,
    pauseMs: 1,
  })
  const archive = new Archive(backend, KEY)
  archivistOf(source, archive)
  archivistOf(source, archive, { logEveryMs: 8 })
  for (let round = 0; round < 10; round++) {
    await writeRandomly(source, prng, 5)
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
  await covers(archive, source)
  // The second writer needs no base backup if it finds the first writer's.
  expect([1, 2]).toContain((await archive.bases(CLUSTER)).length)
  expect((await restored(archive)).content).toEqual(source.model.at(-1).content)
})

it('takes a new base backup if the log was compacted before it was archived', async () => {
  const source = await TestSource.open()
  const archive = new Archive(new DirectoryBackend(temporaryDirectory()), undefined)
  await source.write({ a: '1' })
  const first = archivistOf(source, archive)
  await covers(archive, source)
  await first.close()
  for (let entry = 0; entry < 5; entry++) await source.write({ b: `${entry}` })
  source.compactedIndex = 4
  archivistOf(source, archive)
  await expect.poll(async () => (await archive.bases(CLUSTER)).length, patient).toBe(2)
  expect((await restored(archive)).content).toEqual({ a: '1', b: '4' })
})

it('skips a damaged base backup and replays the log from the previous one', async () => {
  const source = await TestSource.open()
  const folder = temporaryDirectory()
  const archive = new Archive(new DirectoryBackend(folder), undefined)
  await source.write({ a: '1' })
  archivistOf(source, archive, { everyMs: 1 })
  await covers(archive, source)
  await source.write({ a: '2' })
  await expect.poll(async () => (await archive.bases(CLUSTER)).at(-1).preamble.index, patient).toBe(2)
  await covers(archive, source)
  const newest = (await archive.bases(CLUSTER)).at(-1)
  writeFileSync(join(folder, newest.name, '0000'), 'nonsense')
  const onDamage = vi.fn()
  expect((await restored(archive, {}, onDamage)).content).toEqual({ a: '2' })
  expect(onDamage).toHaveBeenCalledWith(expect.objectContaining({ code: 'DAMAGED' }))
})

it('skips a base backup with valid checksums but an invalid state', async () => {
  const source = await TestSource.open()
  const archive = new Archive(new DirectoryBackend(temporaryDirectory()), undefined)
  await source.write({ a: '1' })
  const first = archivistOf(source, archive)
  await covers(archive, source)
  await first.close()
  await source.write({ a: '2' })
  const copyState = source.copyState.bind(source)
  source.copyState = async (timeoutMs) => ({ ...(await copyState(timeoutMs)), digest: '0123456789abcdef' })
  archivistOf(source, archive, { everyMs: 1 })
  await expect.poll(async () => (await archive.bases(CLUSTER)).at(-1).preamble.index, patient).toBe(2)
  await covers(archive, source)
  const onDamage = vi.fn()
  expect((await restored(archive, {}, onDamage)).content).toEqual({ a: '2' })
  expect(onDamage).toHaveBeenCalledWith(
    expect.objectContaining({ message: expect.stringMatching(/^\S+base-0+2-\S+: .*damaged before it was saved/) }),
  )
})

it('restores the writes that precede a damaged log segment', async () => {
  const source = await TestSource.open()
  const folder = temporaryDirectory()
  const archive = new Archive(new DirectoryBackend(folder), KEY)
  await source.write({ a: '0' })
  archivistOf(source, archive)
  for (const value of ['1', '2', '3']) {
    await covers(archive, source)
    await source.write({ a: value })
  }
  await covers(archive, source)
  const logs = await archive.logs(CLUSTER)
  writeFileSync(join(folder, logs.at(-1).name), 'nonsense')
  const failure = await restored(archive).catch((error) => error)
  expect(failure).toMatchObject({
    code: 'DAMAGED',
    message: expect.stringContaining(`${logs.at(-1).name} in ${folder}`),
  })
  expect(await restored(archive, { acceptsLoss: true })).toMatchObject({
    content: { a: '2' },
    warnings: [expect.stringContaining('is damaged. Any later changes were not restored')],
  })
  expect((await restored(archive, { revision: source.model[1].revision })).content).toEqual({ a: '1' })

  const withoutKey = new Archive(new DirectoryBackend(folder), undefined)
  await expect(restored(withoutKey)).rejects.toMatchObject({ code: 'KEY_NEEDED' })
})

it('detects a flipped bit in any byte before writing anything', async () => {
  const source = await TestSource.open()
  const folder = temporaryDirectory()
  const archive = new Archive(new DirectoryBackend(folder), KEY)
  await source.write({ a: '1' })
  const scheduler = archivistOf(source, archive)
  await covers(archive, source)
  await source.write({ a: '2' })
  await covers(archive, source)
  await scheduler.close()
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) =>
    /0000$|done$|log-/.test(name),
  )
  expect(files.length).toBe(3)
  for (const file of files) {
    const path = join(folder, file)
    const content = readFileSync(path)
    for (let at = 0; at < content.length; at++) {
      const damaged = Buffer.from(content)
      damaged[at] ^= 1 << (at % 8)
      writeFileSync(path, damaged)
      await expect(
        planRestore(archive, CLUSTER, {}, () => {}),
        `byte ${at} of ${file}`,
      ).rejects.toThrow()
    }
    writeFileSync(path, content)
  }
  expect((await planRestore(archive, CLUSTER, {}, () => {})).logs.length).toBe(1)
})

it('finds a revision beyond log segments that do not record their own', async () => {
  const source = await TestSource.open()
  const archive = new Archive(new DirectoryBackend(temporaryDirectory()), undefined)
  await source.write({ a: '1' })
  const scheduler = archivistOf(source, archive)
  await covers(archive, source)
  await scheduler.close()
  for (const value of ['2', '3', '4', '5']) await source.write({ a: value })
  // As after a large write, both segments describe only the state after the second one.
  const { entries, state, clusterTimeMs } = await source.copyLog(1)
  const { clusterId, life } = source.identity()
  for (const part of [entries.slice(0, 2), entries.slice(2)]) {
    const [after, index] = [part[0].index - 1, part.at(-1).index]
    const digest = index === state.index ? state.digest : ''
    const preamble = preambleOf({ ...state, clusterId, life, takenAtMs: Date.now(), index, digest })
    await archive.writeLog({ ...preamble, log: { after, clusterTimeMs } }, part)
  }
  const { reached, content } = await restored(archive, { revision: source.model[3].revision })
  expect([reached.revision, content]).toEqual([source.model[3].revision, { a: '4' }])
})

it('rejects a log segment of a newer cluster version without calling it damaged', async () => {
  const source = await TestSource.open()
  const archive = new Archive(new DirectoryBackend(temporaryDirectory()), undefined)
  await source.write({ a: '1' })
  const scheduler = archivistOf(source, archive)
  await covers(archive, source)
  await scheduler.close()
  await source.write({ a: '2' })
  const { entries, state, clusterTimeMs } = await source.copyLog(1)
  const fields = { ...state, ...source.identity(), takenAtMs: Date.now(), clusterVersion: CLUSTER_VERSION_MAX + 1 }
  await archive.writeLog({ ...preambleOf(fields), log: { after: 1, clusterTimeMs } }, entries)
  const onDamage = vi.fn()
  await expect(restored(archive, {}, onDamage)).rejects.toMatchObject({ code: 'NEWER_FORMAT' })
  expect(onDamage).not.toHaveBeenCalled()
})

it('stores a large state in small chunks', async () => {
  const source = await TestSource.open()
  const mock = await MockS3.start()
  const prng = new Prng('size')
  const backend = new S3Backend({ url: 's3://backups', region: REGION, endpoint: mock.endpoint, keys: KEYS })
  const archive = new Archive(backend, undefined)
  // Random data, because chunks are compressed.
  const text = () => Array.from({ length: 100_000 }, () => String.fromCodePoint(33 + prng.below(90))).join('')
  for (let entry = 0; entry < 130; entry++) await source.write({ [`k${entry}`]: text() })
  const scheduler = archivistOf(source, archive)
  await covers(archive, source)
  await scheduler.close()
  const [{ pieces }] = await archive.bases(CLUSTER)
  expect(pieces.length).toBeGreaterThan(1)
  expect(Math.max(...[...mock.objects.values()].map(({ length }) => length))).toBeLessThan(10 * 2 ** 20)
  // Keeps the content out of the failure message.
  const { content } = await restored(archive)
  expect(isDeepStrictEqual(content, source.model.at(-1).content)).toBe(true)
})
