// Every write of a client's locks, permits, leases and registrations arrives again after their release, in any order.
import { expect, test } from 'vitest'
import { decodeBatchRequest, encodeBatchRequest } from '../../src/api/codec/batch-codec.ts'
import { isReadOnlyTxn } from '../../src/api/operations/table.ts'
import { memoryPorts } from '../../src/client/connection/memory-endpoints.ts'
import { Cancellation } from '../../src/client/connection/transport.ts'
import { Client, TransportError } from '../../src/client/index.ts'
import { SESSION } from '../../src/client/sessions/session.ts'
import { Prng } from '../../src/lib/prng.ts'
import { testCluster } from '../../src/testing/index.ts'
import { rotating } from '../support/cases.ts'
import { seedsOr } from '../support/seed.ts'

/** src/client/README.md says why each of these is harmless. */
const WITHOUT_SESSION = /^(put|unlock|lease-(grant|keep-alive|claim|revoke)|session-(open|keep-alive|close))$/

/** Each acquires an object, and resolves with the function that releases it. */
const released = (held) => () => held.release()
const USES = {
  lock: (client, options) => client.lock('q', options).then(released),
  permit: (client, options) => client.semaphore('q', 1).acquire(options).then(released),
  reader: (client, options) => client.readWriteLock('rw').read(options).then(released),
  writer: (client, options) => client.readWriteLock('rw').write(options).then(released),
  election: async (client, options) => {
    const leadership = await client.election('q').campaign('a', options)
    await leadership.proclaim('b')
    return () => leadership.resign()
  },
  registration: async (client, options, name) => {
    const registration = client.keepRegistered(name, 'a', options)
    await registration.ready
    await registration.update('b')
    return () => registration.close()
  },
  lease: async (client, { ttlMs }, name) => {
    const lease = await client.lease({ ttlMs })
    await client.put(name, '', { lease })
    return () => lease.revoke()
  },
}

async function open(seed, options = {}) {
  const cluster = await testCluster({ nodes: 1, seed, realTime: false })
  const ports = memoryPorts(cluster.endpoints, {})!
  const network = { batches: [], isLost: (_commands) => false }
  const deliver = (request) => ports.transport.send({ ...request, cancellation: new Cancellation() })
  const send = (request) => {
    if (!request.path.startsWith('/v1/batch')) return ports.transport.send(request)
    const body = Buffer.from(request.body)
    const commands = decodeBatchRequest(body)
    network.batches.push({ request: { ...request, body }, commands })
    if (!network.isLost(commands)) return ports.transport.send(request)
    return Promise.reject(new TransportError('broken', 'the connection broke'))
  }
  const transport = { send, stream: (request) => ports.transport.stream!(request), close: async () => {} }
  const client = new Client({ endpoints: cluster.endpoints, ...options }, { ...ports, transport })
  const observer = cluster.client()
  const settle = async (promise) => {
    let isSettled = false
    void Promise.allSettled([promise]).then(() => (isSettled = true))
    for (let steps = 0; steps < 2_000; steps++) if (!isSettled) await cluster.advance(250)
    return promise
  }
  /** The client sends a session's opening only once, so that has no duplicate. */
  const duplicates = () =>
    network.batches.filter(({ commands }) => commands.at(-1).op !== 'session-open').map(({ request }) => request)
  const held = async () => [
    await observer.count({ prefix: '' }),
    (await observer.lockInfo('q')).holder,
    await observer.election('q').leader(),
  ]
  const dispose = () => client.close().then(() => cluster.close())
  return { cluster, client, network, deliver, settle, duplicates, held, [Symbol.asyncDispose]: dispose }
}

const NOTHING = [0, undefined, undefined]

