// A running node can increment its start number. Peers that were unavailable learn the new number from its hello, and
// can then reject an older copy.
import { afterEach, expect, it } from 'vitest'
import { peerHelloOf } from '../../src/server/start-node.ts'
import { openStarts } from '../../src/storage/start-registry.ts'
import { SimulatedFileSystem } from '../../src/testing/simulated-file-system.ts'
import { RecordingHandlers, TestCluster, until } from './support/network.ts'

let cluster: TestCluster
afterEach(() => cluster?.close())

it('a peer that was unavailable receives the renewed start number in the hello', async () => {
  cluster = await TestCluster.open(2)
  const starts = await openStarts(new SimulatedFileSystem(), '/starts', (bytes) => new Uint8Array(bytes))
  const directory = { starts, incarnations: { own: '1'.repeat(32) }, identity: { foundedVersion: 1 } }
  const hello = peerHelloOf(cluster.members[0]!, 7, '', directory)
  await cluster.start(1, { hello })

  const heard: number[] = []
  const handlers = new RecordingHandlers()
  handlers.admit = ({ start }) => void heard.push(start!.number)
  const away = await cluster.start(2, { handlers })
  await until('n1 is connected', () => handlers.up.size === 1)
  expect(new Set(heard)).toEqual(new Set([1]))
  await away.transport.close()

  await starts.renew()
  heard.length = 0
  await cluster.start(2, { handlers })
  await until('n1 is connected again', () => heard.length > 0)
  expect(new Set(heard)).toEqual(new Set([2]))
})
