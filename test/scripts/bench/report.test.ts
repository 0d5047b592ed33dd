// Tests that the report has valid tables for any content.
import { expect, test } from 'vitest'
import { markdown, markdownTable } from '../../../scripts/bench/report.ts'

test('cells are escaped', () => {
  expect(markdownTable({ head: ['a', 'b'], rows: [['x|y', 'two\nlines']] })).toBe(
    '| a | b |\n|---|---|\n| x\\|y | two lines |',
  )
})

test('each part has its time, tables and notes', () => {
  const text = markdown(
    { machine: 'A machine.', systems: ['One 1.0: nothing.'], settings: '3 rounds', tookMinutes: 2 },
    [
      {
        part: 'one',
        tookSeconds: 7,
        result: {
          title: 'Part one',
          tables: [{ title: 'Numbers', head: ['n'], rows: [['1']], caption: 'A caption.' }],
          notes: ['mind this'],
          raw: undefined,
        },
      },
    ],
  )
  expect(text).toContain('### Numbers\n\n| n |\n|---|\n| 1 |')
  expect(text).toContain('A caption.\n\n- mind this')
  expect(text).toContain('took 7 s')
})

test('failures come first', () => {
  const failed = { title: 'one', tables: [], notes: [], failures: ['it broke'], raw: undefined }
  const run = { machine: 'A machine.', systems: [], settings: '', tookMinutes: 1 }
  const text = markdown(run, [{ part: 'one', result: failed }])
  expect(text).toContain('**This run is incomplete.**\n\n- one: it broke')
})
