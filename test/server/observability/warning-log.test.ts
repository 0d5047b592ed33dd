// The warnings that a node remembers for `doctor`.
import { expect, it, onTestFinished, vi } from 'vitest'
import { DAY_MS } from '../../../src/lib/duration.ts'
import { WarningLog } from '../../../src/server/observability/warning-log.ts'

function open() {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => vi.useRealTimers())
  const passed = []
  const methods = ['debug', 'info', 'warn', 'error'].map((level) => [level, (...args) => passed.push([level, ...args])])
  const log = WarningLog.of({ ...Object.fromEntries(methods), level: 'warn' })
  return { log, logger: log.logger, passed, texts: () => log.list().map(({ text }) => text) }
}

it('passes every line on, and keeps warnings and errors with their cause but no other field', () => {
  const { log, logger, passed, texts } = open()
  logger.debug({}, 'a')
  logger.info({}, 'b')
  logger.warn({}, 'c')
  logger.error({ error: new Error('EACCES'), key: 'secret' }, 'd')
  logger.warn({ reason: 'full' }, 'e is full')
  expect(passed.map(([level]) => level)).toEqual(['debug', 'info', 'warn', 'error', 'warn'])
  expect(texts()).toEqual(['c', 'd (EACCES)', 'e is full'])
  expect([WarningLog.of(logger), logger.level]).toEqual([log, 'warn'])
})

it('counts lines that differ only in their numbers as one, but tells members apart', () => {
  const { log, logger } = open()
  log.endStartup()
  for (const text of ['n1 lags by 5ms', 'n2 lags by 5ms', 'n1 lags by 170ms']) {
    logger.warn({}, text)
    vi.advanceTimersByTime(10)
  }
  expect(log.list()).toEqual([
    { text: 'n2 lags by 5ms', count: 1, ageMs: 20, startup: false },
    { text: 'n1 lags by 170ms', count: 2, ageMs: 10, startup: false },
  ])
})

it('keeps the first warnings of the start permanently, and the latest ones for a day', () => {
  const { log, logger, texts } = open()
  for (const letter of 'abcdefg') logger.warn({}, letter)
  log.endStartup()
  for (const letter of 'hijklmnao') logger.warn({}, letter.repeat(letter === 'o' ? 600 : 1))
  expect(texts().join('')).toBe(`bcdefahijklmn${'o'.repeat(500)}`)
  vi.advanceTimersByTime(DAY_MS)
  expect(log.list()).toMatchObject(Array.from('bcdefa', (text) => ({ text, startup: true })))
})

it('classifies a warning by its topic and not by its wording, and does not log the topic', () => {
  const { log, logger, passed } = open()
  logger.warn({ topic: 'routine', peer: 'n2' }, 'a')
  logger.error({ topic: 'disk-space', free: 1 }, 'b')
  logger.warn({}, 'cannot reach n2 at 10.0.0.2:7701; renew it')
  expect(log.list().map(({ text, topic }) => [text[0], topic])).toEqual([
    ['b', 'disk-space'],
    ['c', undefined],
  ])
  expect(passed.map(([, fields]) => fields)).toEqual([{ peer: 'n2' }, { free: 1 }, {}])
})
