// What initial members know about each other, which lets them distinguish an empty data directory from a restart.
import { afterEach, describe, expect, it } from 'vitest'
import { MemberRequests } from '../../src/node/cluster/member-requests.ts'
import { parseDiscoveryResponse } from '../../src/node/members/discovery.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

const [n1, n3] = ['n1', 'n3'].map((name, at) => ({ id: `${at}`.padEnd(16, 'a'), name, peer: `${name}:7701` }))

/** What n1 reports about n3. `known` is the incarnation that n1 has registered for it. */
function placeOf(known: string | undefined, incarnation: string | undefined): string | undefined {
  const requests = new MemberRequests({
    clusterId: '',
    roster: { self: n1, members: [n1, n3], configuration: {} },
    registry: { get: (id: string) => (id === n3!.id ? known : undefined) },
    transport: { hello: () => undefined },
    isFormed: () => true,
  })
  return parseDiscoveryResponse(requests.introduction('n3', { id: n3!.id, incarnation }))?.place
}

describe('a member of a running cluster', () => {
  it.each([
    ['has never come', undefined, undefined, 'expected'],
    ['is restarted before all others have registered it', 'a', 'a', 'expected'],
    ['has begun before this one has registered it', undefined, 'a', 'expected'],
    ['has lost its directory', 'a', undefined, 'taken'],
    ['has begun anew with an empty directory', 'a', 'b', 'taken'],
  ])('reports the name status of an initial member that %s', (_, known, incarnation, place) => {
    expect(placeOf(known, incarnation)).toBe(place)
  })
})

describe('an initial member', () => {
  let cluster: MemoryCluster
  afterEach(() => cluster.close())

  it('announces its incarnation to members that have not registered it, such as later joiners', async () => {
    cluster = await MemoryCluster.started(3)
    await cluster.advance(1_000)
    const { members } = cluster.disk('n1').registry
    const { own } = cluster.disk('n3').registry
    expect(members.get(cluster.idOf('n3'))).toBe(own)
    await cluster.stop('n1')
    members.clear()
    await cluster.start('n1')
    await cluster.until(() => members.get(cluster.idOf('n3')) === own)
  })
  it('finds members that have moved, even before it is registered', async () => {
    cluster = new MemoryCluster(3)
    const moved = cluster.members.map((member) =>
      member.name === 'n3' ? { ...member, peer: '127.0.0.1:9999' } : member,
    )
    cluster.disk('n2').memberStore.members = moved
    cluster.cut('n1', 'n3')
    for (const { name } of cluster.members) await cluster.start(name)
    await cluster.until(() => cluster.disk('n1').memberStore.members?.[2]?.peer === '127.0.0.1:9999')
    expect(cluster.disk('n1').registry.isRegistered).toBe(false)
    cluster.mend('n1', 'n3')
    await cluster.until(() => cluster.leader !== undefined)
  })
})
