// How the process of a store handles requests that arrive late, twice, or while its node restarts.
import { expect, test, vi } from 'vitest'
import { startWith } from '../../../src/server/start-node.ts'
import { ChildControl } from '../../../src/stores/child-control.ts'

vi.mock('../../../src/server/start-node.ts', () => ({ startWith: vi.fn() }))

async function open(status = {}) {
  const [listen, changeMembers] = [vi.fn(async () => {}), vi.fn()]
  startWith.mockReset().mockResolvedValue({ node: { status: () => status, changeMembers }, listen, close() {} })
  const control = new ChildControl({ config: { initialCluster: ['s1.n1'] } })
  return { control, running: await control.start(), listen, changeMembers }
}

test('a node that restarts does not bootstrap again, but opens its port again', async () => {
  const { control, running, listen } = await open()
  await control.handle({ kind: 'listen' })
  await running.close()
  expect(await control.handle({ kind: 'report' })).toBeNull()
  await control.start()
  await control.handle({ kind: 'listen' })
  expect(startWith.mock.calls.map(([config]) => config.initialCluster)).toEqual([['s1.n1'], []])
  expect(listen).toHaveBeenCalledTimes(2)
})

test('opening the port is retried until it has succeeded once', async () => {
  const { control, listen } = await open()
  listen.mockRejectedValueOnce(new Error('EADDRINUSE'))
  await expect(control.handle({ kind: 'listen' })).rejects.toThrow('EADDRINUSE')
  for (let count = 0; count < 2; count++) await control.handle({ kind: 'listen' })
  expect(listen).toHaveBeenCalledTimes(2)
})

test('a request to open the port waits for the one that is in progress', async () => {
  const { control, listen } = await open()
  await Promise.all([control.handle({ kind: 'listen' }), control.handle({ kind: 'listen' })])
  expect(listen).toHaveBeenCalledTimes(1)
})

test.each([
  ['leader', 3, 1],
  ['leader', 4, 0],
  ['follower', 3, 0],
])('a %s in term %i executes %i removals that were decided in term 3', async (role, term, count) => {
  const { control, changeMembers } = await open({ role, term })
  await control.handle({ kind: 'remove', names: ['s1.n2'], term: 3 })
  expect(changeMembers).toHaveBeenCalledTimes(count)
})

/** The node s1.n1 of a store with the id `new` and the members s1.n1 and s1.n2. */
async function searcher() {
  startWith.mockReset().mockResolvedValue({ node: { members: () => [{ name: 's1.n1' }, { name: 's1.n2' }] } })
  const [call, warn] = [vi.fn(), vi.fn()]
  const setup = { config: { name: 's1.n1', clusterToken: 'new' }, store: { name: 's1' } }
  await new ChildControl(setup, { warn }, { call }).start()
  return { call, warn, search: startWith.mock.calls[0][3].searchMachines }
}

test('a search finds the copies that may be of its store, and the machines that have yet to set one aside', async () => {
  const { call, search } = await searcher()
  const previousCopies = ['s1', null, 's2'].map((store) => ({ store, machine: 'n2', path: `/data/${store}` }))
  const storeNodes = ['s1 new n1', 's1 old n2', 's1 new n3', 's1 old n3', 's2 other n4']
    .map((words) => words.split(' '))
    .map(([store, id, machine]) => ({ store, id, machine }))
  call.mockResolvedValue({ previousCopies, uncheckedMachines: ['n5'], storeNodes })
  expect(await search(500)).toEqual({
    previousCopies: previousCopies.slice(0, 2),
    uncheckedMachines: ['n5', 'n2', 'n3'],
  })
  expect(call.mock.calls[0][0]).toBeLessThan(500)
})

test('a search reports its own machine as unchecked if the supervisor fails or hangs', async () => {
  const { call, warn, search } = await searcher()
  call.mockRejectedValueOnce(new Error('not running')).mockReturnValueOnce(new Promise(() => {}))
  for (const reason of ['not running', 'does not respond']) {
    expect(await search(10)).toEqual({ previousCopies: [], uncheckedMachines: ['n1'] })
    expect(warn.mock.lastCall[0].error).toContain(reason)
  }
})
