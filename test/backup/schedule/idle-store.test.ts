// Tests that an idle store is still backed up and that its backups keep passing verification.
import { expect, it } from 'vitest'
import { Archive } from '../../../src/backup/schedule/archive.ts'
import { DirectoryBackend } from '../../../src/backup/schedule/directory-backend.ts'
import { DAY_MS, HOUR_MS, SchedulerHarness } from './scheduler-harness.ts'
import { temporaryDirectory, TestSource } from './test-source.ts'

it('backups continue from the retained base backup after older log segments are removed', async () => {
  const source = await TestSource.open()
  await source.write({ a: 'first' })
  const archive = new Archive(new DirectoryBackend(temporaryDirectory()), undefined)
  const timed = new SchedulerHarness(source, archive, { keepMs: DAY_MS })
  await timed.pass(HOUR_MS)
  await source.write({ a: 'last' })
  for (let day = 0; day < 4; day++) await timed.pass(DAY_MS)
  expect(await archive.logs('00000000000000aa-a1')).toEqual([])
  expect(timed.warnings).toEqual([])
})
