// The deadlines that the log must reach, and when the members' own counts can replace its time stamps.
import { expect, it } from 'vitest'
import { nextDeadlineMs } from '../../src/node/time/expiry.ts'
import { recoverTimeMs, TimeCheckpoints } from '../../src/node/time/time-checkpoints.ts'
import { sequencesOf } from '../support/combinations.ts'

const HOUR_MS = 3_600_000
const coordinationOf = (nextExpiryMs, tokenMs?, timerMs?) => ({
  nextExpiryMs,
  auth: { nextExpiryAfter: () => tokenMs },
  timerTotals: { count: timerMs === undefined ? 0 : 1 },
})

it('the next deadline is the earliest of a lease, a token and a timer', () => {
  for (const times of sequencesOf([undefined, 950, 10_400], 3)) {
    const [earliest] = times.filter((ms) => ms !== undefined).sort((a, b) => a - b)
    const store = { meta: { clusterTimeMs: 0 }, timers: { nextExpiryMs: times[2] ?? 0 } }
    expect(nextDeadlineMs(coordinationOf(...times), store)).toBe(earliest)
  }
})

it.each([17, 400 * HOUR_MS])(
  'after a stamp at %i, none is needed for an hour unless an expiry is near',
  (stampedMs) => {
    for (const elapsedMs of [0, HOUR_MS - 1, HOUR_MS])
      for (const leftMs of [600_000, 600_001]) {
        const timeMs = stampedMs + elapsedMs
        const ports = { timeStore: {}, states: { current: { meta: { clusterTimeMs: stampedMs } } } }
        const driver = { applier: { coordination: coordinationOf(timeMs + leftMs) } }
        const isReplaced = elapsedMs < HOUR_MS && leftMs > 600_000
        expect(new TimeCheckpoints(ports, driver, { timeMs }).replaceStamps).toBe(isReplaced)
      }
  },
)

it('a saved time counts only if the log has its entry, and no stamped entry after it', () => {
  const base = { index: 9, term: 2 }
  for (const kinds of sequencesOf(['normal', 'no-op'], 3)) {
    const entries = kinds.map((kind, at) => ({ index: 10 + at, term: 3 + at, kind }))
    const valid = [base, ...entries].slice(kinds.lastIndexOf('normal') + 1)
    for (let index = 8; index <= 13; index++)
      for (let term = 1; term <= 6; term++) {
        const isValid = valid.some((entry) => entry.index === index && entry.term === term)
        expect(recoverTimeMs({ index, term, timeMs: 777 }, { base, entries })).toBe(isValid ? 777 : 0)
      }
  }
})
