// Tests peer admission over TCP: every rejection is reported to both sides, and nothing is delivered before the
// handshake completes.
import { randomBytes } from 'node:crypto'
import { connect, type Socket } from 'node:net'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { MemberInfo, PeerRejection } from '../../src/node/ports.ts'
import { encodeFrame, FRAME, PeerFrameReader, MAGIC } from '../../src/transport/frame.ts'
import { decodeHello, encodeHello, proofOf } from '../../src/transport/handshake-codec.ts'
import {
  CLUSTER,
  heartbeat,
  helloOf,
  idOf,
  RecordingHandlers,
  TestCluster,
  until,
  type NodeOptions,
  type TestNode,
} from './support/network.ts'

let cluster: TestCluster

beforeEach(async () => {
  cluster = await TestCluster.open(3)
})

afterEach(() => cluster.close())

const pair = async (a: NodeOptions, b: NodeOptions): Promise<[TestNode, TestNode]> => [
  await cluster.start(1, a),
  await cluster.start(2, b),
]

async function expectRefusal(
  node: TestNode,
  peer: string,
  refusal: PeerRejection,
  detail: string | RegExp,
): Promise<void> {
  await until(`${refusal} is told`, () => node.handlers.refusals.some((told) => told.peer === peer))
  const told = node.handlers.refusals.find((one) => one.peer === peer)
  expect(told?.refusal).toBe(refusal)
  expect(told?.detail).toMatch(detail)
}

describe('rejections between two nodes', () => {
  test.each<[string, NodeOptions, NodeOptions, PeerRejection, RegExp]>([
    ['another cluster', { clusterId: '00000000000000c2' }, {}, 'cluster-id', /need the same --initial-cluster/],
    ['another secret', { secrets: ['one'] }, { secrets: ['two'] }, 'secret', /does not know the peer secret/],
    [
      'a secret where the other has none',
      { secrets: ['one'] },
      {},
      'secret',
      /has one|has none|does not know the peer secret/,
    ],
    [
      'no common protocol version',
      { versions: { min: 3, max: 4 } },
      {},
      'protocol-version',
      /versions? .* of the peer protocol/,
    ],
  ])('%s is rejected, and both sides report it', async (_what, a, b, refusal, detail) => {
    const [one, two] = await pair(a, b)
    await expectRefusal(one, two.id, refusal, detail)
    await expectRefusal(two, one.id, refusal, detail)
    expect(one.handlers.connections).toEqual([])
    expect(two.handlers.connections).toEqual([])
    expect(one.logger.lines.join('\n')).toMatch(/rejected this node/)
    expect(two.logger.lines.join('\n')).toMatch(/rejected the connection from/)
    // The rejection is logged a few times, not once per attempt.
    expect(one.transport.stats()['handshakes_refused_by_peer']).toBeGreaterThan(0)
    expect(one.handlers.refusals.length).toBeLessThanOrEqual(2)
  })

  test('a member of a lost cluster receives an authenticated rejection', async () => {
    const secrets = ['of both clusters']
    const lostClusters = new Map([[CLUSTER, 'it was declared lost']])
    const [, old] = await pair({ clusterId: '00000000000000c2', secrets, lostClusters }, { secrets })
    // This code is reported only if the rejection is authenticated.
    await expectRefusal(old, idOf(1), 'declared-lost', 'it was declared lost')
    expect(old.handlers.connections).toEqual([])
  })

  test('a shared secret is accepted and never sent', async () => {
    const secret = 'correct horse battery staple'
    let isSeen = false
    const one = await cluster.start(1, { secrets: [secret] })
    cluster.proxyOf(1).filter = cluster.proxyOf(2).filter = (_pair, _direction, piece) => {
      isSeen ||= piece.includes(secret)
      return true
    }
    const two = await cluster.start(2, { secrets: [secret] })
    await until('they accept each other', () => one.handlers.up.has(two.id) && two.handlers.up.has(one.id))
    expect(isSeen).toBe(false)
  })

  test('a non-member is rejected', async () => {
    const members: MemberInfo[] = cluster.members.filter(({ name }) => name === 'n3')
    const [one, two] = await pair({}, { members })
    await expectRefusal(one, two.id, 'not-a-member', /n1 .* is not a member known to/)
  })

  test('a member with the wrong name is rejected', async () => {
    const [one, two] = await pair({ self: { name: 'impostor' } }, {})
    await expectRefusal(one, two.id, 'not-a-member', /impostor/)
  })

  test('an address that belongs to another member is rejected', async () => {
    const one = await cluster.start(1)
    const three = await cluster.start(3)
    one.proxy.target = 0
    const two = await cluster.start(2)
    two.proxy.cutAll()
    two.proxy.target = three.transport.address.port
    await expectRefusal(one, two.id, 'wrong-node', /belongs to n3 .* not to n2/)
  })

  test('an incarnation that the driver rejects gets an authenticated rejection, and is retried later', async () => {
    const handlers = new RecordingHandlers()
    handlers.admit = (peer) => (peer.name === 'n1' ? 'incarnation' : undefined)
    const [one, two] = await pair({ secrets: ['same'] }, { secrets: ['same'], handlers })
    await expectRefusal(one, two.id, 'incarnation', /has lost its data/)
    expect(two.handlers.refusals).toEqual([])
    expect(two.handlers.connections).toEqual([])
    handlers.admit = () => undefined
    await until('an operator has mended it', () => one.handlers.up.has(two.id) && two.handlers.up.has(one.id))
  })

  test('the caller also checks admission', async () => {
    const handlers = new RecordingHandlers()
    handlers.admit = (peer) => (peer.name === 'n2' ? 'incarnation' : undefined)
    const [one, two] = await pair({ handlers }, {})
    await expectRefusal(two, one.id, 'incarnation', /has lost its data/)
    await until('the caller refuses as well', () => one.transport.stats()['handshakes_refused_by_us']! > 0)
    expect(one.handlers.connections).toEqual([])
    expect(one.handlers.refusals).toEqual([])
  })
})

