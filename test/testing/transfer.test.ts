// With `realTime: false`, a transfer to a ready node needs no time, so it settles without `advance`.
import { expect, it } from 'vitest'
import { testCluster } from '../../src/testing/index.ts'

const outage = (begin, end, duration) => async (cluster, name, client) => {
  await cluster[begin](name)
  await client.put('missed', 'yes')
  await cluster.advance(duration)
  await cluster[end](name)
}

it.each([
  ['has just started', () => {}],
  ['has just restarted', (cluster, name) => cluster.restart(name)],
  ['was down for a second', outage('kill', 'restart', '1s')],
  ['was down for a minute', outage('kill', 'restart', '1m')],
  ['was partitioned for five seconds', outage('partition', 'heal', '5s')],
  ['was partitioned for a minute', outage('partition', 'heal', '1m')],
])('leadership moves to a node that %s, and back', async (_, prepare) => {
  for (const seed of [1, 2, 3, 4]) {
    await using cluster = await testCluster({ seed, realTime: false })
    const { leader } = cluster
    const target = leader === 'n1' ? 'n2' : 'n1'
    const client = cluster.client()
    const first = client.put('k', 'v')
    await cluster.advance('1s')
    await first
    await prepare(cluster, target, client)
    for (const to of [target, leader]) {
      let outcome = 'pending'
      client.transferLeadership(to).then(
        () => (outcome = 'done'),
        (error) => (outcome = error),
      )
      await cluster.settled()
      expect([outcome, cluster.leader]).toEqual(['done', to])
    }
  }
})
