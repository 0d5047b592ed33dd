// The last lines of .ci/run.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'

function count(lines, ...statuses) {
  const file = join(mkdtempSync(join(tmpdir(), 'quorate-results-')), 'results')
  writeFileSync(file, lines.map((line) => `${JSON.stringify(line)}\n`).join(''))
  writeFileSync(`${file}.groups`, statuses.map((code, at) => `${code} 60 70 5 group ${at + 1}\n`).join(''))
  const { stdout, status } = spawnSync('node', ['scripts/ci/count-tests.mjs', file, `${file}.groups`], {
    encoding: 'utf8',
  })
  return { lines: stdout.trimEnd().split('\n'), status }
}

const quick = { file: 'a', ms: 1_000, passed: ['one', 'shared', 'twins', 'twins'], failed: [] }

test('a test of both parts counts once, tests of one name each, and the slowest file comes first', () => {
  const rest = { file: 'a', ms: 2_000, passed: ['shared', 'other'], failed: [] }
  const { lines, status } = count([{ ...quick, file: 'b' }, quick, rest], 0)
  expect([lines.map((line) => line.trim()), status]).toEqual([
    ['60 s     75 s of CPU time  group 1', '3.0 s  a', '1.0 s  b', '9 passed, 0 failed'],
    0,
  ])
})

test('what fails in one part has failed', () => {
  const { lines, status } = count([quick, { file: 'a', ms: 1, passed: [], failed: ['shared'] }], 0, 1)
  expect([lines.at(-1), status]).toEqual(['3 passed, 1 failed', 1])
})

test('the end names what failed and why', () => {
  const { lines } = count(
    [quick, { file: 'b', ms: 1, passed: [], failed: ['twins', 'two'], reasons: ['1 is not\n2', 'late'] }],
    0,
    1,
  )
  expect(lines.slice(-6)).toEqual([
    'FAILED b: twins; two',
    '  1 is not',
    '  2',
    '  late',
    'FAILED group: group 2',
    '4 passed, 2 failed',
  ])
})

test('a run without tests has failed, and so has one whose checks fail', () => {
  expect(count([])).toEqual({ lines: ['0 passed, 1 failed'], status: 1 })
  const { lines, status } = count([quick], 1, 0)
  expect([lines.slice(-2), status]).toEqual([['FAILED group: group 1', '4 passed, 1 failed'], 1])
})

test('a part that runs only scripts counts its groups', () => {
  const { lines, status } = count([], 0, 0)
  expect([lines.at(-1), status]).toEqual(['2 passed, 0 failed', 0])
})

test('the end lists each skip once, with its reason', () => {
  const skipping = { ...quick, skips: ['needs Linux (2 skipped)'] }
  const { lines } = count([skipping, skipping], 0)
  expect(lines.filter((line) => line.startsWith('SKIPPED'))).toEqual(['SKIPPED a: needs Linux (2 skipped)'])
})
