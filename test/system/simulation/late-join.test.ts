// A frozen node executes a lock's join after the client has retried it elsewhere and released the lock. The oracle must
// report that as a duplicate, unless the client has no sessions to prevent it.
import { expect, it } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { SimulatedCluster } from './cluster.ts'
import { simulatedClient } from './library-client.ts'
import { SimulatedHttp } from './simulated-http.ts'
import { drawSwarm, withFixedMembers } from './swarm.ts'

/** Takes and releases the lock while each node in turn is frozen. Resolves with the number of times it was granted. */
async function lockPastFrozenNodes(sessions: boolean): Promise<number> {
  const prng = new Prng(1)
  const cluster = new SimulatedCluster(withFixedMembers(drawSwarm(prng, { isCalm: true }), 3), prng)
  const { world, members, links, observer } = cluster
  const finish = async <T>(call: Promise<T>): Promise<T> => {
    let isSettled = false
    void Promise.allSettled([call]).then(() => (isSettled = true))
    expect(await world.run(60_000, () => isSettled)).toBe(true)
    return call
  }
  links.isQuiet = true
  await cluster.prepare()
  for (const member of members) member.start()
  await world.run(60_000, () => members.every(({ node }) => node?.readiness().ok))
  const client = simulatedClient(cluster, prng, new SimulatedHttp(cluster, prng), sessions)
  await finish(client.put('opens', 'the session'))
  for (const { name, host } of members) {
    host!.pause()
    const lock = await finish(client.lock(name, { timeoutMs: 20_000 }))
    await finish(lock.release({ timeoutMs: 20_000 }))
    host!.resume()
    await world.run(3_000)
    expect(world.violation?.message).toBeUndefined()
  }
  return observer.oracle.model.state.lastToken
}

it('a client with sessions joins once', async () => {
  expect(await lockPastFrozenNodes(true)).toBe(3)
})

it('a client without sessions may join again', async () => {
  expect(await lockPastFrozenNodes(false)).toBeGreaterThan(3)
})
