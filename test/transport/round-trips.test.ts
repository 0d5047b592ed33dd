// Tests the round-trip estimate and the schedule of pings, in virtual time.
import { expect, test } from 'vitest'
import { Prng } from '../../src/lib/prng.ts'
import { FRAME } from '../../src/transport/frame.ts'
import { TRANSPORT_LIMITS } from '../../src/transport/limits.ts'
import { PingedConnection, PingSchedule } from '../../src/transport/pings.ts'
import { seedsOr } from '../support/seed.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

const PONG = { type: FRAME.pong, header: Buffer.alloc(0), body: Buffer.alloc(0) }

/** A connection whose pongs take `roundTripMs`, and do not arrive before `pausedUntilMs`. */
function pingedLink(roundTripMs: number) {
  const clock = new VirtualClock()
  const schedule = new PingSchedule(clock, TRANSPORT_LIMITS)
  const link = { clock, schedule, roundTripMs, pausedUntilMs: 0, pings: 0, highestMs: 0 }
  const deliver = (): void => {
    if (clock.now() < link.pausedUntilMs) return void clock.after(link.pausedUntilMs - clock.now(), deliver)
    pinged.onPong(PONG)
    if (pinged.isRising) schedule.hurry()
    link.highestMs = Math.max(link.highestMs, pinged.roundTrips.estimateMs!)
  }
  const pinged = new PingedConnection(clock, () => {
    link.pings++
    clock.after(link.roundTripMs, deliver)
  })
  schedule.add(pinged)
  return Object.assign(link, { pinged })
}

test('a single pause does not raise the estimate, whenever it starts and however long it lasts', () => {
  for (const seed of seedsOr(300)) {
    const random = new Prng(seed)
    const link = pingedLink(1)
    link.clock.advance(10 + random.below(3_000))
    if (random.chance(1, 2)) link.schedule.noteBytes(TRANSPORT_LIMITS.bulkBytes)
    link.clock.advance(random.below(2_500))
    const pauseMs = random.below(4_000)
    if (random.chance(1, 2)) link.pausedUntilMs = link.clock.now() + pauseMs
    else link.clock.stall(pauseMs)
    link.clock.advance(10_000)
    expect(link.highestMs, `seed ${seed}`).toBeCloseTo(1)
  }
})

test.each([
  ['bulk data of this node', true, 1_100],
  ['other traffic', false, 2_000],
])('the estimate follows a queue that is filled by %s, and drops when it drains', (_what, isOwn, withinMs) => {
  const link = pingedLink(150)
  link.clock.advance(5_001)
  expect(link.pinged.roundTrips.estimateMs).toBe(150)
  link.roundTripMs = 450
  if (isOwn) link.schedule.noteBytes(1_000_000)
  link.clock.advance(withinMs)
  expect(link.pinged.roundTrips.estimateMs).toBe(450)
  link.roundTripMs = 150
  link.clock.advance(1_500)
  expect(link.pinged.roundTrips.estimateMs).toBe(150)
})

test('an idle node returns to one ping per second, and stops without connections', () => {
  const link = pingedLink(1)
  link.schedule.noteBytes(1_000_000)
  link.clock.advance(5_500)
  link.pings = 0
  link.clock.advance(10_000)
  expect(link.pings).toBe(10)
  link.schedule.remove(link.pinged)
  expect(link.clock.timerCount).toBe(0)
})

test('a pong without a ping is invalid', () => {
  expect(() => new PingedConnection(new VirtualClock(), () => {}).onPong(PONG)).toThrow('without a ping')
})

test.each([50, 100])('pings and keepalives are sent with heartbeats of %i ms, and also without any', (heartbeatMs) => {
  const { clock, schedule } = pingedLink(1)
  const times = []
  schedule.add({ keepAlive: () => times.push(clock.now()) })
  clock.advance(7)
  const heartbeats = []
  for (let ms = 0; ms < 5_000; ms += heartbeatMs) {
    heartbeats.push(clock.now())
    schedule.piggyback()
    clock.advance(heartbeatMs)
  }
  expect(times.map((ms) => heartbeats.includes(ms))).toEqual([true, true, true, true, true])
  clock.advance(5_000)
  expect(times).toHaveLength(10)
})
