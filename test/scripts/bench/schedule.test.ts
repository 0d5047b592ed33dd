// The estimate of the remaining time counts down, and never becomes negative.
import { expect, test } from 'vitest'
import { Schedule } from '../../../scripts/bench/schedule.ts'

test('the remaining time counts down, and follows the estimates at each new part', () => {
  let nowMs = 0
  const stages = [
    { name: 'one', seconds: 60 },
    { name: 'two', seconds: 120 },
  ]
  const schedule = new Schedule(stages, () => nowMs)
  expect(schedule.describe()).toBe('About 3.0 minutes on two idle cores: one 1.0, two 2.0.')
  schedule.advance()
  nowMs = 30_000
  expect(schedule.minutesLeft()).toBe(2.5)
  nowMs = 500_000
  expect(schedule.minutesLeft()).toBe(2)
  schedule.advance()
  expect(schedule.minutesLeft()).toBe(2)
  nowMs = 560_000
  expect(schedule.minutesLeft()).toBe(1)
})
