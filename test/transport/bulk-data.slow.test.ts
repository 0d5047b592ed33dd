// Tests, over real sockets, that bulk data does not hide a live peer.
import type { Socket } from 'node:net'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { Message } from '../../src/raft/index.ts'
import { decodeHello, type Channel } from '../../src/transport/handshake-codec.ts'
import { forward, heartbeat, TestCluster, until, type NodeOptions, type TestNode } from './support/network.ts'

/** The magic and the prefix of the hello frame. */
const HELLO_OFFSET = 16

let cluster: TestCluster
/** The latest connection to node 2 on each channel, as its proxy sees it. */
let channels: Map<Channel, Socket>
let blocked: Channel | undefined

beforeEach(async () => {
  cluster = await TestCluster.open(2, { limits: { silenceMsMax: 60_000 } })
  channels = new Map()
  blocked = undefined
  cluster.proxyOf(2).filter = (pair, direction, piece) => {
    if (direction === 'back' || pair.bytesForward > 0) return true
    const { channel } = decodeHello(piece.subarray(HELLO_OFFSET))
    channels.set(channel, pair.incoming)
    return channel !== blocked
  }
})

afterEach(() => cluster.close())

function append(from: TestNode, to: TestNode, term: number, bytes = 1): Message {
  const entries = [{ term, index: 1, kind: 'normal' as const, data: Buffer.alloc(bytes) }]
  return { ...heartbeat(from.id, to.id, term), type: 'append-entries', prev: { term: 0, index: 0 }, entries }
}

const termsAt = (node: TestNode): number[] => node.handlers.messages.map(({ term }) => term)
const arrivalOf = (node: TestNode, term: number) => until(`term ${term} arrives`, () => termsAt(node).includes(term))

/** Starts both nodes, and waits until an append has passed. */
async function pair(options: NodeOptions = {}): Promise<readonly [TestNode, TestNode]> {
  const [a, b] = await cluster.startAll(options)
  a.transport.send([append(a, b, 0)])
  await arrivalOf(b, 0)
  b.handlers.messages.length = 0
  return [a, b]
}

describe('appends', () => {
  test('do not delay other messages, and stay in order', async () => {
    const [a, b] = await pair()
    channels.get('append').pause()
    a.transport.send([append(a, b, 1, 2_000_000), append(a, b, 2), heartbeat(a.id, b.id, 3)])
    await arrivalOf(b, 3)
    channels.get('append').resume()
    await arrivalOf(b, 2)
    expect(termsAt(b)).toEqual([3, 1, 2])
  })

  test('wait for their own connection when the Raft connection has just opened', async () => {
    const [a, b] = [await cluster.start(1), await cluster.start(2)]
    a.handlers.onConnection = () => a.transport.send([append(a, b, 1, 1_000_000)])
    await arrivalOf(b, 1)
    expect(channels.get('raft').bytesRead).toBeLessThan(1_000_000)
  })

  test('report the loss of their connection, without disconnecting the peer', async () => {
    const [a, b] = await pair()
    channels.get('append').destroy()
    await until('the loss is reported', () => a.handlers.connections.length === 2)
    a.transport.send([append(a, b, 1)])
    await arrivalOf(b, 1)
    expect([a.handlers.connections, a.handlers.gone]).toEqual([['2 up', '2 up'], []])
  })

  test('use the Raft connection for as long as their own cannot be opened', async () => {
    blocked = 'append'
    const [a, b] = await pair()
    blocked = undefined
    await until('they move', () => a.handlers.connections.length === 2)
    a.transport.send([append(a, b, 1, 1_000_000)])
    await arrivalOf(b, 1)
    expect(channels.get('append').bytesRead).toBeGreaterThan(1_000_000)
  })

  test('use the Raft connection if their own keeps failing, as on a path that drops large packets', async () => {
    const [a, b] = await pair()
    for (const term of [1, 2]) {
      const reported = a.handlers.connections.length
      channels.get('append').destroy()
      await until('the loss is reported', () => a.handlers.connections.length > reported)
      a.transport.send([append(a, b, term, 1_000_000)])
      await arrivalOf(b, term)
      expect(channels.get('raft').bytesRead > 1_000_000).toBe(term === 2)
    }
  })

  test('of an exited peer are delivered before it is reported gone', async () => {
    const [a, b] = await pair()
    const { incoming, outgoing } = [...b.proxy.pairs].find((ends) => ends.incoming === channels.get('append'))
    // The append outlives its sender, like data in a queue of the link.
    const held: Buffer[] = []
    incoming.removeAllListeners('close').removeAllListeners('data')
    incoming.on('data', (piece) => held.push(piece))
    a.transport.send([append(a, b, 1, 1_000)])
    await until('it is written', () => Buffer.concat(held).length > 1_000)
    await Promise.all([a.proxy.close(), a.transport.close()])
    const failed = b.transport.stats()['connections_failed']
    await until('several attempts fail', () => b.transport.stats()['connections_failed'] > failed + 6)
    expect(b.handlers.gone).toEqual([])
    outgoing.end(Buffer.concat(held))
    await until('it is reported', () => b.handlers.gone.length > 0)
    expect(termsAt(b)).toEqual([1])
  })
})

