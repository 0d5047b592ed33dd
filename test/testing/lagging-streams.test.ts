// Which streams a follower ends when it keeps applying entries, but is far behind.
import { expect, onTestFinished, test, vi } from 'vitest'
import { memoryPorts } from '../../src/client/connection/memory-endpoints.ts'
import { Cancellation } from '../../src/client/connection/transport.ts'
import { QuorateNode } from '../../src/node/quorate-node.ts'
import { testCluster } from '../../src/testing/index.ts'

const REQUIRED = { 'quorate-require-leader': 'true' }

async function world() {
  const cluster = await testCluster({ nodes: 1, seed: 1, realTime: false })
  const { transport } = memoryPorts(cluster.endpoints, {})!
  const nodeInfo = Reflect.get(QuorateNode.prototype, 'nodeInfo')
  const state = { isLagging: false }
  const spy = vi.spyOn(QuorateNode.prototype, 'nodeInfo').mockImplementation(function () {
    return { ...nodeInfo.call(this), ...state }
  })
  onTestFinished(() => cluster.close().then(() => spy.mockRestore()))
  const open = async (path, headers) => {
    const request = { endpoint: cluster.endpoints[0], method: 'GET', path, headers, cancellation: new Cancellation() }
    const { status, body } = await transport.stream(request)
    const stream = { status, text: '' }
    const read = async () => {
      for await (const chunk of body) stream.text += Buffer.from(chunk).toString()
    }
    read().catch(() => {}) // The cluster breaks the open streams when it closes.
    return stream
  }
  const write = async (key) => {
    for (let second = 0; second < 7; second++)
      await cluster
        .client()
        .put(key, '')
        .then(() => cluster.advance(1_000))
  }
  return { state, open, write }
}

test.each([
  ['a busy watch', '/v1/watch?key=busy', {}],
  ['a busy watch with heartbeats', '/v1/watch?key=busy', { 'quorate-heartbeat': 'true' }],
  ['an idle watch', '/v1/watch?key=idle', {}],
  ['an observer', '/v1/elections/boss?watch', {}],
])('%s ends, and is rejected, only if it requires a leader', async (_, path, headers) => {
  const { state, open, write } = await world()
  const [strict, plain] = [await open(path, { ...headers, ...REQUIRED }), await open(path, headers)]
  await write('busy')
  expect(strict.text).not.toContain('TOO_STALE')
  state.isLagging = true
  plain.text = ''
  await write('busy')
  expect(strict.text).toContain('TOO_STALE')
  expect(plain.text).toMatch(/event: (?:put|progress)/)
  expect(plain.text).not.toContain('TOO_STALE')
  const statuses = [(await open(path, { ...headers, ...REQUIRED })).status, (await open(path, headers)).status]
  expect(statuses).toEqual([503, 200])
})
