// Tables of the command line.
import { expect, test } from 'vitest'
import { tableText } from '../../src/cli/shared/table.ts'

test('aligns columns by their width on a terminal', () => {
  const rows = [
    ['日本語', true],
    ['e\u0301', null],
  ]
  expect(tableText(['NAME', 'HELD'], rows)).toBe('NAME    HELD\n日本語  yes\ne\u0301       -\n')
})

test('has room for a row for every lease of a full store', () => {
  const rows = Array.from({ length: 100_000 }, (_, at) => [at, 'shop'])
  expect(tableText(['ID', 'ACCOUNT'], rows).split('\n', 2)).toEqual(['ID     ACCOUNT', '0      shop'])
})
