// A timer that is set again for the rest of its time must not keep the clock of a test cluster from advancing.
import { expect, test } from 'vitest'
import { VirtualClock } from '../../src/testing/virtual-clock.ts'

test('a delay below the precision of the time still lets time pass', async () => {
  const clock = new VirtualClock(0)
  const startMs = clock.now()
  let firedAtMs
  clock.after(Number.EPSILON, () => (firedAtMs = clock.now()))
  await clock.advance(1)
  expect(firedAtMs).toBeGreaterThan(startMs)
})
