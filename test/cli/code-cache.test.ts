// The code cache, in a copy of the executable whose program is a stub, and with the real program.
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'

const ROOT = join(import.meta.dirname, '../..')
let directory
const at = (...path) => join(directory, ...path)
const filesIn = (path) =>
  (fs.existsSync(at(path)) ? fs.readdirSync(at(path), { recursive: true }) : [])
    .map((name) => fs.statSync(at(path, name)))
    .filter((stats) => stats.isFile())
    .map(({ ino }) => ino)
const setProgram = (word) => fs.writeFileSync(at('cli/main.cjs'), `exports.main = () => console.log('${word}')`)
const run = (args = ['get'], env = {}) =>
  execFileSync(process.execPath, [at('cli/quorate.cjs'), ...args], { env: { HOME: directory, ...env } })
    .toString()
    .trim()

beforeEach(() => {
  directory = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'quorate-code-cache-')))
  fs.cpSync(join(ROOT, 'dist/cli/quorate.cjs'), at('cli/quorate.cjs'))
  setProgram('old')
})
afterEach(() => fs.rmSync(directory, { recursive: true }))

test('the CLI and its dependencies are cached by the first run, and V8 accepts the code in the second', () => {
  fs.cpSync(join(ROOT, 'dist/cli/main.cjs'), at('cli/main.cjs'))
  fs.symlinkSync(join(ROOT, 'node_modules'), at('node_modules'))
  const output = run(['completion', 'bash'])
  const files = filesIn('code-cache')
  expect(files.length).toBeGreaterThan(1)
  expect(run(['completion', 'bash'])).toBe(output)
  expect(filesIn('code-cache')).toEqual(files)
})

test('a changed source of the same length is compiled again', () => {
  expect(run()).toBe('old')
  setProgram('new')
  expect(run()).toBe('new')
})

test("the user's cache directory is used if the installation is not writable, and neither is required", () => {
  fs.writeFileSync(at('code-cache'), 'not a directory')
  expect(run()).toBe('old')
  expect(filesIn('.cache/quorate')).toHaveLength(1)
  expect(run(['get'], { HOME: at('code-cache') })).toBe('old')
})

test('NODE_DISABLE_COMPILE_CACHE disables the cache', () => {
  expect(run(['get'], { NODE_DISABLE_COMPILE_CACHE: '1' })).toBe('old')
  expect(fs.readdirSync(directory)).toEqual(['cli'])
})

test('a permissive umask applies to the program, but not to the cache', () => {
  fs.writeFileSync(at('cli/main.cjs'), 'exports.main = () => console.log(process.umask(0))')
  const command = ['-c', 'umask 2; "$@"; "$@"', 'sh', process.execPath, at('cli/quorate.cjs')]
  expect(execFileSync('/bin/sh', command, { env: { HOME: directory }, encoding: 'utf8' })).toBe('2\n2\n')
  expect(filesIn('.cache')).toEqual([])
})

const FAULTS = {
  'is writable by its group': (cache) => fs.chmodSync(cache, 0o775),
  'has a subdirectory that others can write to': (cache) => fs.chmodSync(join(cache, 'version'), 0o1777),
  'others can rename': () => fs.chmodSync(directory, 0o777),
  'is a symbolic link': (cache) => {
    fs.renameSync(cache, at('.cache/target'))
    fs.symlinkSync(at('.cache/target'), cache)
  },
  // Only root can change the owner of a file.
  ...(process.geteuid() === 0 && { 'belongs to another user': (cache) => fs.chownSync(cache, 1, 1) }),
}

test.each(Object.entries(FAULTS))('a directory that %s is not used', (_, inject) => {
  fs.writeFileSync(at('code-cache'), 'not a directory')
  fs.mkdirSync(at('.cache/quorate/version'), { recursive: true, mode: 0o700 })
  inject(at('.cache/quorate'))
  expect(run()).toBe('old')
  expect(filesIn('.cache')).toEqual([])
})
