// Cuts the power after each disk operation of a real LevelDB that frees the space of removed history during writes.
import { execFile } from 'node:child_process'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { distinct, PowerFailures } from '../../support/power-failures.ts'
import { programFor } from '../../support/programs.ts'
import { GROWING, verifyOverwrites } from './overwrites.ts'
import { levelFixture, startupScanFinished } from './support.ts'

/** Each `durable-N` directory records that the state was durable up to revision N. The first one precedes the pass. */
const PROGRAM = `
import assert from 'node:assert'
import fs from 'node:fs'
import { bytesIn, GROWING, MiB, overwrite, RECLAIMING, WRITES_PER_MIB } from '${new URL('overwrites.ts', import.meta.url)}'
import { levelFixture, until } from '${new URL('support.ts', import.meta.url)}'
const directory = process.env.RECORD_ROOT
const fixture = await levelFixture()
const noteDurable = (store) => fs.mkdirSync(directory + '/durable-' + store.meta.revision)
const { current: grown } = await fixture.open({ directory, ...GROWING })
await overwrite(grown, 5 * WRITES_PER_MIB)
await grown.close()
assert.ok(bytesIn(directory) > 5 * MiB)
noteDurable(grown)
const { current: store } = await fixture.open({ directory, ...RECLAIMING })
for (let round = 0; round < 2; round++) await overwrite(store, 8).then(() => noteDurable(store))
await until(() => bytesIn(directory) < 3.5 * MiB)
await store.close()
await fixture.dispose()
`

const durableRevision = (image) => Math.max(0, ...image.map(([path]) => Number(/^durable-(\d+)$/.exec(path)?.[1] ?? 0)))

it('a power failure during a compaction loses nothing and brings back no old value', async (context) => {
  if (process.platform !== 'linux') context.skip('the preloaded library needs Linux')
  const folder = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'quorate-compaction-')))
  onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true }))
  const failures = new PowerFailures(folder, programFor(context, 'cc'))
  await promisify(execFile)(process.execPath, ['--import', 'tsx', '--input-type=module', '--eval', PROGRAM], {
    env: { ...process.env, ...failures.env },
  })
  const steps = failures.steps.filter(([image]) => durableRevision(image) > 0)
  expect(steps.length).toBeGreaterThan(50)
  // An image that lasts for several steps must satisfy the last of them.
  const required = new Map(steps.flatMap((step) => step.map((image) => [String(image), durableRevision(step[0])])))
  const fixture = await levelFixture()
  onTestFinished(() => fixture.dispose())
  const directory = join(folder, 'image')
  for (const image of distinct(steps.flat())) {
    failures.write(image, directory)
    const { current: store } = await fixture.open({ directory, ...GROWING })
    try {
      expect(store.meta.revision).toBeGreaterThanOrEqual(required.get(String(image)))
      await verifyOverwrites(store)
      await startupScanFinished(store)
    } finally {
      await store.close()
    }
    fs.rmSync(directory, { recursive: true })
  }
})
