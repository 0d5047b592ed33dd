// Tests responses to a hello. Only an authenticated rejection stops a node, and a slow disk may delay the response.
import { randomBytes } from 'node:crypto'
import { createServer } from 'node:net'
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import type { PeerRejection } from '../../src/node/ports.ts'
import { acceptSocket } from '../../src/transport/encryption.ts'
import {
  encodeFrame,
  FRAME,
  PeerFrameReader,
  MAGIC,
  type Frame,
  type OutgoingFrame,
} from '../../src/transport/frame.ts'
import {
  encodeDecision,
  encodeChallenge,
  encodeRejection,
  proofOf,
  type HandshakeRejection,
} from '../../src/transport/handshake-codec.ts'
import {
  CLUSTER,
  heartbeat,
  helloOf,
  realClock,
  RecordingHandlers,
  TestCluster,
  until,
  type TestNode,
} from './support/network.ts'

let cluster: TestCluster

beforeEach(async () => {
  cluster = await TestCluster.open(2)
})

afterEach(() => cluster.close())

const refusal = (code: PeerRejection): HandshakeRejection => ({ code, detail: 'you must stop' })

/** Responds to the hellos of n1 with each rejection in turn, either on its own or in a verdict with an invalid MAC. */
async function refusedBy(answer: (code: PeerRejection, frame: Frame) => OutgoingFrame): Promise<TestNode> {
  const secrets = ['known to members']
  const node = await cluster.start(1, { secrets })
  let calls = 0
  const respond = (socket): void => {
    const code = calls++ % 2 === 0 ? 'incarnation' : 'set-back'
    const reader = new PeerFrameReader(10_000)
    socket.on('error', () => {})
    socket.write(MAGIC)
    socket.on('data', (piece) =>
      reader.push(piece, (frame) => {
        for (const chunk of answer(code, frame).chunks) socket.write(chunk)
        return true
      }),
    )
  }
  // TLS alone would keep an impostor out, so it is allowed to pass that step.
  const options = { secrets, clock: realClock, timeoutMs: 20_000, onReady: respond, onFailed: () => {} }
  const server = createServer((socket) => acceptSocket(socket, options))
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve)
  })
  onTestFinished(() => void server.close())
  cluster.proxyOf(2).target = (server.address() as { port: number }).port
  return node
}

describe("an impostor at a member's address", () => {
  test('cannot stop a node with a rejection before authentication', async () => {
    const node = await refusedBy((code) => encodeFrame(FRAME.rejection, encodeRejection(refusal(code))))
    await until('it was refused', () => node.transport.stats()['handshakes_refused_by_peer']! > 2)
    expect(node.handlers.refusals).toEqual([])
  })

  test('cannot stop a node with a verdict signed with another secret', async () => {
    const transcript: Uint8Array[] = []
    const node = await refusedBy((code, { type, header }) => {
      if (type === FRAME.hello) {
        const challenge = encodeChallenge({
          versions: { min: 2, max: 2 },
          clusterId: CLUSTER,
          hasSecret: true,
          nonce: randomBytes(32),
          callee: helloOf(2),
        })
        transcript.splice(0, Infinity, Buffer.from(header), challenge)
        return encodeFrame(FRAME.challenge, challenge)
      }
      const verdict = encodeDecision(refusal(code))
      const proof = proofOf('a guess', 'callee', [...transcript, header, verdict])
      return encodeFrame(FRAME.verdict, Buffer.concat([proof, verdict]))
    })
    await until('it has seen through both', () => node.transport.stats()['handshakes_refused_by_us']! > 2)
    expect(node.handlers.refusals).toEqual([])
    expect(node.logger.lines.join('\n')).toMatch(/does not know the peer secret/)
  })
})

describe('an admission that must be written to disk', () => {
  test('is confirmed once durable, and nothing is delivered before that', async () => {
    const noted = Promise.withResolvers<undefined>()
    const handlers = new RecordingHandlers()
    const asked = new Set<string>()
    handlers.admit = ({ name }) => {
      asked.add(name)
      return noted.promise
    }
    const [one, two] = [await cluster.start(1), await cluster.start(2, { handlers })]
    await until('it is asked', () => asked.has('n1'))
    expect([one.handlers.connections, two.handlers.connections]).toEqual([[], []])
    noted.resolve(undefined)
    await until('they are connected', () => one.handlers.up.has(two.id) && two.handlers.up.has(one.id))
  })

  test('closes the connection if it takes too long, and the next attempt succeeds', async () => {
    const handlers = new RecordingHandlers()
    const limits = { handshakeMsMax: 200 }
    const stuck = Promise.withResolvers<undefined>()
    handlers.admit = () => stuck.promise
    const [one, two] = [await cluster.start(1, { limits }), await cluster.start(2, { handlers, limits })]
    await until('the caller gives up', () => one.transport.stats()['connections_failed']! > 0)
    handlers.admit = () => undefined
    await until('they are connected', () => one.handlers.up.has(two.id) && two.handlers.up.has(one.id))
    stuck.resolve(undefined)
    one.transport.send([heartbeat(one.id, two.id, 4)])
    await until('it arrives', () => two.handlers.messages.length === 1)
  })
})
