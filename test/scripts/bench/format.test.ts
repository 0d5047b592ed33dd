// Ratios have two significant digits, and the machine is described by its cores.
import { expect, test } from 'vitest'
import { coresOf, ratio } from '../../../scripts/bench/format.ts'
import { withRatioColumn } from '../../../scripts/bench/parts/ratio-column.ts'

test.each([
  [0.0684, '0.068'],
  [0.5, '0.50'],
  [0.996, '1.0'],
  [6.16, '6.2'],
  [9.96, '10'],
  [18.501, '19'],
  [99.6, '100'],
  [1_234, '1,200'],
])('the ratio %d is printed as %s', (value, text) => {
  expect(ratio(value)).toBe(text)
})

test("the ratio follows etcd's column, and is empty unless both stores have a result", () => {
  const rows = [
    ['a', '81 (63 to 103)', '1,185', '7'],
    ['b', '290', '', '7'],
    ['c', '290', '0', '7'],
  ]
  const table = withRatioColumn({ title: '', head: ['', 'Quorate', 'etcd', 'Baseline'], rows })
  expect(table.head).toEqual(['', 'Quorate', 'etcd', 'Ratio', 'Baseline'])
  expect(table.rows.map((row) => row.slice(3).join())).toEqual(['0.068,7', ',7', ',7'])
  const alone = { title: '', head: ['', 'Quorate'], rows: [['a', '1']] }
  expect(withRatioColumn(alone)).toEqual(alone)
})

test('cores cannot be mistaken for sockets', () => {
  expect([coresOf(2, 'AMD EPYC '), coresOf(1)]).toEqual(['2 cores of AMD EPYC', '1 core of an unknown CPU'])
})
