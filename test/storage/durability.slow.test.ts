// On a real file system and real LevelDB, a power failure undoes no operation that has returned.
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeEach, expect, it } from 'vitest'
import { distinct, PowerFailures } from '../support/power-failures.ts'
import { programFor } from '../support/programs.ts'
import { withDatabase } from '../support/state-files.ts'
import { checkDurable, checkPointer, OPERATIONS, SWITCHES } from './durable-operations.ts'

const folder = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'quorate-durability-')))
afterAll(() => fs.rmSync(folder, { recursive: true }))

const SCRIPT = `
  import { runOperations } from '${new URL('./durable-operations.ts', import.meta.url).href}'
  await runOperations(process.env.RECORD_ROOT)`

function record(compiler) {
  const failures = new PowerFailures(folder, compiler)
  const env = { ...process.env, ...failures.env }
  execFileSync(process.execPath, ['--import', 'tsx', '--input-type=module', '--eval', SCRIPT], { env })
  return { failures, steps: failures.steps }
}

let recording
beforeEach((context) => {
  if (process.platform !== 'linux') context.skip('the preloaded library needs Linux')
  recording ??= record(programFor(context, 'cc'))
})

it.each(Object.keys(OPERATIONS))('%s is durable', (name) => checkDurable(recording.failures, recording.steps, name))

it.each(Object.keys(SWITCHES))('during %s, the pointer file always names a complete state', (name) =>
  checkPointer(recording.failures, recording.steps, name),
)

it('a partition can be opened as soon as it has its name', async () => {
  const partition = 'beginning a partition/state/1/records/1-10'
  const images = distinct(recording.steps.flat().filter((image) => image.some(([path]) => path === partition)))
  expect(images.length).toBeGreaterThan(2)
  for (const [nth, image] of images.entries()) {
    recording.failures.write(image, join(folder, `image-${nth}`))
    await withDatabase(join(folder, `image-${nth}`, partition), (database) => database.open())
  }
})
