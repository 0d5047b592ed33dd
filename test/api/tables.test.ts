// @ts-nocheck
// The operation, result and rejection tables match FORMAT.md and have unique numbers.
import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { READ_NUMBER, ANNOTATION_NUMBER, AUTH_STAMP_NUMBER } from '../../src/api/operations/types.ts'
import { OPERATIONS } from '../../src/api/operations/table.ts'
import { REJECTIONS } from '../../src/api/rejections.ts'
import { RESULTS } from '../../src/api/codec/result-table.ts'
import { CLUSTER_VERSION_MAX } from '../../src/api/cluster-version.ts'

const read = (path) => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')

/** The rows of the table under a heading, with whitespace collapsed. */
function rowsUnder(heading) {
  const section = read('src/api/FORMAT.md').split(`\n## ${heading}\n`)[1].split('\n## ')[0]
  const table = /(?:^\|.*\n)+/m.exec(section)[0].trim().split('\n').slice(2)
  return table.map((row) => row.replaceAll(/ +/g, ' '))
}

const bitsOf = (flags) => [0, 1, 2, 3, 4, 5, 6, 7].filter((bit) => (flags & (1 << bit)) !== 0).join('–')

/** Formats a required field as `key`, an optional one as `[dedup 4]` and a flag as `(isMore 0)`. */
const fieldsOf = ({ fields }) =>
  Object.entries(fields)
    .map(([name, { form, flags }]) =>
      form === 'required' ? name : form === 'optional' ? `[${name} ${bitsOf(flags)}]` : `(${name} ${bitsOf(flags)})`,
    )
    .join(', ')

const byNumber = (table) => Object.entries(table).sort(([, a], [, b]) => a.number - b.number)

describe('FORMAT.md lists', () => {
  test('each operation', () => {
    const rows = byNumber(OPERATIONS).map(
      ([name, { number, since, usage, codec }]) => `| ${number} | ${name} | ${since} | ${usage} | ${fieldsOf(codec)} |`,
    )
    expect(rowsUnder('Command'), 'Update the table under "Command" in src/api/FORMAT.md').toEqual(rows)
  })

  test('each kind of result', () => {
    const rows = byNumber(RESULTS).map(
      ([name, { number, usage, codec }]) => `| ${number} | ${name} | ${usage} | ${fieldsOf(codec)} |`,
    )
    expect(rowsUnder('Results'), 'Update the table under "Results" in src/api/FORMAT.md').toEqual(rows)
  })

  test('each rejection', () => {
    const rows = byNumber(REJECTIONS).map(([name, { number, code }]) => `| ${number} | ${name} | ${code} |`)
    expect(rowsUnder('Rejections'), 'Update the table under "Rejections" in src/api/FORMAT.md').toEqual(rows)
  })
})

test.each([
  [
    'operations',
    [
      ...Object.values(OPERATIONS),
      ...[READ_NUMBER, AUTH_STAMP_NUMBER, ANNOTATION_NUMBER].map((number) => ({ number })),
    ],
  ],
  ['results', Object.values(RESULTS)],
  ['rejections', Object.values(REJECTIONS)],
])('the numbers of %s are unique', (_table, rows) => {
  const numbers = rows.map(({ number }) => number)
  const taken = numbers.filter((number, at) => numbers.indexOf(number) !== at)
  expect(taken, `the next free number is ${Math.max(...numbers) + 1}`).toEqual([])
})

test('no operation requires a cluster version above that of this release', () => {
  const latest = Math.max(...Object.values(OPERATIONS).map(({ since }) => since))
  expect(latest).toBeLessThanOrEqual(CLUSTER_VERSION_MAX)
})
