// Tests the warnings of `quorate restore` and `backup list` for backups that end too early or contain a gap.
import { readdirSync } from 'node:fs'
import { Readable } from 'node:stream'
import { expect, it } from 'vitest'
import { Archive } from '../../src/backup/schedule/archive.ts'
import { DirectoryBackend } from '../../src/backup/schedule/directory-backend.ts'
import { preambleOf } from '../../src/backup/format/preamble.ts'
import { gapWarning } from '../../src/cli/backup/restore-warnings.ts'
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
  // The restore is planned, and then fails on the destination directory.
  const restore = (...args) => run(['restore', directory, '--data-dir', directory, '--name', 'n1', '--copy', ...args])
  return { archive, folder: directory, restore }
}

const at = (minute) => ['--at', new Date(START_MS + minute * MINUTE_MS).toISOString()]

it('warns about unreachable log segments if the target needs them', async () => {
  const { folder: directory, restore } = await backupsWith(20, 40, 50)
  const gap = /up to \S+ and revision 50, cannot be restored: entries 21 to 30 are missing/
  for (const args of [[], at(4.5), ['--revision', '45']]) expect((await restore(...args)).stderr).toMatch(gap)
  for (const args of [at(1.5), ['--revision', '15']]) expect((await restore(...args)).stderr).not.toContain('warning')
  expect((await run(['backup', 'list', directory])).stderr).toMatch(gap)
})

it('does not mistake a segment that was written in the meantime for a gap', async () => {
  const { archive, folder } = await backupsWith(20, 30)
  const [cluster] = readdirSync(folder)
  expect(await gapWarning(archive, cluster, 9)).toContain('entries 10 to 10 are missing')
  expect(await gapWarning(archive, cluster, 20)).toBeUndefined()
})

it('warns that the backups end before the requested point', async () => {
  const { restore } = await backupsWith(20)
  const end = new Date(START_MS + 2 * MINUTE_MS).toISOString()
  expect((await restore(...at(5))).stderr).toContain(`the backups end at ${end}, at revision 20, which is before --at`)
  expect((await restore('--revision', '21')).stderr).toContain('which is before --revision')
  expect((await restore()).stderr).not.toContain('warning')
})

it('rejects a time in the future, which indicates a wrong clock', async () => {
  const { restore } = await backupsWith(20)
  expect(await restore(...at(120))).toMatchObject({ exitCode: 2, stderr: expect.stringContaining('in the future') })
})

it('warns about a clock that was wrong between two backups', async () => {
  const { archive, restore } = await backupsWith(20)
  const copy = (index, minute, clusterMinute) => {
    const [takenAtMs, clusterTimeMs] = [START_MS + minute * MINUTE_MS, clusterMinute * MINUTE_MS]
    return archive.writeBase({ ...preamble(index), takenAtMs, clusterTimeMs }, Readable.from([]))
  }
  await copy(21, 3, 3)
  await copy(22, 10, 8)
  expect((await restore(...at(3.5))).stderr).not.toContain('warning: a clock')
  // Cluster time has advanced by an hour, but the wall clock by only half an hour.
  await copy(23, 40, 68)
  expect((await restore(...at(3.5))).stderr).toMatch(/a clock was wrong .* went back between .* by 30 min/)
  expect((await restore()).stderr).not.toContain('a clock')
})
