// How the status of a purge combines the previous copies that members and other machines report.
import { expect, test, vi } from 'vitest'
import { purgeStatus, searchMembers } from '../../src/node/purge/purge-status.ts'

const copy = (machine, path = '/data/old') => ({ store: 'orders', machine, path })

/** Of the members, n1 is the node itself, n2 responds, and the others do not. */
const partsOf = (names, previousCopies = (name) => [copy(name)]) => ({
  clock: { now: () => 0 },
  states: { current: { purges: { lastIndex: 1 } } },
  reads: { confirm: (_options, done) => done({}) },
  roster: { self: { id: 'n1' }, members: names.map((name) => ({ id: name, name })) },
  eraser: { progress: async () => ({ erasedIndex: 1, previousCopies: previousCopies('n1'), storeNodes: [] }) },
  transport: {
    async control(id) {
      if (id !== 'n2') throw new Error('no response')
      return { erasedIndex: 1, previousCopies: previousCopies(id), storeNodes: [{ store: 'orders', id: 'a' }] }
    },
  },
})
const REQUEST = { timeoutMs: 4_000, waits: false }

test('a search lists the copies of the members that respond, and names the others', async () => {
  expect(await searchMembers(partsOf(['n1', 'n2', 'n3']), 1_000)).toEqual({
    previousCopies: [copy('n1'), copy('n2')],
    uncheckedMachines: ['n3'],
    storeNodes: [{ store: 'orders', id: 'a', machine: 'n2' }],
  })
})

test("a store's status adds the copies on other machines, once each", async () => {
  const found = { previousCopies: [copy('n2'), copy('n2', '/data/older'), copy('n3')], uncheckedMachines: ['n4'] }
  const searchMachines = vi.fn(async () => found)
  expect(await purgeStatus({ ...partsOf(['n1', 'n2']), searchMachines }, REQUEST)).toMatchObject({
    complete: true,
    previousCopies: [copy('n1'), ...found.previousCopies],
    uncheckedMachines: ['n4'],
  })
  expect(searchMachines).toHaveBeenCalledExactlyOnceWith(2_000)
})

test.each([
  ['main', undefined],
  ['another store', async () => ({ previousCopies: [], uncheckedMachines: [] })],
])('the status of %s omits empty lists', async (_, searchMachines) => {
  expect(await purgeStatus({ ...partsOf(['n1'], () => []), searchMachines }, REQUEST)).toStrictEqual({
    complete: true,
    members: [{ name: 'n1', state: 'erased' }],
  })
})
