// Runs npm run mutate on a small repository in which the fate of each generated mutant is known.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { listProcesses } from '../../../src/platform/process-table.ts'
import { programFor } from '../../support/programs.ts'

const root = mkdtempSync(join(tmpdir(), 'quorate-mutate-'))
afterAll(() => rmSync(root, { recursive: true, force: true }))

const UNCHANGED = 'export const OLD = 1 + 1\n'
const SOURCE = `${UNCHANGED}export const LOADED = 2 + 3
export const STEP = 0 + 1
export const WEAK = 4 * 2
export const SAFE = true
let cached
export function lazy() { return (cached ??= 6 * 7) }
`
const testFile = (body) => `import { spawn } from 'node:child_process'
import { appendFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import * as code from '../src/code.ts'
import { same, twice } from '../src/untracked.js'
${body}`
const TESTS = `
it('skips itself', (context) => context.skip())
it('adds', () => expect(code.LOADED).toBe(5))
it('doubles', () => expect(twice(3)).toBe(6))
it('fills a cache', () => void code.lazy())
it('uses that cache', () => expect(code.lazy()).toBe(42))
it('imports lazily', () => import('../src/lazy.ts'))
it('uses that import', async () => expect((await import('../src/lazy.ts')).LAZY).toBe(7))
it('crashes', () => { if (!code.SAFE) process.kill(process.pid, 'SIGKILL') })
it('counts', () => {
  const child = spawn(process.execPath, ['-e', 'setInterval(() => {}, 1000)'], { detached: true, stdio: 'ignore' })
  appendFileSync(${JSON.stringify(join(root, 'tmp/pids'))}, process.pid + ' ' + child.pid + ' ')
  for (let i = 0; i < 3; i += code.STEP);
})`

function write(path, text) {
  mkdirSync(dirname(join(root, path)), { recursive: true })
  writeFileSync(join(root, path), text)
}

const git = (line) => execFileSync('git', line.split(' '), { cwd: root, encoding: 'utf8' })

async function mutate(flags = [], interruptAt?) {
  const args = ['--import', 'tsx', resolve('scripts/mutate/index.ts'), '--changed', 'HEAD', '--jobs', '2', ...flags]
  const child = spawn(process.execPath, args, { cwd: root, env: { ...process.env, TMPDIR: join(root, 'tmp') } })
  const output = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr']) child[name].setEncoding('utf8').on('data', (text) => (output[name] += text))
  child.stderr.on('data', () => interruptAt?.test(output.stderr) && !child.killed && child.kill('SIGINT'))
  const [exitCode] = await once(child, 'close')
  return { ...output, exitCode, catches: output.stderr.split('Caught').length - 1 }
}

it('finds the survivors of a change, continues after an interruption, and leaves nothing behind', async (context) => {
  programFor(context, 'git')
  write('.gitignore', 'node_modules\n.mutants\ntmp\n')
  write('package.json', '{"type":"module"}')
  write('tmp/pids', '')
  write('src/code.ts', UNCHANGED)
  write('test/code.test.ts', testFile(TESTS))
  write('test/code.slow.test.ts', testFile("it('multiplies', () => expect(code.WEAK).toBe(8))"))
  symlinkSync(resolve('node_modules'), join(root, 'node_modules'))
  for (const line of ['init -q', 'add .', '-c user.name=a -c user.email=a@example.com commit -qm base --no-gpg-sign'])
    git(line)
  write('src/code.ts', SOURCE)
  write('src/lazy.ts', 'export const LAZY = 3 + 4\n')
  write('src/untracked.ts', 'export function twice(a) { return a * 2 }\nexport function same(a) { return a }\n')
  write('test/other.test.ts', testFile("it('is broken', () => expect(code.WEAK).toBe(0))"))
  const before = git('status --porcelain') + git('diff')

  const interrupted = await mutate([], /Caught/)
  expect(interrupted).toMatchObject({ exitCode: 1, stdout: expect.stringContaining('Not caught so far') })
  const continued = await mutate()
  expect(continued.stdout).toBe(`Survived every test that covers them:
src/code.ts:4:21  4 * 2  →  4 / 2

Not covered by any selected test:
src/untracked.ts:2:25  { return a }  →  {}

These tests fail without a mutant, so they catch nothing:
test/other.test.ts failed: is broken

11 mutants: 9 caught, 1 survived, 1 not covered, 0 unfinished
`)
  expect([continued.exitCode, interrupted.catches + continued.catches]).toEqual([1, 9])
  expect(interrupted.stderr + continued.stderr).toContain('timed out: counts')
  expect(git('status --porcelain') + git('diff')).toBe(before)

  write('test/other.test.ts', testFile("it('returns', () => expect(same(1)).toBe(1))"))
  expect(await mutate(['--slow'])).toMatchObject({ exitCode: 0, catches: 2 })

  const pids = new Set(readFileSync(join(root, 'tmp/pids'), 'utf8').trim().split(' ').map(Number))
  await expect.poll(() => listProcesses().filter(({ pid }) => pids.has(pid))).toEqual([])
  expect(readdirSync(join(root, 'tmp')).filter((name) => name.startsWith('mutants-'))).toEqual([])
})
