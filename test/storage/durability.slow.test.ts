// On a real file system and real LevelDB, a power failure undoes no operation that has returned.
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, it } from 'vitest'
import { PowerFailures } from '../support/power-failures.ts'
import { programFor } from '../support/programs.ts'
import { checkDurable, OPERATIONS } from './durable-operations.ts'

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

it.for(Object.keys(OPERATIONS))('%s is durable', async (name, context) => {
  if (process.platform !== 'linux') context.skip('the preloaded library needs Linux')
  recording ??= record(programFor(context, 'cc'))
  await checkDurable(recording.failures, recording.steps, name)
})
