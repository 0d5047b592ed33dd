// Tests the clock skew check of `quorate doctor`.
import { expect, it, onTestFinished } from 'vitest'
import { clocks } from '../../src/cli/doctor/checks/clocks.ts'
import { ok, ScriptedCluster } from '../support/scripted-node.ts'
import { run } from './data-harness.ts'

const HOUR_MS = 3_600_000
const wrong = (...ahead) =>
  clocks({
    answering: ahead.map((aheadMs, at) => ({ endpoint: '', status: { name: `n${at + 1}` }, aheadMs })),
  }).map(({ what }) => what)

it.each([
  ['all agree', [400, -300, 900], []],
  ['one is behind', [0, -HOUR_MS, 200], ['the clock of n2 is 1h behind']],
  ['one of two is ahead', [0, 24 * HOUR_MS], ['the clock of n2 is 1d ahead']],
  ['one of four is behind', [0, 0, 0, -20_000], ['the clock of n4 is 20s behind']],
  ['that of this machine is wrong', [HOUR_MS, HOUR_MS, HOUR_MS], ['the clock of this machine is 1h behind']],
  ['there is one node', [-HOUR_MS], ['the clocks of n1 and this machine differ by 1h']],
  ['a node of an older release tells no time', [undefined, 0, 0], []],
])('%s', (_, ahead, expected) => {
  expect(wrong(...ahead)).toEqual(expected)
})

it('reads the clocks from the responses of the nodes', async () => {
  const cluster = await ScriptedCluster.start(['n1', 'n2', 'n3'])
  onTestFinished(() => cluster[Symbol.asyncDispose]())
  for (const node of cluster.nodes)
    node.step = (request, response, socket) => {
      // The header has a resolution of one second, so the skew is in the middle of a minute.
      const aheadMs = node.name === 'n2' ? -HOUR_MS - 90_000 : 0
      response.setHeader('Date', new Date(Date.now() + aheadMs).toUTCString())
      ok()(request, response, socket)
    }
  const { stdout } = await run(['doctor', '--endpoints', cluster.endpoints.join(',')])
  expect(stdout.toString()).toContain('the clock of n2 is 1h 1m behind')
})
