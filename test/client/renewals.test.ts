// Background renewals share requests and log entries, and are spread over the nodes, without weakening leases.
import { expect, test } from 'vitest'
import { Prng } from '../../src/lib/prng.ts'
import { rotating } from '../support/cases.ts'
import { seedsOr } from '../support/seed.ts'
import { ENDPOINTS, slowWorld } from './slow-world.ts'

const isRenewal = ({ headers }) => 'quorate-renewal-delay' in headers

/** Also records the times at which the keep-alives of each lease reach the node. */
async function open(seed?) {
  const world = await slowWorld(seed)
  const renewedAt = new Map()
  const write = world.node.write.bind(world.node)
  world.node.write = (command, ...rest) => {
    if (command.op === 'lease-keep-alive' || command.op === 'lease-grant')
      renewedAt.set(command.lease, [...(renewedAt.get(command.lease) ?? []), world.clock.now()])
    write(command, ...rest)
  }
  /** Grants the leases one after another, so that they are out of step. */
  const grant = async (count, clientOf, ttlOf = () => 15_000) => {
    const leases = []
    while (leases.length < count) leases.push(await world.settle(clientOf().lease({ ttlMs: ttlOf() })))
    return leases
  }
  return { world, renewedAt, grant }
}

test('the renewals of many clients reach the log in a few turns, through all nodes', async () => {
  const { world, renewedAt, grant } = await open()
  const leases = await grant(90, () => world.client())
  renewedAt.clear()
  world.sent.length = 0
  await world.pass(15_000)
  const times = [...renewedAt.values()].flat()
  expect(times.length).toBeGreaterThanOrEqual(3 * leases.length)
  expect(new Set(times).size).toBeLessThanOrEqual(15_000 / 500 + 1)
  for (const endpoint of ENDPOINTS)
    expect(world.sent.filter((request) => request.endpoint === endpoint).length).toBeGreaterThan(times.length / 5)
})

test('the leases of one client share requests', async () => {
  const { world, grant } = await open()
  const client = world.client()
  const leases = await grant(200, () => client)
  await world.pass(10_000)
  world.sent.length = 0
  await world.pass(15_000)
  expect(world.sent.length).toBeLessThan(40)
  expect(leases.filter(({ signal }) => signal.aborted)).toEqual([])
})

test('a client renews at one node until that node is silent', async () => {
  const { world, grant } = await open()
  const [lease] = await grant(1, () => world.client())
  const nodesUsed = async () => {
    world.sent.length = 0
    await world.pass(30_000)
    return [...new Set(world.sent.filter(isRenewal).map(({ endpoint }) => endpoint))]
  }
  const [home, ...others] = await nodesUsed()
  expect(others).toEqual([])
  world.isSilent = (endpoint) => endpoint === home
  await world.pass(10_000)
  expect(await nodesUsed()).toEqual([expect.not.stringContaining(home)])
  expect(lease.signal.aborted).toBe(false)
})

test('a renewal that the node still holds is dropped when its client disconnects', async () => {
  const { world, renewedAt, grant } = await open()
  const client = world.client()
  // The node releases renewals at multiples of 500 ms.
  await world.pass(600 - (world.clock.now() % 500))
  const [lease] = await grant(1, () => client)
  while (!world.sent.some(isRenewal)) await world.pass(50)
  await world.pass(100)
  await client.close()
  await world.pass(1_000)
  expect(renewedAt.get(lease.id)).toHaveLength(1)
})

test('an explicit keep-alive is not held', async () => {
  const { world, grant } = await open()
  const client = world.client()
  const [lease] = await grant(1, () => client)
  const startMs = world.clock.now()
  await world.settle(client.keepLeaseAlive(lease.id))
  expect(world.clock.now() - startMs).toBeLessThan(200)
})

test('a registration survives the loss of its lease on nodes that do not report keys', async () => {
  const { world } = await open()
  world.onSend = ({ headers }) => delete headers['quorate-renewal-delay']
  const [client, problems] = [world.client(), []]
  const registration = client.keepRegistered('s', 'here', { onProblem: (problem) => problems.push(problem.message) })
  await world.settle(registration.ready)
  const read = () => world.settle(client.get('s'))
  await world.settle(client.revokeLease((await read()).lease))
  await world.pass(6_000)
  expect([(await read()).text(), registration.isRegistered]).toEqual(['here', true])
  await world.settle(client.revokeLease((await read()).lease))
  await world.settle(client.put('s', 'other'))
  await world.pass(20_000)
  expect([(await read()).text(), registration.isRegistered, problems.length]).toEqual(['other', false, 1])
  await world.settle(client.delete('s'))
  await world.pass(6_000)
  expect([(await read()).text(), registration.isRegistered]).toEqual(['here', true])
})

test.each(rotating(seedsOr(5)))(
  'each lease is renewed within a third of its TTL until it is revoked, seed %i',
  async (seed) => {
    const { world, renewedAt, grant } = await open(`renewals ${seed}`)
    const prng = new Prng(`leases ${seed}`)
    const clients = [world.client(), world.client(), world.client()]
    const leases = await grant(
      40,
      () => prng.pick(clients),
      () => prng.pick([900, 3_000, 10_000, 15_000, 20_000, 45_000]),
    )
    const ended = new Set()
    for (let step = 0; step < 20; step++) {
      await world.pass(prng.between(50, 3_000))
      const lease = prng.pick(leases)
      ended.add(lease)
      await world.settle(
        prng.below(2) === 0
          ? lease.revoke()
          : prng
              .pick(clients)
              .revokeLease(lease.id)
              .catch(() => {}),
      )
    }
    await world.pass(16_000)
    expect(leases.map(({ signal }) => signal.aborted)).toEqual(leases.map((lease) => ended.has(lease)))
    for (const { id, ttlMs } of leases) {
      const times = renewedAt.get(id)
      const gaps = times.slice(1).map((atMs, at) => atMs - times[at])
      // The world advances in steps of 50 ms.
      expect(Math.max(0, ...gaps)).toBeLessThanOrEqual(ttlMs / 3 + 150)
    }
  },
)

test('streams that break together reconnect at different times', async () => {
  const world = await slowWorld()
  const client = world.client({ endpoints: ENDPOINTS })
  const mirrors = []
  while (mirrors.length < 400) mirrors.push(client.mirror('a/'))
  await world.settle(Promise.all(mirrors.map(({ ready }) => ready)))
  await world.pass(2_000)
  world.sent.length = 0
  world.server.kill()
  await world.pass(100)
  expect(world.sent.length).toBeLessThan(mirrors.length / 2)
  await world.pass(3_000)
  expect([world.sent.length, mirrors.every(({ isCurrent }) => isCurrent)]).toEqual([mirrors.length, true])
})
