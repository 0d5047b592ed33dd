// What happens to writes whose group was overwritten, or follows a group that the client will retry.
import { expect, it } from 'vitest'
import { put } from '../kv/replica.ts'
import { errorOf, WriteFixture } from './write-fixture.ts'

it('a group is sent again if an entry of an earlier term is applied at its index', () => {
  const fixture = new WriteFixture()
  fixture.put('a')
  fixture.clock.settle()
  fixture.sent[0].answer({ kind: 'proposed', id: { term: 2, index: 1 } })
  fixture.apply({ term: 1, index: 1 }, undefined)
  fixture.advance(50)
  expect(fixture.sent.map(({ commands }) => commands[0].key)).toEqual(['a', 'a'])
})

it('a write is not sent again ahead of an earlier one to its key whose response was lost', () => {
  const fixture = new WriteFixture()
  const [, second] = [1, 2].map((sequence) => {
    const outcome = { heard: [] }
    const dedup = { kind: 'session', session: '0000000000000001', sequence, acknowledgedBelow: 1 }
    fixture.writes.submit(put('a', '', { dedup }), 5_000, (result) => outcome.heard.push(result))
    fixture.clock.settle()
    return outcome
  })
  fixture.sent[0].answer({ kind: 'lost' })
  fixture.advance(50)
  fixture.sent[1].answer({ kind: 'unsent' })
  fixture.advance(50)
  expect([fixture.sent.length, errorOf(second)]).toEqual([2, { code: 'NO_LEADER', outcome: 'not-applied' }])
})
