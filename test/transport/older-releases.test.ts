// Tests byte-level compatibility with the hello and challenge of release 0.1.0, in both directions.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { decodeChallenge, decodeHello, encodeChallenge, encodeHello } from '../../src/transport/handshake-codec.ts'

const file = new URL('../system/compatibility/0.1.0/handshake.json', import.meta.url)
const kept: { hello: string; challenge: string } = JSON.parse(readFileSync(file, 'utf8'))
const [hello, challenge] = [kept.hello, kept.challenge].map((hex) => Buffer.from(hex, 'hex'))

test('a hello and a challenge of 0.1.0 identify the sender and have no cluster versions', () => {
  const silent = { start: undefined, clusterVersionMax: undefined, foundedVersion: undefined }
  const { caller, channel, callee } = decodeHello(hello)
  expect({ caller, channel, callee }).toMatchObject({
    caller: { name: 'n1', boot: 7, version: '0.1.0', url: 'http://10.0.0.1:7700', ...silent },
    channel: 'raft',
    callee: { name: 'n2' },
  })
  expect(decodeChallenge(challenge).callee).toMatchObject({ name: 'n2', version: '0.1.0', ...silent })
})

test('current messages start with the same bytes, so that 0.1.0 can read them', () => {
  const ours = encodeHello(decodeHello(hello))
  expect(ours.subarray(0, hello.length).equals(hello)).toBe(true)
  const answer = encodeChallenge(decodeChallenge(challenge))
  expect(answer.subarray(0, challenge.length).equals(challenge)).toBe(true)
})

test.each([
  [{ zone: 'eu-west-1a', leaderRank: 0 }],
  [{ zone: 'z'.repeat(64), leaderRank: undefined }],
  [{ zone: undefined, leaderRank: 100 }],
  [{ zone: undefined, leaderRank: undefined }],
])('%j follows the bytes of 0.1.0, and is read back', (fields) => {
  const [oldHello, oldChallenge] = [decodeHello(hello), decodeChallenge(challenge)]
  const ours = encodeHello({ ...oldHello, caller: { ...oldHello.caller, ...fields } })
  expect(ours.subarray(0, hello.length).equals(hello)).toBe(true)
  expect(decodeHello(ours).caller).toMatchObject(fields)
  const response = encodeChallenge({ ...oldChallenge, callee: { ...oldChallenge.callee, ...fields } })
  expect(decodeChallenge(response).callee).toMatchObject(fields)
})

test('an invalid zone is ignored, and the other fields are still read', () => {
  const old = decodeHello(hello)
  const caller = { ...old.caller, zone: 'two words', peer: '10.0.0.1:7701' }
  expect(decodeHello(encodeHello({ ...old, caller })).caller).toMatchObject({ zone: undefined, peer: caller.peer })
})
