// A node dials admitted peers that are not members yet, but only for a limited time.
import { expect, it } from 'vitest'
import { MemoryCluster } from '../support/memory-cluster.ts'

it('an unreachable provisional peer is forgotten after a minute', async () => {
  const cluster = await MemoryCluster.started(1)
  const guest = { id: '00000000000000f1', name: 'guest', peer: '127.0.0.1:7999' }
  const hello = { ...guest, boot: 1, incarnation: 'f'.repeat(32), url: '', version: '0.2.0', clusterVersionMax: 9 }
  const transport = cluster.network.transport(hello)
  await transport.start({
    admit: () => undefined,
    onConnection() {},
    onMessage() {},
    onRejected() {},
    onControl: async () => ({}),
  })
  // vitest.config.ts exposes the private fields of nodes.
  const contacts = () => cluster.node('n1').$roster.contacts.map(({ name }) => name)
  await cluster.advance(100)
  expect(contacts()).toEqual(['n1', 'guest'])
  await transport.close()
  cluster.clock.advance(59_000)
  expect(contacts()).toEqual(['n1', 'guest'])
  cluster.clock.advance(2_000)
  expect(contacts()).toEqual(['n1'])
  await cluster.close()
})
