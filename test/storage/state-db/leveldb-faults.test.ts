// LevelDB's files change or fail while they are being copied or diagnosed.
import { promises as fs } from 'node:fs'
import { ClassicLevel } from 'classic-level'
import { expect, it, onTestFinished, vi } from 'vitest'
import { copyDatabase } from '../../../src/storage/state-db/disk/leveldb-copy.ts'
import { withCorruptFile } from '../../../src/storage/state-db/disk/leveldb-corruption.ts'
import { temporaryDirectory } from '../support.ts'

const failure = (code) => Object.assign(new Error(code), { code })

/** A database with one key in a table and one in its log. */
async function open() {
  const [from, to] = [temporaryDirectory(), temporaryDirectory()]
  const database = new ClassicLevel(from.path)
  onTestFinished(async () => {
    vi.restoreAllMocks()
    await database.close()
    for (const directory of [from, to]) directory.remove()
  })
  const compact = () => database.compactRange('a', 'z')
  await database.put('a', '1')
  await compact()
  await database.put('b', '2')
  const copiedValues = async () => {
    await copyDatabase(from.path, to.path)
    await using copy = new ClassicLevel(to.path)
    return await copy.values().all()
  }
  return { path: from.path, compact, copiedValues }
}

it.each(['readdir', 'link', 'copyFile'])('a copy is complete if a compaction finishes before its %s', async (step) => {
  const { compact, copiedValues } = await open()
  const call = fs[step]
  vi.spyOn(fs, step).mockImplementationOnce((...args) => compact().then(() => call(...args)))
  expect(await copiedValues()).toEqual(['1', '2'])
})

it('a copy needs no hard links, but reports a full disk', async () => {
  const { copiedValues } = await open()
  vi.spyOn(fs, 'link').mockRejectedValueOnce(failure('ENOSPC')).mockRejectedValue(failure('EPERM'))
  await expect(copiedValues()).rejects.toMatchObject({ code: 'ENOSPC' })
  expect(await copiedValues()).toEqual(['1', '2'])
})

it.each([
  ['is missing', (file) => fs.rm(file)],
  ['has 9 bytes instead of', (file) => fs.truncate(file, 9)],
  ['has no valid footer', async (file) => fs.writeFile(file, (await fs.readFile(file)).fill(0))],
])('a report of corruption names the table that %s', async (finding, damage) => {
  const { path } = await open()
  const table = (await fs.readdir(path)).find((name) => name.endsWith('.ldb'))
  expect((await withCorruptFile(path, failure('LEVEL_CORRUPTION'))).message).not.toContain(table)
  await damage(`${path}/${table}`)
  expect((await withCorruptFile(path, failure('LEVEL_CORRUPTION'))).message).toContain(`${table} ${finding}`)
  expect(await withCorruptFile(path, failure('LEVEL_IO_ERROR'))).toMatchObject({ code: 'LEVEL_IO_ERROR' })
})