// --------------------------------------------------------------------------------------------------------- raw clients

/** A raw TCP caller that collects the responses by frame type. */
class Stranger {
  readonly frames: { type: number; header: Buffer }[] = []
  readonly #socket: Socket
  isClosed = false

  constructor(port: number) {
    // Otherwise a second frame waits for the kernel's delayed ACK of the first.
    this.#socket = connect({ host: '127.0.0.1', port, noDelay: true })
    const reader = new PeerFrameReader(2 ** 20)
    this.#socket.on('error', () => {})
    this.#socket.on('close', () => (this.isClosed = true))
    this.#socket.on('data', (chunk: Buffer) =>
      reader.push(chunk, ({ type, header }) => this.frames.push({ type, header: Buffer.from(header) }) > 0),
    )
  }

  write(...pieces: readonly Uint8Array[]): void {
    for (const piece of pieces) this.#socket.write(piece)
  }

  close(): void {
    this.#socket.destroy()
  }
}

const helloBytes = (extra: Partial<Parameters<typeof encodeHello>[0]> = {}): Buffer =>
  encodeHello({
    versions: { min: 2, max: 2 },
    clusterId: CLUSTER,
    hasSecret: false,
    nonce: randomBytes(32),
    caller: helloOf(1),
    channel: 'raft',
    callee: { id: idOf(2), name: 'n2' },
    ...extra,
  })

