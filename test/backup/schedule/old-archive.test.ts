// An archive has thousands of log segments for each day of its retention. Periodic work must not load them all.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { expect, it, vi } from 'vitest'
import { preambleOf } from '../../../src/backup/format/preamble.ts'
import { Archive } from '../../../src/backup/schedule/archive.ts'
import { resumeIndexOf } from '../../../src/backup/schedule/chain.ts'
import { DirectoryBackend } from '../../../src/backup/schedule/directory-backend.ts'
import { newLogName } from '../../../src/backup/schedule/names.ts'
import { removeOutdated } from '../../../src/backup/schedule/retention.ts'
import { verifyArchive } from '../../../src/cli/backup/verify-archive.ts'
import { quiet, temporaryDirectory, TestSource } from './test-source.ts'

const CLUSTER = '00000000000000aa-a1'
const DAYS = 6
const SEGMENTS_A_DAY = 50

/** The segments are empty files. Each day starts with a base backup, and another follows the last segment. */
async function oldArchive() {
  const directory = temporaryDirectory()
  const archive = new Archive(new DirectoryBackend(directory), undefined)
  const preamble = preambleOf({
    ...(await (await TestSource.open()).summarizeState()),
    clusterId: '00000000000000aa',
    life: 'a1',
    release: '1',
    takenAtMs: Date.now(),
  })
  for (let day = 0; day <= DAYS; day++)
    await archive.writeBase({ ...preamble, index: day * SEGMENTS_A_DAY, clusterTimeMs: day }, [])
  for (let index = 1; index <= DAYS * SEGMENTS_A_DAY; index++)
    writeFileSync(join(directory, newLogName(CLUSTER, index, index)), '')
  mkdirSync(join(directory, CLUSTER, 'an-empty-directory'))
  return archive
}

async function all(names) {
  const found = []
  for await (const name of names) found.push(name)
  return found
}

function countSegments({ backend }) {
  const list = backend.list.bind(backend)
  let count = 0
  backend.list = async function* (...args) {
    for await (const name of list(...args)) {
      if (name.includes('/log-')) count++
      yield name
    }
  }
  return () => count
}

it.each([1, 7, 64])('pages of %d names add up to the listing of a directory, and keep few others', async (count) => {
  const { backend } = await oldArchive()
  const names = await all(backend.list(''))
  expect(names).toEqual(names.toSorted((a, b) => (a < b ? -1 : 1)))
  for (let at = 0; at < names.length; at += 13) {
    const page = await all(backend.list('', names[at - 1], count))
    expect(page.slice(0, count)).toEqual(names.slice(at, at + count))
    expect(page.filter((name) => name.includes('/log-')).length).toBeLessThan(2 * count)
  }
})

it('retention lists only the segments that it removes', async () => {
  const archive = await oldArchive()
  const listed = countSegments(archive)
  await removeOutdated(archive, CLUSTER, DAYS - 1, quiet)
  expect(listed()).toBe(SEGMENTS_A_DAY + 1)
  expect(await archive.logs(CLUSTER)).toHaveLength((DAYS - 1) * SEGMENTS_A_DAY)
})

it('a new writer lists only the last day to find the end of the log', async () => {
  const archive = await oldArchive()
  const listed = countSegments(archive)
  const base = (await archive.bases(CLUSTER)).at(-1)
  expect(await resumeIndexOf(archive, CLUSTER, { base, log: undefined }, 0)).toBe(DAYS * SEGMENTS_A_DAY)
  expect(listed()).toBe(SEGMENTS_A_DAY)
})

it('a verification reads eight segments at a time, and reports them in order', async () => {
  const archive = await oldArchive()
  const readLog = archive.readLog.bind(archive)
  let [reading, peak] = [0, 0]
  vi.spyOn(archive, 'readLog').mockImplementation((log) => {
    peak = Math.max(peak, ++reading)
    return readLog(log).finally(() => reading--)
  })
  let output = ''
  const io = { stdout: new PassThrough().on('data', (text) => (output += text)), stderr: new PassThrough().resume() }
  await verifyArchive(io, archive, { quick: true, json: true })
  expect(peak).toBe(8)
  const damaged = JSON.parse(output).damaged.map((line) => line.split(':')[0])
  expect(damaged).toEqual((await archive.logs(CLUSTER)).map(({ name }) => name))
})
