// The built test kit advances the fake timers of other releases of jest and vitest. test/testing/time.test.ts covers
// the project's own release of vitest.
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { programFor } from '../../support/programs.ts'
import { IS_FULL } from '../../support/scale.ts'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))

const suiteOf = (timers) => `
test('no timer is skipped', async () => {
  ${timers}.useFakeTimers()
  const cluster = await testCluster({ nodes: 1, seed: 1, realTime: false })
  const client = cluster.client()
  const counts = { jobs: 0, polls: 0 }
  setInterval(() => client.withLock('job', () => client.add('jobs'), { waitMs: 0 }).then(() => counts.jobs++), 60_000)
  const poll = () => setTimeout(() => client.add('polls').then(() => (counts.polls++, poll())), 25_000)
  poll()
  const { clock } = setTimeout
  const { tickAsync } = clock
  let tickedMs = 0
  clock.tickAsync = (ms) => ((tickedMs += ms), tickAsync.call(clock, ms))
  await cluster.advance('10m5s')
  expect(counts).toEqual({ jobs: 10, polls: 24 })
  // A clock that is not recognized is moved in another, slower way.
  expect(tickedMs).toBe(605_000)
  await cluster.close()
}, 200_000)
`

const JEST = {
  file: 'kit.test.js',
  text: `const { testCluster } = require('quorate/testing')${suiteOf('jest')}`,
  args: ['--config', '{"transform":{},"cacheDirectory":"<rootDir>/cache"}', '--runInBand', '--no-watchman'],
}
const VITEST = {
  file: 'kit.test.mjs',
  text: `import { testCluster } from 'quorate/testing'${suiteOf('vi')}`,
  args: ['run', '--globals', '--config', 'config.mjs'],
}
// vitest would otherwise transform the linked package, unlike an installed one.
const VITEST_CONFIG = String.raw`export default { test: { server: { deps: { external: [/\/dist\/bundle\//] } } } }`

/** .ci/run --all also installs the newest releases. */
const RUNNERS = IS_FULL ? ['jest-latest', 'vitest-latest'] : ['jest-29', 'jest-30', 'vitest-3', 'vitest-5']

test.for(RUNNERS)('advance moves the timers of %s', async (name, context) => {
  const runner = programFor(context, name)
  const { file, text, args } = name.startsWith('jest') ? JEST : VITEST
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-runner-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  mkdirSync(join(cwd, 'node_modules'))
  symlinkSync(ROOT, join(cwd, 'node_modules/quorate'))
  for (const [path, content] of Object.entries({ [file]: text, 'config.mjs': VITEST_CONFIG, 'package.json': '{}' }))
    writeFileSync(join(cwd, path), content)
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [runner, ...args], {
    cwd,
    env: { NO_COLOR: '1' },
  })
  expect(stdout + stderr).toMatch(/Tests:? +1 passed/)
})
