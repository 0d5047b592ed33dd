// Every request for a vote or a pre-vote, to a voter in every state, and the acknowledgement of overlapping appends.
import { expect, test } from 'vitest'
import { sequencesOf } from '../support/combinations.ts'
import { Bench, logOf } from './support/bench.ts'

const OWN = { term: 3, index: 2 }
const LOGS = [2, 3, 4].flatMap((term) => [1, 2, 3].map((index) => ({ term, index })))

test.each(['request-vote', 'request-pre-vote'])('a %s needs a current term and log, and a free vote', (type) => {
  for (const votedFor of [undefined, 'n1', 'n2', 'n3'])
    for (const term of [4, 5, 6])
      for (const last of LOGS) {
        const bench = new Bench({ hardState: { term: 5, votedFor, commitIndex: 0 }, entries: logOf(1, OWN.term) })
        bench.step({ type, term, last, isTransfer: false })
        const isUpToDate = last.term > OWN.term || (last.term === OWN.term && last.index >= OWN.index)
        const isFree = term === 6 || (term === 5 && [undefined, 'n2'].includes(votedFor))
        const granted = bench.take(`${type}-response`).filter(({ isGranted }) => isGranted)
        const where = JSON.stringify({ votedFor, term, last })
        expect(granted, where).toMatchObject(isUpToDate && isFree ? [{ to: 'n2', term }] : [])
        expect(bench.raft.term, where).toBe(type === 'request-vote' ? Math.max(5, term) : 5)
      }
})

test('a slow disk acknowledges the highest index and read round of the appends that have arrived meanwhile', () => {
  const log = logOf(1, 1, 1)
  for (const counts of sequencesOf([1, 2, 3], 3)) {
    const bench = new Bench({ hardState: { term: 1, votedFor: undefined, commitIndex: 0 } })
    bench.isDiskHeld = true
    for (const count of counts) {
      const [prev, entries] = [{ term: 0, index: 0 }, log.slice(0, count)]
      bench.step({ type: 'append-entries', term: 1, prev, entries, commitIndex: 0, readRound: 9 - count, lastIndex: 3 })
    }
    expect(bench.sent).toEqual([])
    bench.isDiskHeld = false
    bench.persist()
    expect(bench.take('append-entries-response').at(-1), counts.join()).toMatchObject({
      result: { kind: 'accepted', matchIndex: Math.max(...counts) },
      readRound: 9 - Math.min(...counts),
    })
  }
})
