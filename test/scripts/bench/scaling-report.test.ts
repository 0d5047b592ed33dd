// The projected capacity follows from the busiest machine's CPU time per write, less its idle cost.
import { expect, test } from 'vitest'
import { scalingTable, type ScalingPoint } from '../../../scripts/bench/parts/scaling-report.ts'

/** Each machine spends its `perWrite` µs on each of 4,000 writes in two seconds, and its `idle` µs in each second. */
const pointOf = (perWrite: readonly number[], idle: readonly number[]): ScalingPoint => ({
  machines: perWrite.length,
  idle: { seconds: 4, writes: 0, micros: idle.map((micros) => 4 * micros) },
  loaded: [{ seconds: 2, writes: 4_000, micros: perWrite.map((micros, at) => 4_000 * micros + 2 * idle[at]!) }],
})

const three = pointOf([90, 30, 30], [50_000, 25_000, 25_000])
// The second machine uses the most CPU time, but most of it is its idle cost.
const nine = pointOf([30, 10, 10, 36, 10, 10, 30, 10, 10], [0, 300_000, 0, 0, 0, 0, 0, 0, 0])

test('the machine that spends the most on writes determines the capacity', () => {
  expect(scalingTable([three, nine]).rows).toEqual([
    ['3', '1', '2,000', '0.40', '150', '90', '1.0'],
    ['9', '3', '2,000', '0.61', '156', '36', '2.5'],
  ])
})

test('there is no projection without a cluster of three machines', () => {
  expect(scalingTable([nine]).rows[0]!.at(-1)).toBe('')
})