test('a control request overtakes large forwards, and fails if its connection is lost', async () => {
  const [a, b] = await pair()
  channels.get('forward').pause()
  const forwarded = forward(a.transport, b.id, 1, Buffer.alloc(2_000_000))
  expect(await a.transport.control(b.id, 'cluster', 'first', 20_000)).toMatchObject({ body: 'first' })
  b.handlers.onControl = () => new Promise(() => channels.get('raft').destroy())
  await expect(a.transport.control(b.id, 'cluster', null, 20_000)).rejects.toThrow('was lost before it responded')
  channels.get('forward').resume()
  expect(await forwarded).toMatchObject({ kind: 'proposed' })
})

test('only bulk data is reported as traffic, before it is complete', async () => {
  const [a, b] = await pair({ limits: { trafficMs: 0 } })
  const seen: number[] = []
  b.handlers.onTraffic = (peer) => void (peer === a.id && seen.push(b.handlers.messages.length))
  const idleFrom = b.transport.stats()['received_bytes']
  await until('keepalives arrive', () => b.transport.stats()['received_bytes'] > idleFrom + 200)
  expect(seen).toEqual([])
  const data = Buffer.alloc(1_000_000)
  const snapshot = { meta: {}, chunks: () => [data], close: async () => {} }
  for (const transfer of [
    () => forward(a.transport, b.id, 1, data),
    () => a.transport.sendSnapshot(b.id, 1, snapshot),
    () => (a.transport.send([append(a, b, 1, data.length)]), arrivalOf(b, 1)),
  ]) {
    seen.length = 0
    await transfer()
    expect(seen).toContain(0)
  }
})

test('the round-trip time is known on connecting, follows the link, and is unknown after a loss', async () => {
  const [a, b] = [await cluster.start(1), await cluster.start(2)]
  const known: unknown[] = []
  a.handlers.onConnection = (peer) => known.push(a.transport.roundTripMs(peer))
  await until('connected', () => known.length > 0)
  expect(known[0]).toBeLessThan(Infinity)
  const { outgoing } = [...b.proxy.pairs].find(({ incoming }) => incoming === channels.get('raft'))
  const write = outgoing.write.bind(outgoing)
  outgoing.write = (piece) => Boolean(setTimeout(() => write(piece), 210))
  await until('it rises', () => a.transport.roundTripMs(b.id) >= 200)
  expect(a.transport.connectionProblem(b.id)).toBeUndefined()
  b.handlers.onControl = () => new Promise(() => {})
  const askedAtMs = performance.now()
  await expect(a.transport.control(b.id, 'cluster', null, 1)).rejects.toThrow('did not respond within 1 ms')
  expect(performance.now() - askedAtMs, 'a control request also gets the time of the link').toBeGreaterThan(150)
  await b.proxy.close()
  await until('it is explained', () => a.transport.connectionProblem(b.id)?.includes('ECONNREFUSED') === true)
  expect(a.transport.hasDnsProblem(b.id)).toBe(false)
  expect(a.transport.roundTripMs(b.id)).toBeUndefined()
})
