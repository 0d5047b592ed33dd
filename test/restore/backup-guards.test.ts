// A restore rejects a backup that contradicts its preamble, and never overwrites the directory of a node.
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { compressed } from '../../src/backup/format/compression.ts'
import { restoreBackup } from '../../src/restore/from-backup.ts'
import { STAGING_DIRECTORY } from '../../src/storage/data-directory.ts'
import { systemClock } from '../../src/system-clock.ts'
import { memoryFixture, Writer } from '../storage/state-db/support.ts'
import { silent } from '../storage/support.ts'
import { subsetsOf } from '../support/combinations.ts'

let dataDir
beforeEach(() => void (dataDir = fs.mkdtempSync(join(tmpdir(), 'quorate-guards-'))))
afterEach(() => fs.rmSync(dataDir, { recursive: true, force: true }))

const restore = (backup) =>
  restoreBackup({ dataDir, name: 'n1', peer: '127.0.0.1:1', clock: systemClock, logger: silent }, backup)

it('rejects an intact state that is not the one in the preamble', async () => {
  const { current } = await (await memoryFixture()).open()
  await new Writer(current).entry([])
  const snapshot = await current.openSnapshot()
  const restoring = restore({ preamble: { digest: '0123456789abcdef' }, parts: compressed('state', snapshot.chunks()) })
  await expect(restoring).rejects.toMatchObject({ code: 'DAMAGED', message: expect.stringContaining('recorded') })
  await snapshot.close()
  await current.close()
  expect(fs.readdirSync(dataDir)).toEqual([])
})

it.each(subsetsOf([STAGING_DIRECTORY, 'groups']).map((names) => [names]))(
  'leaves a directory with an identity and %j alone',
  async (names) => {
    for (const name of names) fs.mkdirSync(join(dataDir, name))
    fs.writeFileSync(join(dataDir, 'identity'), 'of a node')
    await expect(restore({ preamble: {} })).rejects.toThrow(/already the data directory of a node/)
    expect(new Set(fs.readdirSync(dataDir))).toEqual(new Set([...names, 'identity']))
  },
)
