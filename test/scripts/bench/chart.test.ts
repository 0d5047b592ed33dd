// Tests the lengths of bars and the escaping of names.
import { expect, test } from 'vitest'
import { barChart } from '../../../scripts/bench/publish/bar-chart.ts'

test('bars are proportional within their group, and a missing one is left out', () => {
  const groups = [
    { name: 'PUT', unit: '', cells: ['3,000 (2,000 to 4,000)', '1,000'] },
    { name: 'GET', unit: '', cells: ['', '0.5'] },
  ]
  const svg = barChart({ title: 't', subtitle: 's', legend: ['a', 'b'], groups })
  // The first two rectangles are the legend.
  const widths = [...svg.matchAll(/<rect x=[^>]* width="([^"]*)"/g)].slice(2).map(([, width]) => Number(width))
  expect(widths.map((width) => (width / widths[1]!).toFixed(1))).toEqual(['3.0', '1.0', '4.0'])
  expect(svg).toContain('>3,000<')
})

test('names are escaped', () => {
  const groups = [{ name: '<p99>', unit: '', cells: ['2'] }]
  const svg = barChart({ title: 'a < b & c', subtitle: '', legend: ['a'], groups })
  expect(svg).toContain('a &lt; b &amp; c')
  expect(svg).toContain('&lt;p99&gt;')
})
