// Automatic repair when several members have a wrong state.
import { expect, it, vi } from 'vitest'
import { Repair } from '../../src/node/integrity/repair.ts'

it('no member is told to discard its state while another is waiting for a snapshot', async () => {
  const control = vi.fn()
  const repair = new Repair({
    roster: { self: { id: 'n1' }, others: ['n2', 'n3', 'n4', 'n5'].map((id) => ({ id })), nameOf: (id) => id },
    transport: { hello: () => ({ version: '1.0.0' }), control },
    version: '1.0.0',
    isAutomatic: true,
  })
  const report = async (wrong, { isWaiting }) => {
    control.mockClear()
    await repair.onWrong({ kind: 'wrong', wrong, right: ['n1', 'n2', 'n3'], index: 1_024 }, isWaiting)
    return control.mock.calls.map(([member, request]) => `${request} ${member}`)
  }
  expect(await report(['n4', 'n5'], { isWaiting: false })).toEqual(['distrust n4'])
  expect(await report(['n5'], { isWaiting: true })).toEqual([])
  expect(await report(['n5'], { isWaiting: false })).toEqual(['distrust n5'])
})
