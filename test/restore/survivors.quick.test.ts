// A recovery continues from the survivor with the highest term, and among those from the one with the longest log.
import { expect, it } from 'vitest'
import { mostUpToDate } from '../../src/restore/survivors.ts'
import { sequencesOf } from '../support/combinations.ts'

/** From the oldest to the latest. A longer log loses to a higher term. */
const ENDS = [2, 10].flatMap((term) => [9, 10, 700].map((index) => ({ term, index })))

it.each([0, 1, 2, 3])('chooses the first of the most up-to-date among %i', (count) => {
  for (const ends of sequencesOf(ENDS, count)) {
    const survivors = ends.map((last) => ({ last }))
    const latest = ENDS.findLast((end) => ends.includes(end))
    expect(mostUpToDate(survivors)).toBe(survivors[ends.indexOf(latest)])
  }
})
