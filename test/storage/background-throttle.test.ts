// Tests the pause lengths of BackgroundThrottle, and stopping it.
import { expect, it } from 'vitest'
import { BackgroundThrottle } from '../../src/storage/background-throttle.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

/** Returns the length of the pause in virtual milliseconds. */
async function measure(clock: VirtualClock, rest: Promise<void>): Promise<number> {
  const beganMs = clock.now()
  const ended = rest.then(() => clock.now() - beganMs)
  await clock.drain()
  while (clock.timerCount > 0) {
    clock.advance(1)
    await clock.drain()
  }
  return await ended
}

it.each([
  ['in proportion to the slice', 20, undefined, undefined, 80],
  ['for at most the given time', 20, 1, 30, 30],
  ['for a minute after the process was suspended for an hour', 3_600_000, undefined, undefined, 60_000],
  ['for a millisecond after a slice that took no time', 0, undefined, undefined, 1],
  ['for the shortest time where the longest is shorter still', 20, 2, -5, 2],
])('pauses %s', async (_name, sliceMs, msMin, msMax, expected) => {
  const clock = new VirtualClock()
  const work = new BackgroundThrottle(clock, 4)
  expect(await measure(clock, work.pauseAfter(sliceMs, msMin, msMax))).toBe(expected)
  expect(work.isStopped).toBe(false)
})

it('ends the current pause when stopped, and skips later ones', async () => {
  const clock = new VirtualClock()
  const work = new BackgroundThrottle(clock, 4)
  const rest = work.pauseAfter(1_000)
  expect(clock.timerCount).toBe(1)
  work.stop()
  expect(await measure(clock, rest)).toBe(0)
  expect(clock.timerCount).toBe(0)
  expect(work.isStopped).toBe(true)
  expect(await measure(clock, work.pauseAfter(1_000))).toBe(0)
})
