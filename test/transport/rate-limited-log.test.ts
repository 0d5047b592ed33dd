// Tests that a recurring problem is logged once per interval, with the number of suppressed messages.
import { expect, test } from 'vitest'
import { RateLimitedLog } from '../../src/transport/rate-limited-log.ts'
import { VirtualClock } from '../support/virtual-clock.ts'
import { RecordingLogger } from './support/network.ts'

test('logs each cause once per interval, independently of other causes', () => {
  const clock = new VirtualClock()
  const logger = new RecordingLogger()
  const log = new RateLimitedLog(logger, clock, 1_000)
  expect(log.warn('a', {}, 'first')).toBe(true)
  expect(log.warn('a', {}, 'second')).toBe(false)
  expect(log.warn('b', {}, 'other')).toBe(true)
  clock.advance(1_000)
  expect(log.warn('a', {}, 'third')).toBe(true)
  expect(logger.lines).toEqual(['first', 'other', 'third'])
  expect(logger.fields.at(-1)).toEqual({ repeated: 1 })
  clock.advance(1_000)
  log.warn('a', {}, 'fourth')
  expect(logger.fields.at(-1)).toEqual({})
})

test('logs a forgotten cause again immediately', () => {
  const logger = new RecordingLogger()
  const log = new RateLimitedLog(logger, new VirtualClock(), 1_000)
  log.warn('n1/x', {}, 'first')
  log.warn('n10/x', {}, 'another member')
  log.forget('n1/')
  log.warn('n1/x', {}, 'again')
  log.warn('n10/x', {}, 'not again')
  expect(logger.lines).toEqual(['first', 'another member', 'again'])
})

test('logs nothing when muted', () => {
  const logger = new RecordingLogger()
  const log = new RateLimitedLog(logger, new VirtualClock(), 1_000)
  log.mute()
  expect(log.warn('a', {}, 'first')).toBe(false)
  expect(logger.lines).toEqual([])
})
