// Tests encrypted peer connections: which peers are rejected, what is visible on the wire, and secret rotation.
import { connect, createServer, type ConnectionOptions, type TlsOptions } from 'node:tls'
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { callerOptions } from '../../src/transport/encryption.ts'
import { MAGIC } from '../../src/transport/frame.ts'
import { CERTIFICATE, CERTIFICATE_KEY } from './support/certificate.ts'
import {
  waitForControlChannel,
  ENCRYPTED,
  heartbeat,
  TestCluster,
  until,
  type NodeOptions,
  type TestNode,
} from './support/network.ts'

/** Resolves with the error, or with undefined if the caller accepts the connection. */
async function callServer(options: TlsOptions, caller: ConnectionOptions): Promise<string | undefined> {
  const server = createServer(options)
  server.on('tlsClientError', () => {})
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve)
  })
  onTestFinished(() => void server.close())
  return new Promise((resolve) => {
    const socket = connect({ ...caller, ...(server.address() as { port: number }), host: '127.0.0.1' })
    socket.on('error', (error) => resolve(error.message))
    socket.on('secureConnect', () => {
      resolve(undefined)
      socket.destroy()
    })
  })
}

describe('a server without the key', () => {
  const caller = { ...callerOptions('the secret'), ca: CERTIFICATE, servername: 'localhost' }
  const trusted = { key: CERTIFICATE_KEY, cert: CERTIFICATE }

  test('is rejected even if its certificate is trusted', async () => {
    expect(await callServer(trusted, caller)).toMatch(/handshake failure|disconnected/)
    // This is why TLS 1.3 is not allowed.
    expect(await callServer(trusted, { ...caller, maxVersion: 'TLSv1.3' })).toBeUndefined()
  })

  test('is rejected even if it claims to know the key', async () => {
    const { ciphers, pskCallback } = callerOptions('a guess')
    const { psk } = pskCallback!(null)!
    const guessing = { ciphers, maxVersion: 'TLSv1.2', pskCallback: () => psk } as const
    expect(await callServer(guessing, caller)).toMatch(/bad record mac|decrypt/)
    expect(await callServer(guessing, callerOptions('a guess'))).toBeUndefined()
  })
})

const TLS = 0x16

async function connected(nodes: readonly TestNode[]): Promise<void> {
  for (const node of nodes)
    for (const peer of nodes) {
      if (peer === node) continue
      await until(`${node.id} reaches ${peer.id}`, () => node.handlers.up.has(peer.id))
      await waitForControlChannel(node.transport, peer.id)
    }
}

describe('between nodes', () => {
  let cluster: TestCluster
  /** The first byte of each connection to any node. */
  let greetings: Map<object, number>

  beforeEach(async () => {
    cluster = await TestCluster.open(3, ENCRYPTED)
    greetings = new Map()
  })

  afterEach(() => cluster.close())

  function listen(number: number, hear: (piece: Buffer) => void = () => {}): void {
    cluster.proxyOf(number).filter = (pair, direction, piece) => {
      if (direction === 'forward' && !greetings.has(pair)) greetings.set(pair, piece[0]!)
      hear(piece)
      return true
    }
  }

  async function restart(node: TestNode, number: number, options: NodeOptions): Promise<TestNode> {
    await node.transport.close()
    return cluster.start(number, options)
  }

  test('nothing is readable on the wire, not even identities', async () => {
    let isReadable = false
    for (const number of [1, 2, 3])
      listen(number, (piece) => {
        isReadable ||= [MAGIC, ...cluster.members.map(({ id }) => id)].some((text) => piece.includes(text))
      })
    const nodes = await cluster.startAll()
    await connected(nodes)
    nodes[0]!.transport.send([heartbeat(nodes[0]!.id, nodes[1]!.id, 5)])
    await until('it arrives', () => nodes[1]!.handlers.messages.length === 1)
    expect(await nodes[0]!.transport.introduce(cluster.members[1]!.peer, 'who?', 5_000)).toMatchObject({ body: 'who?' })
    expect(new Set(greetings.values())).toEqual(new Set([TLS]))
    expect(isReadable).toBe(false)
    for (const { logger, transport } of nodes) {
      expect(logger.warnings).toEqual([])
      expect(transport.stats()).toMatchObject({ connected_peers: 2, encrypted_peers: 2 })
    }
  })

  test('the secret changes while the nodes run, one node at a time', async () => {
    const start = { secrets: ['the earlier secret'] }
    const nodes = await cluster.startAll(start)
    let boot = 0
    for (const secrets of [['the later secret', 'the earlier secret'], ['the later secret']])
      for (const at of [0, 1, 2]) {
        nodes[at] = await restart(nodes[at]!, at + 1, { secrets, self: { boot: ++boot } })
        await connected(nodes)
      }
    const late = await restart(nodes[2]!, 3, { ...start, self: { boot: ++boot } })
    await until('it is refused', () => late.handlers.refusals.length === 2)
    expect(late.handlers.refusals).toMatchObject([{ refusal: 'secret' }, { refusal: 'secret' }])
    expect(late.handlers.up.size).toBe(0)
  })
})
