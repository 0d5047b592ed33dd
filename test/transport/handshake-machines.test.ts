// Tests both ends of the handshake as state machines, without sockets.
import { randomBytes } from 'node:crypto'
import { describe, expect, test } from 'vitest'
import { PeerFrameReader, MAGIC, type OutgoingFrame } from '../../src/transport/frame.ts'
import {
  CalleeHandshake,
  CallerHandshake,
  commonVersion,
  type HandshakeContext,
  type HandshakeOutcome,
} from '../../src/transport/handshake.ts'
import { CLUSTER, helloOf, idOf } from './support/network.ts'

const context = (number: number, extra: Partial<HandshakeContext> = {}): HandshakeContext => ({
  clusterId: CLUSTER,
  self: helloOf(number),
  secrets: ['secret'],
  isEncrypted: true,
  versions: { min: 1, max: 1 },
  members: new Map([1, 2].map((one) => [idOf(one), { id: idOf(one), name: `n${one}`, peer: '127.0.0.1:1' }])),
  random: (bytes) => randomBytes(bytes),
  admit: () => undefined,
  ...extra,
})

/** The length of a frame's prefix. */
const PREFIX_BYTES = 12

/** Runs the handshake until one side finishes. `tamper` may modify frames, and `extra` overrides the context. */
function talk(
  tamper: (frame: OutgoingFrame, number: number) => OutgoingFrame,
  extra: Partial<HandshakeContext> = {},
  callerExtra: Partial<HandshakeContext> = {},
): (HandshakeOutcome | undefined)[] {
  const toCallee: OutgoingFrame[] = []
  const toCaller: OutgoingFrame[] = []
  const caller = new CallerHandshake(context(1, callerExtra), { id: idOf(2), name: 'n2', peer: '' }, 'raft', (frame) =>
    toCallee.push(frame),
  )
  const callee = new CalleeHandshake(context(2, extra), (frame) => toCaller.push(frame))
  const outcomes: (HandshakeOutcome | undefined)[] = [undefined, undefined]
  let passed = 0
  const pass = (frame: OutgoingFrame, end: CallerHandshake | CalleeHandshake, at: number): void => {
    const reader = new PeerFrameReader(10_000)
    const bytes = Buffer.concat([MAGIC, ...tamper(frame, passed++).chunks])
    if (outcomes[at] !== undefined) return
    reader.push(bytes, (one) => {
      const progress = end.receive(one)
      if (progress instanceof Promise) throw new Error('nothing has to be made durable here')
      outcomes[at] = progress
      return true
    })
  }
  while (toCallee.length + toCaller.length > 0) {
    for (const frame of toCallee.splice(0)) pass(frame, callee, 1)
    for (const frame of toCaller.splice(0)) pass(frame, caller, 0)
  }
  return outcomes
}

describe('without sockets', () => {
  test('both sides accept and identify each other', () => {
    expect(talk((frame) => frame)).toEqual([
      { kind: 'accepted', peer: helloOf(2), channel: 'raft', version: 1 },
      { kind: 'accepted', peer: helloOf(1), channel: 'raft', version: 1 },
    ])
  })

  test('a node of another cluster is rejected with a reason', () => {
    const outcomes = talk((frame) => frame, { clusterId: '00000000000000c2' })
    for (const outcome of outcomes) expect(outcome).toMatchObject({ kind: 'refused', code: 'cluster-id' })
  })

  test('plaintext is rejected if both sides have a secret', () => {
    const [outcome] = talk((frame) => frame, { isEncrypted: false })
    expect(outcome).toMatchObject({ kind: 'refused', by: 'peer', code: 'encryption' })
  })

  test('a rejection in a verdict is authenticated only if the verdict is unmodified', () => {
    const refused: Partial<HandshakeContext> = { admit: () => 'incarnation' }
    expect(talk((frame) => frame, refused)[0]).toMatchObject({ by: 'peer', code: 'incarnation', isAuthenticated: true })
    const MAC_BYTES = 32
    for (let at = PREFIX_BYTES; at < PREFIX_BYTES + MAC_BYTES + 60; at++) {
      const change = (frame: OutgoingFrame, number: number): OutgoingFrame => {
        const bytes = Buffer.concat(frame.chunks)
        if (number === 3) bytes[at]! ^= 1
        return { ...frame, chunks: [bytes] }
      }
      try {
        expect(talk(change, refused)[0], `byte ${at}`).toMatchObject({
          by: 'us',
          code: 'secret',
          isAuthenticated: false,
        })
      } catch (error) {
        if ((error as Error).name !== 'DecodeError') throw error
      }
    }
  })

  test("both sides learn the other's process start", () => {
    const start = { number: 300, token: '0123456789abcdef' }
    const outcomes = talk((frame) => frame, { self: helloOf(2, { start }) })
    expect(outcomes[0]).toMatchObject({ kind: 'accepted', peer: { name: 'n2', start } })
    expect(outcomes[1]).toMatchObject({ kind: 'accepted', peer: { name: 'n1', start: undefined } })
  })

  test('any modified byte in the first four messages is detected', () => {
    for (let message = 0; message < 4; message++)
      for (let at = 12; at < 200; at += 3) {
        let isChanged = false
        const change = (frame: OutgoingFrame, number: number): OutgoingFrame => {
          const bytes = Buffer.concat(frame.chunks)
          if (number !== message || at >= bytes.length) return frame
          isChanged = true
          bytes[at]! ^= 1
          return { ...frame, chunks: [bytes] }
        }
        try {
          const outcomes = talk(change)
          if (isChanged)
            expect(
              outcomes.every((outcome) => outcome?.kind === 'accepted'),
              `${message}/${at}`,
            ).toBe(false)
        } catch (error) {
          expect((error as Error).name).toBe('DecodeError')
        }
      }
  })

  test.each([
    [{ min: 1, max: 1 }, { min: 1, max: 1 }, 1],
    [{ min: 1, max: 3 }, { min: 2, max: 5 }, 3],
    [{ min: 2, max: 5 }, { min: 1, max: 2 }, 2],
    [{ min: 1, max: 1 }, { min: 2, max: 2 }, undefined],
  ])('the highest common version of %j and %j is %s', (a, b, version) => {
    expect(commonVersion(a, b)).toBe(version)
    expect(commonVersion(b, a)).toBe(version)
  })
})
