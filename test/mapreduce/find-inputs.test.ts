// Tests input discovery: every matching file is read once, regardless of its name and location.
import { execFileSync } from 'node:child_process'
import { linkSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { findInputs } from '../../src/cli/mapreduce/inputs.ts'
import { directoryWith } from './temp-directory.ts'

/** Paths outside the shared directory `files/jobs` are shown relative to `top`. */
async function found(top, ...inputs) {
  const files = await findInputs(join(top, 'files/jobs'), inputs)
  return files.map(({ path }) => path.replace(`${top}/`, '/'))
}

const filled = () =>
  directoryWith({
    'data/a.txt': 'a\n',
    'files/b.txt': 'b\n',
    'files/jobs/c.txt': 'c\n',
    'files/jobs/in [1]/d.txt': 'd\n',
  })

test.each([
  [['..'], ['/files/b.txt', 'c.txt', 'in [1]/d.txt']],
  [['../..'], ['/data/a.txt', '/files/b.txt', 'c.txt', 'in [1]/d.txt']],
  [['../../{data,files}/*.txt'], ['/data/a.txt', '/files/b.txt']],
  [['../../files/**/c.txt'], ['c.txt']],
  [['../../data/'], ['/data/a.txt']],
  [['.'], ['c.txt', 'in [1]/d.txt']],
  [['in [1]'], ['in [1]/d.txt']],
  [
    ['in \\[1\\]/*', 'c.txt', './c.txt'],
    ['c.txt', 'in [1]/d.txt'],
  ],
])('%j matches all files there, even outside the shared directory', async (inputs, expected) => {
  expect(await found(filled(), ...inputs)).toEqual(expected)
})

test('a file is read once, however many links point to it', async () => {
  const top = filled()
  const jobs = join(top, 'files/jobs')
  symlinkSync('in [1]', join(jobs, 'a link'))
  symlinkSync('c.txt', join(jobs, 'another'))
  symlinkSync('..', join(jobs, 'in [1]/up'))
  symlinkSync('nowhere', join(jobs, 'gone'))
  linkSync(join(jobs, 'c.txt'), join(jobs, 'same'))
  symlinkSync('../../data', join(jobs, 'outside'))
  expect(await found(top, '.')).toEqual(['c.txt', 'in [1]/d.txt', 'outside/a.txt'])
  expect(await found(top, 'another', 'same', 'a link/d.txt')).toEqual(['a link/d.txt', 'same'])
})

/** Each function puts `bad`, a path that is not valid UTF-8, within reach of the directory `in`. */
test.each([
  ['a file', 'in', (folder, bad) => renameSync(join(folder, 'other/d'), bad)],
  ['a directory', 'in', (folder, bad) => renameSync(join(folder, 'other'), bad)],
  ['a link', 'in', (_, bad) => symlinkSync('../other', bad)],
  [
    'the target of a link',
    'other',
    (folder, bad) => {
      renameSync(join(folder, 'other/d'), bad)
      symlinkSync(bad, join(folder, 'in/link'))
    },
  ],
])('%s with a name that is not UTF-8 is rejected, not skipped', async (_, parent, create) => {
  const folder = directoryWith({ 'in/Größe 😀': 'a\n', 'other/d': 'd\n' })
  create(folder, Buffer.concat([Buffer.from(`${folder}/${parent}/gr`), Buffer.of(0xfc), Buffer.from('n')]))
  for (const input of ['in', 'in/**', 'in/gr\uFFFDn'])
    await expect(findInputs(folder, [input])).rejects.toThrow(/gr\uFFFDn\S* is not valid UTF-8; rename/)
  expect(await findInputs(folder, ['in/Größe 😀'])).toEqual([{ path: 'in/Größe 😀', size: 2 }])
})

test('an unreadable directory is an error, not an empty input', async () => {
  const folder = directoryWith({ 'in/a.txt': 'a\n' })
  onTestFinished(() => void execFileSync('rm', ['-rf', join(folder, 'in')]))
  // Its path exceeds the system's length limit.
  const descend = `for (let depth = 0; depth < 25; depth++) {
    fs.mkdirSync('x'.repeat(200))
    process.chdir('x'.repeat(200))
  }`
  execFileSync(process.execPath, ['-e', descend], { cwd: join(folder, 'in') })
  await expect(findInputs(folder, ['in'])).rejects.toThrow('the input cannot be read: ENAMETOOLONG')
  writeFileSync(join(folder, 'b.txt'), 'b\n')
  expect(await findInputs(folder, ['*.txt'])).toEqual([{ path: 'b.txt', size: 2 }])
})
