// Tests that a discovery request holds its connection only until the response arrives.
import { afterEach, expect, it } from 'vitest'
import { TestCluster, until } from './support/network.ts'

let cluster: TestCluster
afterEach(() => cluster?.close())

it('a discovery connection is closed after a response or a rejection', async () => {
  cluster = await TestCluster.open(2)
  const [one, two] = [await cluster.start(1), await cluster.start(2)]
  await until('both are connected', () => one.handlers.up.size + two.handlers.up.size === 2)
  const lasting = two.proxy.pairs.size
  const { peer } = cluster.members[1]!
  await one.transport.introduce(peer, 'who?', 5_000)
  two.handlers.onControl = () => Promise.reject(new Error('not now'))
  await expect(one.transport.introduce(peer, 'who?', 5_000)).rejects.toThrow('not now')
  await until('nothing is left of the questions', () => two.proxy.pairs.size <= lasting)
})
