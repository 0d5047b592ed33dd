// The output and exit codes of `quorate purge` for previous copies and unavailable machines.
// test/system/cluster/store-copies.test.ts creates such copies on real processes.
import { expect, onTestFinished, test, vi } from 'vitest'
import { Client } from '../../src/client/client.ts'
import { json, ScriptedCluster } from '../support/scripted-node.ts'
import { run } from './data-harness.ts'

const COPY = { store: 'orders', machine: 'n2', path: '/data/old' }
const CHECK_AGAIN = /\nnot finished: check again with quorate purge --status .*\n$/

/** Runs `purge` against a node of the store, which reports the status `more`. */
async function purge(store, more, ...args) {
  await using cluster = await ScriptedCluster.start(['n1'])
  const name = store === 'main' ? 'n1' : `${store}.n1`
  cluster.nodes[0].store = store
  cluster.script(json(200, { complete: true, members: [{ name, state: 'erased' }], ...more }))
  const { exitCode, stdout, stderr } = await run(['purge', ...args, '--endpoints', cluster.endpoints[0]])
  return { exitCode, stdout: String(stdout), stderr }
}

test.each(['main', 'orders'])('the status of %s names its store, because it covers no other', async (store) => {
  expect(await purge(store, {}, '--status')).toEqual({
    exitCode: 0,
    stdout: `no purged value is left in the files of the store ${store} on n1\n`,
    stderr: '',
  })
  expect(JSON.parse((await purge(store, {}, '--status', '--json')).stdout)).not.toHaveProperty('warnings')
})

test.each(['main', 'orders'])('the status of %s fails while a previous copy exists', async (store) => {
  const { exitCode, stdout, stderr } = await purge(store, { previousCopies: [COPY] }, '--status', '--json')
  expect([exitCode, JSON.parse(stderr).error.code]).toEqual([1, 'INCOMPLETE'])
  expect(JSON.parse(stdout)).toMatchObject({
    complete: true,
    previousCopies: [COPY],
    warnings: [expect.stringContaining('/data/old on n2 is a previous copy of orders')],
  })
})

test('the status is incomplete while a machine that may have a copy does not respond', async () => {
  const unchecked = { uncheckedMachines: ['n3'] }
  const { exitCode, stdout } = await purge('orders', unchecked, '--status')
  expect([exitCode, stdout]).toEqual([5, expect.stringMatching(CHECK_AGAIN)])
  expect(stdout).toMatch(/^warning: n3 may have a previous copy of orders: .* run quorate doctor /)
  const asJson = await purge('orders', unchecked, '--status', '--json')
  expect(JSON.parse(asJson.stdout)).toMatchObject(unchecked)
})

test('a member that is down is not reported as erased', async () => {
  const members = [{ name: 'n1', state: 'unreachable' }]
  const { exitCode, stdout } = await purge('main', { complete: false, members }, '--status')
  expect([exitCode, stdout]).toEqual([5, expect.stringMatching(CHECK_AGAIN)])
  expect(stdout).toMatch(/^n1 is down or unreachable/)
})

test.each([
  ['orders', 1],
  ['main', 0],
])('with a copy of orders, the purge of a key in %s exits with %i', async (store, exitCode) => {
  const spy = vi.spyOn(Client.prototype, 'purge').mockImplementation(async function () {
    return Object.assign(await this.purgeStatus(), { revision: 1, currentRevision: null })
  })
  onTestFinished(() => spy.mockRestore())
  expect(await purge(store, { previousCopies: [COPY] }, 'a', '--force')).toMatchObject({
    exitCode,
    stdout: expect.stringMatching(/^warning: \/data\/old on n2 .*\nthe earlier values/),
  })
})
