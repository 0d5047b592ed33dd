// The timeout of the supervisor's own requests to `main`.
import { expect, test } from 'vitest'
import { QuorateError } from '../../src/api/errors.ts'
import { MainStore } from '../../src/server/catalog/main-store.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

test('grows until a slow read succeeds, and shrinks when reads are fast again', async () => {
  const clock = new VirtualClock()
  const timeouts: number[] = []
  let readMs = 0
  const inspect = ({ timeoutMs }, _find, done) => {
    timeouts.push(timeoutMs)
    clock.advance(Math.min(readMs, timeoutMs))
    done(readMs > timeoutMs ? new QuorateError('TIMEOUT', 'too slow') : { found: 'read' })
  }
  const main = new MainStore({ unrestricted: { inspect } }, clock)
  const results: unknown[] = []
  for (readMs of [5_000, 5_000, 5_000, 5_000, 1, 1])
    results.push(await main.readInBackground().catch(({ code }) => code))
  expect(results).toEqual(['TIMEOUT', 'TIMEOUT', 'read', 'read', 'read', 'read'])
  expect(timeouts).toEqual([2_000, 4_000, 8_000, 10_000, 10_000, 2_000])
})
