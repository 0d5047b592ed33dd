// A stream stops when its client loses the permission. A watch passes on every call, and frees its slot at the end.
import { describe, expect, it, vi } from 'vitest'
import { checkedCopy, checkedEntries, guardedSink, handleWithCleanup } from '../../src/node/auth/guarded-streams.ts'

const DENIED = new Error('denied')

it.each([0, 1, 2])('a listing and a copy deliver nothing after %i permitted parts', async (permitted) => {
  const checker =
    (left = permitted) =>
    () =>
      left-- > 0 ? undefined : DENIED
  const entries = checkedEntries({ next: async () => 'part' }, checker())
  const chunks = checkedCopy({ chunks: () => ['part', 'part', 'part'] }, checker()).chunks()
  for (let count = 0; count < permitted; count++)
    expect([await entries.next(), (await chunks.next()).value]).toEqual(['part', 'part'])
  await expect(entries.next()).rejects.toBe(DENIED)
  await expect(chunks.next()).rejects.toBe(DENIED)
})

describe.each([
  ['onInitial', [['item']], false],
  ['onSync', [7], false],
  ['onEvents', [7, ['event'], true], false],
  ['onProgress', [7, 9], false],
  ['onCompacted', [7], true],
  ['onLagging', [7], true],
  ['onFailure', [DENIED], true],
])('%s', (method, args, isEnd) => {
  it.each([undefined, true, false])('reaches a sink that returns %s', (returned) => {
    const [call, leave] = [vi.fn(() => returned), vi.fn()]
    expect(guardedSink({ [method]: call }, leave)[method](...args)).toBe(isEnd ? undefined : returned !== false)
    expect([call.mock.calls, leave.mock.calls.length]).toEqual([[args], Number(isEnd)])
  })

  it('pauses and reports a sink that throws, or throws if nobody handles faults', () => {
    const fail = () => {
      throw DENIED
    }
    const onFault = vi.fn()
    expect(guardedSink({ [method]: fail }, () => {}, onFault)[method](...args)).toBe(isEnd ? undefined : false)
    expect(onFault.mock.calls).toEqual([[DENIED]])
    expect(() => guardedSink({ [method]: fail }, () => {})[method](...args)).toThrow(DENIED)
  })
})

it.each(['resume', 'report', 'reached', 'cancel'])('%s reaches a watch once it has begun', (method) => {
  const [call, leave] = [vi.fn(), vi.fn()]
  for (const begun of [undefined, { [method]: call }]) handleWithCleanup(leave, () => begun)[method]()
  expect([call.mock.calls.length, leave.mock.calls.length]).toEqual([1, method === 'cancel' ? 2 : 0])
})
