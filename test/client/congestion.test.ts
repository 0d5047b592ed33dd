// Tests that the retries of a fleet do not keep a cluster overloaded, and that their backoff does not delay recovery.
import { expect, test } from 'vitest'
import { Prng } from '../../src/lib/prng.ts'
import { seedsOr } from '../support/seed.ts'
import { ENDPOINTS, slowWorld } from './slow-world.ts'

const onProblem = () => {}

function join(world, name) {
  const client = world.client({}, name)
  const registration = client.keepRegistered(`services/${name}`, 'address', { onProblem })
  const mirror = client.mirror('config/', { waitForCluster: true, onProblem })
  return () => registration.isRegistered && mirror.isCurrent
}

test.each(seedsOr(3))('a fleet that overloads the cluster settles, seed %i', async (seed) => {
  const prng = new Prng(`congestion ${seed}`)
  const world = await slowWorld(`congestion ${seed}`)
  world.requestMs = 3_000
  const fleet = Array.from({ length: 20 }, (_, at) => join(world, `client ${at}`))
  const unhealthy = () => fleet.filter((isHealthy) => !isHealthy()).length
  for (const phase of ['starting', 'running']) {
    world.requestMs = 3_000
    await world.pass(prng.between(30_000, 60_000))
    expect(unhealthy()).toBeGreaterThan(fleet.length / 2)
    // The cluster serves about 0.7 requests per client and second. An idle client sends 0.22.
    world.requestMs = prng.between(65, 75)
    await world.pass(90_000)
    expect(unhealthy(), `overloaded while ${phase}`).toBe(0)
  }
})

test.each(seedsOr(3))('clients recover within 20 s, although a node stays silent, seed %i', async (seed) => {
  const prng = new Prng(`silence ${seed}`)
  const world = await slowWorld(`silence ${seed}`)
  const fleet = []
  for (let at = 0; at < 40; at++) {
    // Half of them start during the outage.
    if (at === 20) world.isSilent = () => true
    fleet.push(join(world, `client ${at}`))
    await world.pass(prng.between(0, 2_000))
  }
  await world.pass(prng.between(0, 30_000))
  world.isSilent = (endpoint) => endpoint === ENDPOINTS[0]
  await world.pass(20_000)
  expect(fleet.flatMap((isHealthy, at) => (isHealthy() ? [] : [at]))).toEqual([])
})

test.each(seedsOr(3))('registrations outlast an outage after which a node stays silent, seed %i', async (seed) => {
  const prng = new Prng(`outage ${seed}`)
  const world = await slowWorld(`outage ${seed}`)
  for (let at = 0; at < 30; at++) {
    join(world, `client ${at}`)
    await world.pass(prng.between(500, 1_000))
  }
  Object.assign(world, { isStalled: true, isSilent: () => true })
  await world.pass(prng.between(5_000, 60_000))
  Object.assign(world, { isStalled: false, isSilent: (endpoint) => endpoint === ENDPOINTS[0], received: [] })
  await world.pass(30_000)
  expect(world.received).toContain('lease-keep-alive')
  expect(world.received).not.toContain('lease-grant')
})

test("the application's calls still try every node and fail after five seconds", async () => {
  const world = await slowWorld()
  const client = world.client()
  world.isSilent = () => true
  for (let count = 0; count < 4; count++) {
    const startedMs = world.clock.now()
    await expect(world.settle(client.get('a'))).rejects.toMatchObject({ attempts: 3 })
    expect(world.clock.now() - startedMs).toBeLessThan(5_200)
  }
})

test('a busy process looks for the response before it sends a request again', async () => {
  const world = await slowWorld()
  world.requestMs = 2_200
  const reading = world.client().get('a')
  await world.pass(100)
  world.clock.stall(2_000)
  await world.settle(reading)
  expect(world.sent).toHaveLength(1)
})
