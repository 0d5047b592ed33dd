// The code cache, in a copy of the executable whose program is a stub, and with the real program.
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { readCacheFile, writeCacheFile } from '../../src/cli/code-cache/cache-file.ts'

const ROOT = join(import.meta.dirname, '../..')
let directory
const at = (...path) => join(directory, ...path)
const onlyFileIn = (path) => {
  const names = fs.readdirSync(at(path))
  expect(names).toHaveLength(1)
  return at(path, names[0])
}
const setProgram = (word) =>
  fs.writeFileSync(at('cli/main.cjs'), `exports.main = (_, save) => { console.log('${word}'); save() }`)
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
  const file = onlyFileIn('code-cache')
  const { ino } = fs.statSync(file)
  expect([...readCacheFile(file).keys()]).toEqual(
    expect.arrayContaining([at('cli/main.cjs'), expect.stringContaining('commander')]),
  )
  expect(run(['completion', 'bash'])).toBe(output)
  expect(fs.statSync(file).ino).toBe(ino)
})

test('a changed source of the same length is compiled again', () => {
  expect(run()).toBe('old')
  setProgram('new')
  expect(run()).toBe('new')
})

test("the user's cache directory is used if the installation is not writable, and neither is required", () => {
  fs.writeFileSync(at('code-cache'), 'not a directory')
  expect(run()).toBe('old')
  expect(readCacheFile(onlyFileIn('.cache/quorate')).size).toBe(1)
  expect(run(['get'], { HOME: at('code-cache') })).toBe('old')
})

test('NODE_DISABLE_COMPILE_CACHE disables the cache', () => {
  expect(run(['get'], { NODE_DISABLE_COMPILE_CACHE: '1' })).toBe('old')
  expect(fs.readdirSync(directory)).toEqual(['cli'])
})

const FAULTS = {
  'is empty': (file) => fs.truncateSync(file),
  'is damaged': (file) => fs.writeFileSync(file, fs.readFileSync(file, 'latin1').replace('abc', 'abd'), 'latin1'),
  'is writable by its group': (file) => fs.chmodSync(file, 0o664),
  'is in a directory that others can write to': () => fs.chmodSync(at('cache'), 0o1777),
  'is a symbolic link': (file) => {
    fs.renameSync(file, at('target'))
    fs.symlinkSync(at('target'), file)
  },
  // Only root can change the owner of a file.
  ...(process.geteuid() === 0 && { 'belongs to another user': (file) => fs.chownSync(file, 1, 1) }),
}

test.each(Object.entries(FAULTS))('a file that %s is ignored', (_, inject) => {
  const modules = new Map([['module', { sourceChecksum: 1, code: Buffer.from('abc') }]])
  writeCacheFile(at('cache/file'), () => modules)
  expect(readCacheFile(at('cache/file'))).toEqual(modules)
  inject(at('cache/file'))
  expect(readCacheFile(at('cache/file'))).toBeUndefined()
})
