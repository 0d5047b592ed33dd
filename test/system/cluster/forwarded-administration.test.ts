// An administrative request reports its success, even if it removes or deposes a node on its own path.
import { afterEach, expect, it } from 'vitest'
import { LOCAL, RealCluster, until } from '../../support/real-cluster.ts'

let cluster
afterEach(() => cluster.close())

/** Sends one request to a follower of a settled cluster, and expects it to succeed. */
async function send(template: string) {
  const leader = await cluster.leader()
  const asked = cluster.nodes.findLast((node) => node !== leader)
  await until('the cluster has settled', async () => {
    const { members, clusterVersion } = JSON.parse((await asked.http('GET', '/v1/cluster')).text)
    return clusterVersion > 1 && members.every(({ lagEntries, reachable }) => reachable && lagEntries === 0)
  })
  const [method, path, body] = template.replace('LEADER', leader.name).replace('ASKED', asked.name).split(' ')
  const { status, text } = await asked.http(method, path, body)
  expect(status, `${template}: ${text}`).toBeLessThan(300)
  return text
}

it.each([
  ['DELETE /v1/members/LEADER', 2],
  ['DELETE /v1/members/ASKED', 2],
  ['DELETE /v1/members/LEADER,ASKED', 1],
  ['POST /v1/members/LEADER,ASKED/demote', 1],
  ['POST /v1/members/LEADER/distrust', 3],
  ['POST /v1/members/ASKED/distrust', 3],
])('%s', async (request, voters) => {
  cluster = await RealCluster.start({ bin: LOCAL })
  expect(JSON.parse(await send(request))).toMatchObject({ voters })
})

it('transfers of the leadership, and the end of an upgrade', async () => {
  cluster = await RealCluster.start({ bin: LOCAL })
  await send('POST /v1/leader/transfer {"to":"ASKED"}')
  await send('POST /v1/leader/transfer {}')
  await send('POST /v1/cluster/version {}')
})
