// A token expires by cluster time, which must survive restarts even if the store has no lease, session or write.
import { afterEach, beforeEach, expect, it } from 'vitest'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { credentialsOf, tokenFor } from '../support/tokens.ts'

let cluster: MemoryCluster

beforeEach(async () => {
  cluster = await MemoryCluster.started(3)
  await cluster.advance(1_000)
})
afterEach(() => cluster.close())

function createTokens(ttls: Record<string, number>) {
  const changes = Object.entries({ root: 0, ...ttls }).flatMap(([name, ttlMs]) => [
    { kind: 'account', name, account: { roles: ['admin'] } },
    { ...tokenFor(name), token: { ...tokenFor(name).token, ttlMs } },
  ])
  return cluster.must(cluster.leader!, {
    op: 'auth',
    isFirst: true,
    changes: [...changes, { kind: 'mode', mode: 'enforce' }],
  })
}

const appliedIndex = () => cluster.node(cluster.leader!).status().appliedIndex
const acceptingNodes = (account) =>
  [...cluster.nodes.keys()].filter(
    (name) => cluster.node(name).nodeFor(credentialsOf(account)).client().account === account,
  )

async function crashAll() {
  const names = [...cluster.nodes.keys()]
  for (const name of names) cluster.crash(name)
  for (const name of names) await cluster.start(name)
  await cluster.until(() => cluster.leader !== undefined)
  await cluster.advance(200)
}

it('each token stays expired if all nodes crash just after its expiry, and then nothing more is written', async () => {
  await createTokens({ late: 8_000, early: 3_000 })
  await cluster.advance(3_200)
  await crashAll()
  expect([acceptingNodes('early').length, acceptingNodes('late').length]).toEqual([0, 3])
  await cluster.advance(5_000)
  await crashAll()
  expect(acceptingNodes('late')).toEqual([])
  const before = appliedIndex()
  await cluster.advance(12_000)
  expect(appliedIndex()).toBe(before)
})

it('a token expires although the nodes restart more often than its TTL', async () => {
  await createTokens({ shop: 14_000 })
  for (let restart = 0; restart < 3; restart++) {
    expect(acceptingNodes('shop')).toContain(cluster.leader)
    await cluster.advance(5_500)
    await crashAll()
  }
  expect(acceptingNodes('shop')).toEqual([])
})

it('a distant expiry causes no entries, because each node saves the time', async () => {
  await createTokens({ shop: 30 * 86_400_000 })
  await cluster.advance(6_000)
  const before = appliedIndex()
  await cluster.advance(18_000)
  expect(appliedIndex()).toBe(before)
  for (const name of cluster.nodes.keys()) expect(cluster.disk(name).timeStore.recovered.timeMs).toBeGreaterThan(19_000)
})
