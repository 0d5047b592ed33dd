// Tests that connections are established although DNS, the link or a disk is slower than the timeouts.
import { once } from 'node:events'
import net, { type AddressInfo, type Socket } from 'node:net'
import { afterEach, describe, expect, onTestFinished, test } from 'vitest'
import { watchTlsHandshake } from '../../src/transport/encryption.ts'
import { TRANSPORT_LIMITS } from '../../src/transport/limits.ts'
import { TcpConnect } from '../../src/transport/tcp-connect.ts'
import { addresses, scriptedResolver } from '../support/scripted-resolver.ts'
import { VirtualClock } from '../support/virtual-clock.ts'
import { realClock, RecordingHandlers, TestCluster, until } from './support/network.ts'

let cluster: TestCluster | undefined
afterEach(() => cluster?.close())

async function start() {
  cluster = await TestCluster.open(2)
  const { resolver, lookups } = scriptedResolver(realClock)
  const members = cluster.members.map((member) => ({
    ...member,
    peer: member.peer.replace('127.0.0.1', member.name),
  }))
  const a = await cluster.start(1, { resolver, members, limits: { connectMs: 50, quietMs: 0, logMs: 0 } })
  return { a, b: await cluster.start(2), lookups }
}

describe('a peer with a host name', () => {
  test('is connected after a slow lookup, which the log names, and reconnected during the next', async () => {
    const { a, b, lookups } = await start()
    await until('DNS is named', () => a.logger.warnings.some((line) => line.includes('the DNS lookup of n2')))
    expect(a.transport.hasDnsProblem(b.id)).toBe(true)
    expect(a.transport.connectionProblem(b.id)).toMatch(/the DNS lookup of n2 has been running for \d+ s/)
    expect(lookups).toHaveLength(1)
    lookups[0].finish(addresses('127.0.0.1'))
    await until('a reconnect starts another lookup', () => {
      if (a.handlers.up.has(b.id)) b.proxy.cutAll()
      return lookups.length > 1
    })
    b.proxy.cutAll()
    const events = a.handlers.connections.length
    await until('it is back', () => a.handlers.connections.length > events && a.handlers.up.has(b.id))
    expect(lookups).toHaveLength(2)
  })

  test('does not delay closing while its lookup runs', async () => {
    const { a, b, lookups } = await start()
    await a.transport.close()
    lookups[0].finish(addresses('127.0.0.1'))
    await b.transport.close()
    expect(b.transport.stats()['connections_accepted']).toBe(0)
  })
})

async function connectTo(...hosts: string[]) {
  const server = net.createServer((socket) => socket.on('error', () => {}).resume())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const clock = new VirtualClock()
  const { resolver, lookups } = scriptedResolver(clock)
  const outcome = Promise.withResolvers<Socket | string>()
  const address = `peer:${(server.address() as AddressInfo).port}`
  const events = { onConnected: outcome.resolve, onFailed: outcome.resolve, onSlow: () => {} }
  const attempt = new TcpConnect({ clock, resolver, limits: TRANSPORT_LIMITS }, address, events)
  onTestFinished(async () => {
    attempt.cancel()
    const result = await outcome.promise
    if (result instanceof net.Socket) result.destroy()
  })
  clock.advance(60_000)
  lookups[0].finish(addresses(...hosts))
  return { clock, outcome: outcome.promise }
}

describe('a TCP connection', () => {
  // The virtual clock advances before the event loop can report that a socket has connected.
  test('is used although it took several intervals, not counting the lookup', async () => {
    const { clock, outcome } = await connectTo('127.0.0.1')
    clock.advance(9_000)
    expect(await outcome).toBeInstanceOf(net.Socket)
    expect(clock.timerCount).toBe(0)
  })

  test('fails after the last interval', async () => {
    const { clock, outcome } = await connectTo('127.0.0.1')
    clock.advance(10_000)
    expect([await outcome, clock.timerCount]).toEqual(['no connection within 10000 ms', 0])
  })

  test('tries the next address of the name after a failure', async () => {
    // The server listens only on IPv4.
    const { outcome } = await connectTo('::1', '127.0.0.1')
    expect(await outcome).toMatchObject({ remoteAddress: '127.0.0.1' })
  })
})

test.each([
  ['a silent peer', 0, 1],
  ['a peer that keeps sending', 1, 3],
])('the TLS handshake of %s times out after a bounded time', (_what, bytes, periods) => {
  const clock = new VirtualClock()
  const socket = { bytesRead: 0 }
  let endedAtMs
  watchTlsHandshake(socket, clock, 1_000, () => (endedAtMs = clock.now()))
  for (let period = 0; period < 10; period++) {
    socket.bytesRead += bytes
    clock.advance(1_000)
  }
  expect(endedAtMs).toBe(periods * 1_000)
})

test('the timeouts of discovery and of the handshake apply to each step', async () => {
  cluster = await TestCluster.open(2)
  const clock = new VirtualClock()
  const limits = { handshakeMsMax: 1_000, silenceMsMax: 60_000, aliveMs: 60_000 }
  const a = await cluster.start(1, { clock, limits, members: [] })
  const b = await cluster.start(2, { members: [] })
  let sent = 0
  b.proxy.filter = (_pair, direction) => {
    // Only the first piece of each response takes time.
    if (direction === 'forward') sent++
    else if (sent > 0) clock.advance(900)
    if (direction === 'back') sent = 0
    return true
  }
  expect(await a.transport.introduce(cluster.members[1].peer, 'who?', 1_000)).toMatchObject({ body: 'who?' })
  expect(clock.now()).toBeGreaterThan(2_000)
})

test('an admission that outlasts the handshake names the disk, and the peer connects when it has finished', async () => {
  cluster = await TestCluster.open(2)
  const recorded = Promise.withResolvers<undefined>()
  const handlers = Object.assign(new RecordingHandlers(), { admit: () => recorded.promise })
  const a = await cluster.start(1)
  const b = await cluster.start(2, { handlers, limits: { handshakeMsMax: 500 } })
  await until('the disk is named', () => /the disk of this node/.test(b.transport.connectionProblem(a.id)))
  recorded.resolve(undefined)
  await until('both are connected', () => a.handlers.up.has(b.id) && b.handlers.up.has(a.id))
})
