// Tests how npm run mutate selects mutants and test files.
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { addedLines, ALL_LINES, filesUnder } from '../../../scripts/mutate/checkout.ts'
import { mutantsOf, sampleOf, withSwitches } from '../../../scripts/mutate/mutants.ts'
import { parseOptions } from '../../../scripts/mutate/options.ts'
import { describeMutant } from '../../../scripts/mutate/report.ts'
import { describeTests, nearestFirst } from '../../../scripts/mutate/test-files.ts'

it.each([
  ['--sample 3', '--sample needs --changed or --in'],
  ['--changed main --only L1', '--only cannot be used with'],
  ['--in src --seed 2', '--seed needs --sample'],
  ['--in src --sample 1.5', 'positive integer'],
  ['--in src --minutes 0', 'positive number'],
  ['--in src,', 'empty item'],
])('rejects %s', (line, message) => expect(() => parseOptions(line.split(' '))).toThrow(message))

it('finds the added lines of a diff', () => {
  const edit = 'diff --git old new\n--- old\n+++ new\n@@ -1 +1 @@\n+++ i\n@@ -5,2 +4,0 @@\n@@ -9,0 +10,3 @@ f()\n'
  const deletion = 'diff --git gone gone\n--- gone\n+++ /dev/null\n@@ -1,2 +0,0 @@\n'
  expect([...addedLines(edit + deletion)].flat(3)).toEqual(['new', 1, 1, 10, 12])
})

it('matches whole path segments, and rejects a path without files', () => {
  expect(filesUnder(['./a/', 'c.ts'], ['a/x.ts', 'ab/x.ts', 'c.ts'], 'file')).toEqual(['a/x.ts', 'c.ts'])
  expect(() => filesUnder(['a', 'b'], ['a/x.ts'], 'file')).toThrow('b matches no file')
})

it('mutates changed lines, but neither their enclosing block nor messages', async () => {
  const text = "function f(a) {\n  g(a + 1)\n  g('CODE', 'no such key', `${a + 2} keys`, a * 3)\n  g(a + 4)\n}"
  const mutants = await mutantsOf('a.ts', text, [[3, 3]])
  expect(mutants.map(describeMutant)).toEqual([`a.ts:3:5  'CODE'  →  ""`, 'a.ts:3:45  a * 3  →  a / 3'])
})

const only = (mutant) => ({ isMutantActive: (id) => id === mutant.id })

it('switches each selected mutant, and no other', async () => {
  const text = '6 * 2 + 1'
  const [sum, product] = await mutantsOf('a.ts', text, ALL_LINES)
  const both = await withSwitches('a.ts', text, [sum, product])
  expect([{}, only(sum), only(product)].map((globals) => runInNewContext(both, globals))).toEqual([13, 11, 4])
  expect(runInNewContext(await withSwitches('a.ts', text, [sum]), only(product))).toBe(13)
})

const kept = (mutants) => mutants.filter(({ file }) => file !== 0)

it('draws a sample that depends on the seed, but not on the mutants of other files', () => {
  const all = Array.from({ length: 97 }, (_, id) => ({ id, file: id % 7, original: id % 3 }))
  const sample = sampleOf(all, 11, '1')
  expect(sample).toHaveLength(11)
  expect(sampleOf(all, 11, '2')).not.toEqual(sample)
  expect(sampleOf(kept(all), 11, '1')).toEqual(expect.arrayContaining(kept(sample)))
  expect(sampleOf(all, Infinity, '1')).toEqual(all)
})

it('shows the difference in long code on one line', () => {
  const [original, replacement] = ['<', '<='].map((operator) => `${'a +\n'.repeat(50)}b ${operator} c`)
  const location = { start: { line: 0, column: 0 } }
  expect(describeMutant({ file: 'a', location, original, replacement })).toMatch(/^a:1:1 +….*b < c +→ +….*b <= c$/)
})

const TEXTS = {
  'src/kv/index.ts': "export * from './lease.ts'",
  'test/cli/far.test.ts': "await import('../../src/kv/index.ts')",
  'test/kv/leases.test.ts': "import { a } from '../../src/kv/lease.ts'",
  'test/kv/shape.test.ts': "import type { A } from '../../src/kv/lease.ts'",
}
const testsWith = (edits) => describeTests(Object.keys(TEXTS).slice(1), new Map(Object.entries({ ...TEXTS, ...edits })))

it('ranks the tests that load a file', () => {
  const ranked = nearestFirst('src/kv/lease.ts', testsWith({}), new Set())
  expect(ranked.map(({ path }) => path)).toEqual(['test/kv/leases.test.ts', 'test/cli/far.test.ts'])
})

it.each([
  ['src/kv/lease.ts', [true, true, false]],
  ['test/cli/cases/a.txt', [true, false, false]],
])('an edit of %s changes the version of the tests that use it', (path, expected) => {
  expect(testsWith({ [path]: 'edited' }).map(({ version }, at) => version !== testsWith({})[at].version)).toEqual(
    expected,
  )
})
