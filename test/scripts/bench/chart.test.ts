// Tests point positions on linear and logarithmic axes, the lengths of bars, and the escaping of names.
import { expect, test } from 'vitest'
import { barChart } from '../../../scripts/bench/bar-chart.ts'
import { lineChart } from '../../../scripts/bench/chart.ts'

const base = { title: 'a < b & c', xLabel: 'keys', yLabel: 'a second' }

const pointsOf = (svg: string): number[][][] =>
  [...svg.matchAll(/<polyline points="([^"]*)"/g)].map(([, points]) =>
    points!.split(' ').map((point) => point.split(',').map(Number)),
  )

test('powers of ten have equal distances on a logarithmic axis', () => {
  const points = [10, 100, 1_000].map((x) => [x, 1] as const)
  const [line] = pointsOf(lineChart({ ...base, isLogX: true, series: [{ name: 's', points }] }))
  const [first, second, third] = line!.map(([x]) => x!)
  expect(second! - first!).toBeCloseTo(third! - second!, 0)
})

test('a linear y axis starts at zero', () => {
  const series = [{ name: 's', points: [[0, 50] as const, [1, 100] as const] }]
  const [line] = pointsOf(lineChart({ ...base, series }))
  const [half, whole] = line!.map(([, y]) => y!)
  const bottom = half! + (half! - whole!)
  expect(half!).toBeGreaterThan(whole!)
  // Half of the value is half as high above the axis.
  expect(bottom).toBeCloseTo(420 - 52, 0)
})

test('a chart can have a single point and a mark outside its range', () => {
  const series = [{ name: 's', points: [[5, 0] as const] }]
  const svg = lineChart({ ...base, series, marks: [{ x: 9, name: 'restart' }] })
  expect(svg).not.toContain('NaN')
  expect(svg).not.toContain('Infinity')
  expect(svg).toContain('restart')
})

test('names are escaped', () => {
  const svg = lineChart({ ...base, series: [{ name: '<p99>', points: [[1, 1]] }] })
  expect(svg).toContain('a &lt; b &amp; c')
  expect(svg).toContain('&lt;p99&gt;')
})

test('an empty chart, and zero on a logarithmic axis, are errors', () => {
  expect(() => lineChart({ ...base, series: [] })).toThrow(/no points/)
  expect(() => lineChart({ ...base, isLogY: true, series: [{ name: 's', points: [[1, 0]] }] })).toThrow(/logarithmic/)
})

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
