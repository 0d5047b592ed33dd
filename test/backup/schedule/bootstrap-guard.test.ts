// An empty cluster is not bootstrapped over the complete backups of a cluster with its ID or its settings.
import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { Archive } from '../../../src/backup/schedule/archive.ts'
import { checkNoEarlierBackups } from '../../../src/backup/schedule/bootstrap-guard.ts'
import { DirectoryBackend } from '../../../src/backup/schedule/directory-backend.ts'
import { SchedulerHarness } from './scheduler-harness.ts'
import { temporaryDirectory, TestSource } from './test-source.ts'

const [OWN, OTHER] = ['00000000000000aa', '00000000000000bb']

const outcomeOf = (to, clusterId, hasSameSettings, foundsEmpty = false) =>
  checkNoEarlierBackups({ to, foundsEmpty }, clusterId, () => hasSameSettings).then(
    () => 'bootstraps',
    ({ code }) => code,
  )

it('only complete backups of the same cluster prevent a bootstrap, unless the operator insists', async () => {
  const to = temporaryDirectory()
  expect(await outcomeOf(to, OWN, true)).toBe('bootstraps')
  const harness = new SchedulerHarness(await TestSource.open(), new Archive(new DirectoryBackend(to), undefined))
  await harness.pass(10_000)
  await harness.scheduler.close()
  expect(
    await Promise.all([
      outcomeOf(to, OWN, false),
      outcomeOf(to, OTHER, true),
      outcomeOf(to, OTHER, false),
      outcomeOf(to, OWN, true, true),
    ]),
  ).toEqual(['EARLIER_BACKUP', 'EARLIER_BACKUP', 'bootstraps', 'bootstraps'])
  rmSync(
    join(
      to,
      readdirSync(to, { recursive: true }).find((name) => name.endsWith('/done')),
    ),
  )
  expect(await outcomeOf(to, OWN, true)).toBe('bootstraps')
})

it('a destination that cannot be read prevents it too', async () => {
  const file = join(temporaryDirectory(), 'file')
  writeFileSync(file, '')
  expect(await outcomeOf(file, OWN, false)).toBe('PLACE_FAILED')
})
