// Tests `quorate backup list` on backups with missing or damaged objects.
import { Readable } from 'node:stream'
import { expect, it } from 'vitest'
import { Archive } from '../../src/backup/schedule/archive.ts'
import { DirectoryBackend } from '../../src/backup/schedule/directory-backend.ts'
import { preambleOf } from '../../src/backup/format/preamble.ts'
import { temporaryDirectory } from '../backup/schedule/test-source.ts'
import { run } from './data-harness.ts'

const MINUTE_MS = 60_000
const START_MS = Date.now() - 60 * MINUTE_MS

const preamble = (index) => {
  const identity = { clusterId: '00000000000000aa', life: 'a1', members: [] }
  const takenAtMs = START_MS + (index / 10) * MINUTE_MS
  return preambleOf({ ...identity, takenAtMs, index, revision: index, digest: 'x' })
}

/** A base backup at entry 10, and one log segment of ten entries per minute. */
async function backupsWith(...pieces) {
  const directory = temporaryDirectory()
  const archive = new Archive(new DirectoryBackend(directory), undefined)
  await archive.writeBase(preamble(10), Readable.from([]))
  for (const last of pieces) {
    const entries = Array.from({ length: 10 }, (_, at) => ({
      term: 1,
      index: last - 9 + at,
      kind: 'no-op',
      data: Buffer.alloc(0),
    }))
    await archive.writeLog({ ...preamble(last), log: { after: last - 10, clusterTimeMs: 0 } }, entries)
  }
  return { archive, folder: directory }
}

it('tells clusters apart by their members, and by the cluster that they replace', async () => {
  const { archive, folder } = await backupsWith()
  const members = [{ name: 'n1', peer: '10.0.0.1:7701' }]
  const lostClusters = [{ clusterId: '00000000000000aa', members }]
  await archive.writeBase({ ...preamble(20), clusterId: '00000000000000bb', members, lostClusters }, Readable.from([]))
  expect(String((await run(['backup', 'list', folder])).stdout)).toContain(
    'revision 20\nmembers: n1 (10.0.0.1:7701); replaces cluster 00000000000000aa\n',
  )
  const { clusters } = JSON.parse(String((await run(['backup', 'list', folder, '--json'])).stdout))
  expect(clusters).toMatchObject([{ members: [] }, { members, replaces: '00000000000000aa' }])
})

it('warns about unreachable log segments', async () => {
  const { folder: directory } = await backupsWith(20, 40, 50)
  const gap = /up to \S+ and revision 50, cannot be restored: entries 21 to 30 are missing/
  expect((await run(['backup', 'list', directory])).stderr).toMatch(gap)
})

it.each([
  ['a lost chunk', '0000', undefined, /0000 is missing/],
  ['a lost manifest', 'done', undefined, /is incomplete or still being written/],
  ['a damaged manifest', 'done', 'x', /done in \S+ is damaged/],
])('does not count a base backup with %s', async (_, part, content, warning) => {
  const { archive, folder } = await backupsWith(20)
  const name = `${(await archive.writeBase(preamble(30), Readable.from([]))).name}/${part}`
  await (content === undefined ? archive.backend.remove(name) : archive.backend.put(name, Buffer.from(content)))
  expect(JSON.parse(String((await run(['backup', 'list', folder, '--json'])).stdout)).clusters).toMatchObject([
    { bases: [{ revision: 10 }], end: { revision: 20 }, warnings: [expect.stringMatching(warning)] },
  ])
})

it.each([
  { segments: [20], empty: 20, end: 10 },
  { segments: [20, 30], empty: 30, end: 20 },
  { segments: [20, 30, 50], empty: 30, end: 20 },
  { segments: [20, 40, 50], empty: 50, end: 20 },
])('reports the empty segment $empty of $segments, and lists the rest', async ({ segments, empty, end }) => {
  const { archive, folder } = await backupsWith(...segments)
  const [{ name }] = await archive.logs('00000000000000aa-a1', empty - 1)
  await archive.backend.put(name, Buffer.alloc(0))
  const { exitCode = 0, stdout, stderr } = await run(['backup', 'list', folder])
  expect(exitCode).toBe(0)
  expect(String(stdout)).toContain(`, revision ${end}\n`)
  expect(stderr).toContain(`warning: ${name} in ${folder} is damaged\n`)
})
