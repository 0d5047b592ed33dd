// Tests that the report has valid tables for any content, and correct verdicts on the goals.
import { expect, test } from 'vitest'
import { GOALS, goalRows, verdictOn } from '../../../scripts/bench/goals.ts'
import type { GoalId } from '../../../scripts/bench/goals.ts'
import { markdown, markdownTable } from '../../../scripts/bench/report.ts'

test('cells are escaped', () => {
  expect(markdownTable({ head: ['a', 'b'], rows: [['x|y', 'two\nlines']] })).toBe(
    '| a | b |\n| --- | --- |\n| x\\|y | two lines |',
  )
})

const verdicts = (id: GoalId, values: readonly number[]): string[] => values.map((value) => verdictOn({ id, value }))

test('verdicts respect whether higher or lower is better', () => {
  expect(verdicts('http-put', [2.4, 2.5, 2.9, 3])).toEqual(['missed', 'reached', 'reached', 'stretch'])
  expect(verdicts('ttl-put', [0.74, 0.75, 9])).toEqual(['missed', 'reached', 'reached'])
  expect(verdicts('disk-128', [9, 8, 6])).toEqual(['missed', 'reached', 'stretch'])
})

test('the table of goals also has goals that were not measured', () => {
  const rows = goalRows([{ id: 'ceiling', value: 0.6, text: '0.60' }])
  expect(rows).toHaveLength(Object.keys(GOALS).length)
  expect(rows.filter((row) => row.at(-1) !== 'not measured')).toEqual([
    [GOALS.ceiling.workload, '0.5', '0.8', '0.60', 'reached'],
  ])
})

test('each part has tables, charts and notes, and the goals come last', () => {
  const text = markdown(
    { machine: 'A machine.', systems: ['One 1.0: nothing.'], settings: '3 rounds', tookMinutes: 2 },
    [
      {
        part: 'one',
        result: {
          title: 'Part one',
          tables: [{ title: 'Numbers', head: ['n'], rows: [['1']] }],
          charts: [
            {
              name: 'curve',
              chart: { title: 'A curve', xLabel: 'x', yLabel: 'y', series: [{ name: 's', points: [[1, 1]] }] },
            },
          ],
          goals: [{ id: 'http-put', value: 2.5, text: '2.50x' }],
          notes: ['mind this'],
          raw: undefined,
        },
      },
    ],
  )
  expect(text).toContain(`| ${GOALS['http-put'].workload} | 2.5x | 3x | 2.50x | reached |`)
  expect(text.indexOf('## Part one')).toBeLessThan(text.indexOf('## Goals'))
  expect(text).toContain('### Numbers\n\n| n |\n| --- |\n| 1 |')
  expect(text).toContain('![A curve](curve.svg)\n\n- mind this')
})

test('failures come first', () => {
  const failed = { title: 'one', tables: [], charts: [], goals: [], notes: [], failures: ['it broke'], raw: undefined }
  const run = { machine: 'A machine.', systems: [], settings: '', tookMinutes: 1 }
  const text = markdown(run, [{ part: 'one', result: failed }])
  expect(text).toContain('**This run is incomplete.**\n\n- one: it broke')
})
