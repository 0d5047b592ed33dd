// The script of `npm start` has a different meaning in sh and in cmd.exe. Small programs stand in for its two steps.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { IS_WINDOWS, skipOnWindows } from '../support/systems.ts'

function npmStart(build, program, args = '') {
  const cwd = mkdtempSync(join(tmpdir(), 'quorate start '))
  onTestFinished(() => rmSync(cwd, { recursive: true, maxRetries: 10 }))
  const files = {
    'package.json': readFileSync(new URL('../../package.json', import.meta.url)),
    'scripts/build/prepare.mjs': build,
    'dist/cli/quorate.cjs': program,
  }
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(cwd, path)), { recursive: true })
    writeFileSync(join(cwd, path), text)
  }
  const npm = spawn(`${IS_WINDOWS ? '' : 'exec '}npm start --silent --offline -- ${args}`, { cwd, shell: true })
  let output = ''
  npm.stdout.on('data', (text) => (output += text))
  return { npm, result: once(npm, 'close').then(([code]) => ({ code, output })) }
}

test('passes on its arguments and the exit code', async () => {
  const { result } = npmStart('', 'console.log(process.argv.slice(2).join()); process.exitCode = 7', '--nodes 5')
  expect(await result).toEqual({ code: 7, output: 'dev,--nodes,5\n' })
})

test('starts nothing if the build fails', async () => {
  expect(await npmStart('process.exit(3)', 'console.log("started")').result).toEqual({ code: 3, output: '' })
})

test.for(['SIGINT', 'SIGTERM'] as const)('%s to npm reaches the cluster', async (signal, context) => {
  skipOnWindows(context, 'Windows has no signals')
  const program = `process.on('${signal}', () => process.exit(9)); console.log('started'); setTimeout(() => {}, 60_000)`
  const { npm, result } = npmStart('', program)
  await once(npm.stdout, 'data')
  npm.kill(signal)
  expect((await result).code).toBe(9)
})