test.each(rotating(seedsOr(12)))('nothing that was released returns (seed %i)', async (seed) => {
  const prng = new Prng(`late duplicates ${seed}`)
  await using world = await open(seed)
  const { cluster, client, network, deliver, settle } = world
  network.isLost = () => prng.chance(15, 100)
  for (let round = 0; round < 3; round++) {
    const uses = Array.from({ length: 5 }, async (_, at) => {
      const options = { ttlMs: prng.pick([15_000, 60_000]), onProblem: () => {} }
      const release = await prng.pick(Object.values(USES))(client, options, `key/${at}`)
      await release()
    })
    await settle(Promise.all(uses))
    if (prng.chance(1, 3)) await cluster.advance(20_000)
  }
  network.isLost = () => false
  if (prng.chance(1, 3)) await settle(client.close())
  const commands = network.batches
    .flatMap((batch) => batch.commands)
    .filter((command) => command.op !== 'read' && !isReadOnlyTxn(command))
  expect(commands.filter(({ op, dedup }) => dedup === undefined && !WITHOUT_SESSION.test(op))).toEqual([])
  const opened = commands.filter(({ op }) => op === 'session-open').map(({ session }) => session)
  expect(new Set(opened).size).toBe(opened.length)
  // A duplicate of the revocation would hide the damage, so the store is checked after each one.
  const duplicates = world.duplicates()
  for (const request of [...duplicates.filter(() => prng.chance(1, 2)), ...duplicates.toReversed(), ...duplicates]) {
    await deliver(request)
    expect(await world.held()).toEqual(NOTHING)
  }
})

test.each(['permit', 'registration'])('a %s that was given up during its put does not return', async (kind) => {
  await using world = await open(1)
  world.network.isLost = ([{ op }]) => op === 'put'
  const stop = new AbortController()
  const using = USES[kind](world.client, { signal: stop.signal }, 'key').catch(({ code }) => code)
  await world.cluster.advance(1_000)
  stop.abort()
  expect(await world.settle(using)).toBe('ABORTED')
  await world.cluster.advance(1_000)
  for (const request of world.duplicates()) {
    await world.deliver(request)
    expect(await world.held()).toEqual(NOTHING)
  }
})

test.each(['lock', 'permit'])('a %s is requested in a new session if the store has lost the old one', async (kind) => {
  await using world = await open(1)
  await world.client.delete('key')
  const { request, commands } = world.network.batches[0]
  await world.deliver({ ...request, body: encodeBatchRequest([{ op: 'session-close', session: commands[0].session }]) })
  await (
    await USES[kind](world.client, {})
  )()
  for (const duplicate of world.duplicates()) {
    await world.deliver(duplicate)
    expect(await world.held()).toEqual(NOTHING)
  }
})

test('locks use the reserve of a session that a stuck write has filled, and then wait for that write', async () => {
  await using world = await open(1)
  const { client, network, cluster } = world
  network.isLost = ([{ op }]) => op === 'add'
  const stuck = client.add('stuck', 1, { timeoutMs: 60_000 })
  await cluster.advance(100)
  await Promise.all(Array.from({ length: SESSION.windowMax - 1 }, (_, at) => client.delete(`key/${at}`)))
  let acquired = 0
  const locks = Array.from({ length: 110 }, (_, at) => client.lock(`lock/${at}`).then(() => acquired++))
  await cluster.advance(1_000)
  expect(acquired).toBe(SESSION.reserveMax - SESSION.windowMax)
  network.isLost = () => false
  await world.settle(Promise.all([stuck, ...locks]))
  const joins = network.batches.flatMap(({ commands }) => commands).filter(({ op }) => op === 'lock')
  expect(joins.filter(({ dedup }) => dedup === undefined)).toEqual([])
})

test('a client without sessions still acquires a permit when a request is lost', async () => {
  await using world = await open(1, { sessions: false })
  const lost = new Set()
  world.network.isLost = ([{ op }]) => !lost.has(op) && Boolean(lost.add(op))
  await world.settle(USES.permit(world.client, {}).then((release) => release()))
  expect([...lost]).toEqual(['lease-grant', 'put', 'txn', 'lease-revoke'])
})