describe('raw clients', () => {
  let callee: TestNode
  let stranger: Stranger

  beforeEach(async () => {
    callee = await cluster.start(2)
    stranger = new Stranger(callee.transport.address.port)
  })

  afterEach(() => stranger.close())

  /** Gives the callee a short handshake timeout. */
  const makeImpatient = async (handshakeMsMax = 200): Promise<void> => {
    await callee.transport.close()
    callee = await cluster.start(2, { limits: { handshakeMsMax } })
  }

  test('a silent client is disconnected after the timeout', async () => {
    await makeImpatient()
    const silent = new Stranger(callee.transport.address.port)
    await until('it is closed', () => silent.isClosed)
    expect(callee.logger.lines.join('\n')).toMatch(/no handshake within 200 ms/)
  })

  test('a client that skips the handshake delivers nothing', async () => {
    const header = Buffer.from([0x93])
    stranger.write(MAGIC, ...encodeFrame(FRAME.heartbeat, header).chunks)
    await until('it is closed', () => stranger.isClosed)
    expect(callee.handlers.messages).toEqual([])
    expect(callee.transport.stats()['corrupt_streams']).toBe(1)
  })

  test('frames sent together with the hello are not delivered', async () => {
    const hello = helloBytes()
    stranger.write(
      MAGIC,
      ...encodeFrame(FRAME.hello, hello).chunks,
      ...encodeFrame(FRAME.ready, Buffer.alloc(0)).chunks,
    )
    await until('it is closed', () => stranger.isClosed)
    expect(callee.handlers.messages).toEqual([])
  })

  test('an oversized handshake frame is rejected', async () => {
    stranger.write(MAGIC, ...encodeFrame(FRAME.hello, Buffer.alloc(9_000)).chunks)
    await until('it is closed', () => stranger.isClosed)
    expect(callee.logger.lines.join('\n')).toMatch(/above the limit/)
  })

  test('a recorded handshake cannot be replayed', async () => {
    const hello = helloBytes()
    const answer = new Stranger(callee.transport.address.port)
    answer.write(MAGIC, ...encodeFrame(FRAME.hello, hello).chunks)
    await until('it is challenged', () => answer.frames.length === 1)
    const proof = proofOf(undefined, 'caller', [hello, answer.frames[0]!.header])
    answer.write(...encodeFrame(FRAME.proof, proof).chunks)
    await until('it is accepted', () => answer.frames.some(({ type }) => type === FRAME.verdict))
    stranger.write(MAGIC, ...encodeFrame(FRAME.hello, hello).chunks, ...encodeFrame(FRAME.proof, proof).chunks)
    await until('it is refused', () => stranger.frames.some(({ type }) => type === FRAME.rejection))
    expect(callee.handlers.messages).toEqual([])
    answer.close()
  })

  test.each([
    [{ zone: 'eu-west-1a', leaderRank: 0, foundedVersion: 1 }],
    [{ zone: 'z'.repeat(64), leaderRank: undefined, peer: '10.0.0.1:7701' }],
    [{ zone: undefined, leaderRank: 100 }],
  ])('a hello with %j is read back, and unknown trailing fields are skipped', (fields) => {
    const caller = helloOf(1, fields)
    const hello = helloBytes({ caller })
    for (const later of [Buffer.alloc(0), Buffer.of(9, 0), Buffer.of(9, 2, 1, 1, 0x80, 1, 1, 7)])
      expect(decodeHello(Buffer.concat([hello, later])).caller).toEqual(caller)
    expect(() => decodeHello(Buffer.concat([hello, Buffer.of(9, 3, 1)]))).toThrow('cut short')
  })

  test('an invalid zone is ignored, and the other fields are still read', () => {
    const caller = helloOf(1, { zone: 'two words', peer: '10.0.0.1:7701' })
    expect(decodeHello(helloBytes({ caller })).caller).toEqual({ ...caller, zone: undefined })
  })

  test('fields that a later version adds to the hello are ignored, but covered by the proof', async () => {
    const hello = Buffer.concat([helloBytes({ versions: { min: 1, max: 9 } }), Buffer.of(99, 3, 1, 2, 3)])
    stranger.write(MAGIC, ...encodeFrame(FRAME.hello, hello).chunks)
    await until('it is challenged', () => stranger.frames.length === 1)
    const proof = proofOf(undefined, 'caller', [hello, stranger.frames[0]!.header])
    stranger.write(...encodeFrame(FRAME.proof, proof).chunks)
    await until('it is accepted', () => stranger.frames.some(({ type }) => type === FRAME.verdict))
  })

  test.each(['raft', 'forward', 'snapshot'] as const)(
    'a client that sends invalid data after the handshake on a %s connection is always disconnected',
    async (channel) => {
      for (let round = 0; round < 60; round++) {
        const one = await introduced(channel)
        const types = [
          round,
          FRAME.appendEntries,
          FRAME.forward,
          FRAME.control,
          FRAME.snapshotChunk,
          FRAME.snapshotDone,
        ]
        const type = types[round % types.length]!
        const noise = randomBytes(1 + round)
        one.write(...encodeFrame(type, noise, [randomBytes(round)]).chunks)
        // This frame is invalid however the random bytes before it were parsed.
        one.write(...encodeFrame(0xee, noise).chunks)
        await until(`round ${round}, type ${type} (${noise.toString('hex')}) is closed`, () => one.isClosed)
      }
      expect(callee.handlers.messages).toEqual([])
      expect(callee.transport.stats()['corrupt_streams']).toBe(60)
    },
  )

  async function introduced(
    channel: 'raft' | 'forward' | 'snapshot',
    hello: Buffer = helloBytes({ channel }),
  ): Promise<Stranger> {
    const one = new Stranger(callee.transport.address.port)
    one.write(MAGIC, ...encodeFrame(FRAME.hello, hello).chunks)
    await until('it is challenged', () => one.frames.length === 1)
    const proof = proofOf(undefined, 'caller', [hello, one.frames[0]!.header])
    one.write(...encodeFrame(FRAME.proof, proof).chunks)
    await until('it is accepted', () => one.frames.length === 2)
    one.write(...encodeFrame(FRAME.ready, Buffer.alloc(0)).chunks)
    return one
  }

  test('the number of concurrent handshakes is bounded', async () => {
    // Long enough for a busy machine to accept all connections before the first one times out.
    await makeImpatient(1_500)
    const crowd = Array.from({ length: 80 }, () => new Stranger(callee.transport.address.port))
    await until('some are turned away', () => callee.transport.stats()['connections_overloaded']! >= 10)
    await until('the others run out of time', () => crowd.every(({ isClosed }) => isClosed))
    const late = new Stranger(callee.transport.address.port)
    late.write(MAGIC, ...encodeFrame(FRAME.hello, helloBytes()).chunks)
    await until('there is room again', () => late.frames.length === 1)
    late.close()
  })

  test('callers that must reconnect with TLS release their handshake slot', async () => {
    await callee.transport.close()
    callee = await cluster.start(2, { secrets: ['one'], limits: { handshakesMax: 3 } })
    for (let round = 0; round < 5; round++) {
      const plain = new Stranger(callee.transport.address.port)
      plain.write(MAGIC, ...encodeFrame(FRAME.hello, helloBytes({ hasSecret: true })).chunks)
      await until(`plain call ${round} is refused`, () => plain.isClosed)
      expect(plain.frames).toHaveLength(1)
    }
    const peer = await cluster.start(1, { secrets: ['one'] })
    await until('an encrypted call is accepted', () => peer.handlers.up.has(callee.id))
  })

  test('random bytes at any stage close only that connection', async () => {
    await makeImpatient()
    const stages: Uint8Array[][] = [
      [],
      [MAGIC],
      [MAGIC, ...encodeFrame(FRAME.hello, helloBytes()).chunks],
      [MAGIC, ...encodeFrame(FRAME.hello, helloBytes().subarray(0, 90)).chunks],
    ]
    for (let round = 0; round < 60; round++) {
      const one = new Stranger(callee.transport.address.port)
      const noise = randomBytes(1 + (round % 300))
      one.write(
        ...stages[round % stages.length]!,
        ...(round % 2 === 0 ? [noise] : encodeFrame(round % 8, noise).chunks),
      )
      await until(`round ${round} (${noise.toString('hex')}) is closed`, () => one.isClosed)
    }
    expect(callee.handlers.messages).toEqual([])
    const friend = await cluster.start(1)
    await until('friends are still welcome', () => friend.handlers.up.has(callee.id))
  })
})

test('messages are delivered after an accepted handshake', async () => {
  const [one, two] = await cluster.startAll({ secrets: ['shared'] })
  one!.transport.send([heartbeat(one!.id, two!.id, 4)])
  await until('it arrives', () => two!.handlers.messages.length === 1)
})
