// History in the web UI: grouping changes into timeline rows, and formatting their times and values.
import { describe, expect, it } from 'vitest'
import { comparable } from '../../src/ui/model/json-text.ts'
import { changeOf, dateOf, previewOf, stepsOf } from '../../src/ui/model/history.ts'

/** `minute` is an offset from an arbitrary hour. */
const change = (revision, key, minute, more = {}) =>
  changeOf({
    key,
    type: 'put',
    revision,
    value: 'x',
    modifiedAt: new Date(Date.UTC(2026, 11, 18, 10, minute)).toISOString(),
    client: 'ada',
    ...more,
  })
const shown = (changes) =>
  stepsOf(changes).map(({ newest, first, keys, count }) => [newest.revision, first, [...keys].join(), count])

describe('a timeline row', () => {
  it('contains all keys of one revision', () => {
    const changes = [change(9, 'b', 5), change(9, 'a', 5), change(8, 'a', 5), change(7, 'c', 4)]
    expect(shown(changes)).toEqual([
      [9, 9, 'b,a', 2],
      [8, 8, 'a', 1],
      [7, 7, 'c', 1],
    ])
  })

  it('never merges revisions, so that every version can be selected', () => {
    const changes = [
      change(9, 'n', 59),
      change(8, 'n', 52),
      change(7, 'n', 45),
      change(6, 'n', 20),
      change(5, 'n', 19, { client: 'ben' }),
      change(4, 'n', 18, { client: 'ben', note: 'why' }),
    ]
    expect(shown(changes)).toEqual([
      [9, 9, 'n', 1],
      [8, 8, 'n', 1],
      [7, 7, 'n', 1],
      [6, 6, 'n', 1],
      [5, 5, 'n', 1],
      [4, 4, 'n', 1],
    ])
  })

  it('prefers the account to the client name, and says why a key was deleted', () => {
    expect(change(3, 'a', 0, { account: 'deploy' }).by).toBe('deploy')
    expect(changeOf({ key: 'a', type: 'delete', revision: 3 })).toMatchObject({
      line: 'deleted',
      by: '',
      atMs: undefined,
    })
    expect(changeOf({ key: 'a', type: 'delete', revision: 3, lease: '1' }).line).toBe('deleted with its lease')
    expect(changeOf({ key: 'a', type: 'put', revision: 3, erased: true }).line).toBe('purged')
  })
})

it.each([
  [{ value: ' {\n  "a": 1\n}\n' }, '{ "a": 1 }'],
  [{ value64: '_w' }, 'binary'],
  [{ value: '' }, 'empty'],
])('the value %j has the preview %j', (document, line) => {
  expect(previewOf(document)).toBe(line)
})

it.each([
  [new Date(2026, 11, 18, 0, 5), 'today 00:05'],
  [new Date(2026, 11, 17, 23, 59), 'yesterday 23:59'],
  [new Date(2026, 11, 11, 9, 30), 'Fri 11 Dec 09:30'],
  [new Date(2025, 11, 18, 9, 30), 'Thu 18 Dec 2025 09:30'],
  // The clock of the node or of the browser is wrong.
  [new Date(2026, 11, 19, 9, 30), 'Sat 19 Dec 09:30'],
])('%s is %j on that Friday', (at, text) => {
  expect(dateOf(at.getTime(), new Date(2026, 11, 18, 12).getTime())).toBe(text)
})

it('JSON diffs ignore formatting, unless only the formatting differs', () => {
  expect(comparable('{"a":1}', '{ "a": 2 }')).toEqual(['{\n  "a": 1\n}', '{\n  "a": 2\n}'])
  expect(comparable('{"a":1}', '{ "a": 1 }')).toEqual(['{"a":1}', '{ "a": 1 }'])
  expect(comparable('a  b', '{"a":1}')).toEqual(['a  b', '{\n  "a": 1\n}'])
})
