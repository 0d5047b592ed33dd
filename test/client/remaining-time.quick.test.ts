// Tests that a lease's TTL counts from its request, and that a retried write's timeout counts from the original call.
import { expect, test } from 'vitest'
import { decodeBatchRequest, encodeBatchResponse } from '../../src/api/codec/batch-codec.ts'
import { Timing } from '../../src/client/connection/timing.ts'
import { writeInTwoPhases } from '../../src/client/sessions/large-results.ts'
import { Client } from '../../src/client/index.ts'
import { Prng } from '../../src/lib/prng.ts'
import { BATCH_TYPE } from '../support/batch-responses.ts'
import { FakeTransport, neverResponds, type FakeEndpoint } from '../support/fake-transport.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

test('a slow keep-alive response does not extend the lease', async () => {
  const clock = new VirtualClock()
  let answers = 0
  const node: FakeEndpoint = async (request) => {
    const [command] = decodeBatchRequest(request.body!)
    if (++answers > 2 || command === undefined || !('lease' in command)) return neverResponds(request)
    if (answers === 2) await new Promise<void>((resolve) => void clock.after(2_500, resolve))
    const result = { kind: 'lease', revision: 1, lease: command.lease, ttlMs: 9_000 } as const
    return { status: 200, headers: BATCH_TYPE, body: encodeBatchResponse([{ kind: 'result', result }]) }
  }
  const client = new Client(
    { endpoints: 'http://a:1' },
    { transport: new FakeTransport({ 'http://a:1': node }), clock },
  )
  const granting = client.lease({ ttlMs: 9_000 })
  await clock.drain()
  const { signal } = await granting
  const passed = async (untilMs: number) => {
    for (; clock.now() < untilMs; await clock.drain()) clock.advance(50)
    return signal.aborted
  }
  // The renewal was sent at 2,700 ms, and 10% of the TTL is kept as a margin.
  expect([await passed(10_700), await passed(10_900)]).toEqual([false, true])
})

test('a write retried after contention gets only the remaining time', async () => {
  const clock = new VirtualClock()
  const asked: (number | undefined)[] = []
  const tooLarge = { result: { kind: 'refused', revision: 1, reason: 'result-too-large' }, attempts: 1 } as const
  const absent = { kind: 'range', revision: 1, entries: [], count: 0, isMore: false } as const
  const answered = async (options: { readonly timeoutMs?: number | undefined }) => {
    asked.push(options.timeoutMs)
    await new Promise<void>((resolve) => void clock.after(1_000, resolve))
  }
  const writer = {
    context: { clock, timing: new Timing(clock, new Prng('timing'), 5_000), prng: new Prng('again') },
    writeWithoutSession: async (_command: unknown, options: object) => {
      await answered(options)
      return { result: { kind: 'txn', revision: 1, succeeded: true, results: [absent] }, attempts: 1 }
    },
    writeInSession: async (_command: unknown, options: object) => {
      await answered(options)
      return tooLarge
    },
  }
  const command = { op: 'delete', key: 'k', condition: { kind: 'none' }, wantsPrevious: true } as const
  const writing = expect(
    writeInTwoPhases(writer as never, command, { name: 'delete' }, clock.now()),
  ).rejects.toMatchObject({
    code: 'TIMEOUT',
    outcome: 'not-applied',
  })
  for (let at = 0; at < 200; at++, await clock.drain()) clock.advance(50)
  await writing
  expect(asked[0]).toBe(5_000)
  expect(asked).toEqual(asked.toSorted((a, b) => b! - a!))
  expect(asked.at(-1)).toBeLessThan(1_100)
})
