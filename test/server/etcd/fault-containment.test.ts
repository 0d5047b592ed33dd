// An exception in a connection handler is logged and closes that connection. The node and its other clients continue.
import { afterEach, expect, it, vi } from 'vitest'
import { EtcdServer } from '../../../src/server/etcd/server.ts'
import { EtcdWatchStream } from '../../../src/server/etcd/watch-stream.ts'
import { bytes, openNode } from './harness.ts'

const node = await openNode()
const other = node.open()
const key = bytes('k')

afterEach(() => vi.restoreAllMocks())

const inject = (prototype, method, message) =>
  vi.spyOn(prototype, method).mockImplementationOnce(() => {
    throw new TypeError(message)
  })

async function expectContained(message) {
  await expect.poll(() => JSON.stringify(node.logged)).toContain(message)
  expect((await other.call('KV/Put', { key })).header.revision).toBeGreaterThan(1)
}

it('closes a gRPC connection whose stream handler throws', async () => {
  inject(EtcdServer.prototype, 'nodeFor', 'injected into a new stream')
  const client = node.open()
  await expect(client.call('KV/Range', { key })).rejects.toThrow()
  await expect.poll(() => client.session.destroyed).toBe(true)
  await expectContained('injected into a new stream')
})

it('closes a gateway connection whose handler throws', async () => {
  inject(EtcdServer.prototype, 'nodeFor', 'injected into the gateway')
  const request = fetch(`http://127.0.0.1:${node.port}/v3/kv/range`, { method: 'POST', body: '{"key":"aw=="}' })
  await expect(request).rejects.toThrow()
  await expectContained('injected into the gateway')
})

it('applies a write although the delivery of its event throws', async () => {
  const watch = node.open().stream('Watch/Watch')
  watch.send({ create_request: { key } })
  await watch.next()
  inject(EtcdWatchStream.prototype, 'reserve', 'injected into apply')
  const closed = new Promise((resolve) => watch.stream.once('close', resolve))
  await other.call('KV/Put', { key })
  await closed
  await expectContained('injected into apply')
})
