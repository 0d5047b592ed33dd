// The simulated operators make no mistake that the cluster would rightly reject.
import { expect, it } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { SimulatedCluster } from './cluster.ts'
import { Operators } from './operators.ts'
import { drawSwarm, withFixedMembers } from './swarm.ts'

it('a damaged member does not restart after its name has gone to a new machine', async () => {
  const prng = new Prng(1)
  const swarm = withFixedMembers(drawSwarm(prng, { isCalm: true }), 3)
  const cluster = new SimulatedCluster({ ...swarm, members: { ...swarm.members, addEveryMs: 100 } }, prng)
  const operators = new Operators(cluster, prng)
  const { world, members } = cluster
  await cluster.prepare()
  for (const member of members) member.start()
  await world.run(60_000, () => members.every(({ node }) => node?.readiness().ok))

  const [damaged] = members
  // The damage is in a part that recovery does not read.
  damaged.crash('kill', 1_000)
  damaged.disk.isDamaged = true
  operators.start()
  await world.run(3_000)
  expect(cluster.everybody.filter(({ name }) => name === damaged.name)).toHaveLength(2)
  expect(damaged.state).toBe('dead')
})
