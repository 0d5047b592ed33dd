// A session's results from one entry share a row, which is kept until all of them are acknowledged.
import { expect, test } from 'vitest'
import type { Command, PutCommand } from '../../src/api/commands.ts'
import { put, Replica } from './replica.ts'

const SESSION = '00000000000000a1'
const open: Command = { op: 'session-open', session: SESSION, ttlMs: 1_000 }

const numbered = (key: string, sequence: number, acknowledgedBelow: number): PutCommand =>
  put(key, '', { dedup: { kind: 'session', session: SESSION, sequence, acknowledgedBelow } })

const rowCount = (replica: Replica): number => replica.state.rowsReversed().size

test('the results of an entry are kept until all are acknowledged, also across a restart', () => {
  const replica = new Replica()
  const [, , second] = replica.entry([open, numbered('a', 1, 0), numbered('a', 2, 0)])
  replica.do(numbered('b', 3, 2))
  // One row for the session, and one for the results of each of two entries.
  expect(rowCount(replica)).toBe(3)
  replica.restart()
  expect(replica.do(numbered('a', 2, 2))).toEqual({ kind: 'replayed', revision: 4, result: second })
  expect(replica.do(numbered('a', 1, 2))).toMatchObject({ kind: 'refused', reason: 'sequence-forgotten' })
  replica.do(numbered('c', 4, 4))
  expect(rowCount(replica)).toBe(2)
  expect(replica.changes).toHaveLength(4)
})
