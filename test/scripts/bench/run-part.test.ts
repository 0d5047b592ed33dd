// A part that throws, hangs or has no time left becomes a failure, and keeps what it has measured.
import { expect, onTestFinished, test, vi } from 'vitest'
import { runPart } from '../../../scripts/bench/run-part.ts'

async function resultOf(run, leftMs = 10_000) {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const result = runPart(
    { name: 'part', budgetSeconds: () => 1, run },
    { deadlineMs: performance.now() + leftMs, progress() {} },
  )
  await vi.runAllTimersAsync()
  return result
}

test('an error is a failure', async () => {
  expect((await resultOf(() => Promise.reject(new Error('it broke')))).failures).toEqual(['Error: it broke'])
})

test('a part that hangs is abandoned, and cannot take another step', async () => {
  const run = vi.fn((_context) => new Promise(() => {}))
  expect((await resultOf(run)).failures).toEqual(['it exceeded its limit of 10 s'])
  expect(() => run.mock.calls[0][0].progress('next')).toThrow('abandoned')
})

test('a part that returns shortly after its limit keeps its tables', async () => {
  const result = await resultOf(() => new Promise((resolve) => setTimeout(resolve, 11_000, { tables: ['kept'] })))
  expect(result).toEqual({ tables: ['kept'], failures: ['it exceeded its limit of 10 s'] })
})

test('no part starts after the deadline', async () => {
  const run = vi.fn()
  expect((await resultOf(run, 0)).failures).toEqual([expect.stringContaining('no time was left')])
  expect(run).not.toHaveBeenCalled()
})
