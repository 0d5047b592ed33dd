// Tests requests to a node that the caller knows only by its address.
import { randomBytes } from 'node:crypto'
import { afterEach, expect, it } from 'vitest'
import { systemClock } from '../../src/system-clock.ts'
import { isWaitingToJoin, SILENT } from '../../src/transport/discovery.ts'
import { TestCluster, until } from './support/network.ts'

let cluster: TestCluster
afterEach(() => cluster?.close())

it('a discovery connection is closed after a response or a rejection', async () => {
  cluster = await TestCluster.open(2)
  const [one, two] = [await cluster.start(1), await cluster.start(2)]
  const lasting = ['raft', 'append', 'forward'].length
  await until('both are connected', () => two.transport.stats()['connections_accepted'] === lasting)
  const { peer } = cluster.members[1]!
  await one.transport.introduce(peer, 'who?', 5_000)
  two.handlers.onControl = () => Promise.reject(new Error('not now'))
  await expect(one.transport.introduce(peer, 'who?', 5_000)).rejects.toThrow('not now')
  await until('nothing is left of the questions', () => two.proxy.pairs.size <= lasting)
})

it.each([[[]], [['a secret that the caller lacks']]])(
  'a node with the secrets %j tells any caller that it has no data',
  async (secrets) => {
    cluster = await TestCluster.open(1)
    const { handlers } = await cluster.start(1, { secrets })
    const caller = { name: 'probe', version: '1', secrets: [], clock: systemClock, logger: SILENT, random: randomBytes }
    const probe = () => isWaitingToJoin(caller, cluster.members[0]!.peer, 5_000)
    expect(await probe()).toBe(false)
    Object.assign(handlers, { isWaitingToJoin: () => true })
    expect(await probe()).toBe(true)
  },
)
