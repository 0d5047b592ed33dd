// Tests the lengths of bars and the escaping of names.
import { expect, test } from 'vitest'
import { barChart } from '../../../scripts/bench/bar-chart.ts'

const bar = (median: number) => ({ median, min: median - 1, max: median + 1, count: 3 })

test('bars are proportional to their medians, and a missing one is left out', () => {
  const groups = [
    { name: 'PUT', bars: [bar(3_000), bar(1_000)], remark: '3.00' },
    { name: 'GET', bars: [undefined, bar(2_000)], remark: '' },
  ]
  const chart = { title: 't', subtitle: 's', legend: ['a', 'b'], remarks: 'a / b' }
  const svg = barChart({ ...chart, groups })
  // The first two rectangles are the legend.
  const widths = [...svg.matchAll(/<rect x=[^>]* width="([^"]*)"/g)].slice(2).map(([, width]) => Number(width))
  expect(widths.map((width) => (width / widths[1]!).toFixed(1))).toEqual(['3.0', '1.0', '2.0'])
  expect(svg).toContain('>3,000<')
  expect(() => barChart({ ...chart, groups: [] })).toThrow(/no bars/)
})

test('names are escaped', () => {
  const groups = [{ name: '<p99>', bars: [bar(2)], remark: '' }]
  const svg = barChart({ title: 'a < b & c', subtitle: '', legend: ['a'], remarks: '', groups })
  expect(svg).toContain('a &lt; b &amp; c')
  expect(svg).toContain('&lt;p99&gt;')
})
