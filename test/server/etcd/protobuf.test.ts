// The protobuf codec: comparison with Google's library, round trips of random messages, and malformed input.
import { isDeepStrictEqual } from 'node:util'
import { expect, it } from 'vitest'
import { DecodeError } from '../../../src/lib/bytes.ts'
import { Prng } from '../../../src/lib/prng.ts'
import * as m from '../../../src/server/etcd/messages.ts'
import { decode, encode, encodedLength, encodeWithin } from '../../../src/server/etcd/protobuf.ts'
import { ZERO_ID } from '../../../src/server/etcd/schema.ts'
import { casesOf, SEED } from '../../support/seed.ts'

const bytes = (text) => Buffer.from(text)
const CASES = casesOf('protobuf')

/** Encoded by Python's protobuf with the definitions of etcd. */
const SAMPLES = [
  [
    m.RangeRequest,
    '0a016112016218ac0220ffffffffffffffffff0128023004400168808080808020',
    {
      key: bytes('a'),
      range_end: bytes('b'),
      limit: 300,
      revision: -1,
      sort_order: 2,
      sort_target: 4,
      keys_only: true,
      max_create_revision: 2 ** 40,
    },
  ],
  [
    m.TxnRequest,
    '0a09080110031a016b3a000a091a016b200082040100121312110a02ff0012017618d9cbf2b8968ddda6691a022200',
    {
      compare: [
        { result: 1, target: 3, key: bytes('k'), value: bytes('') },
        { key: bytes('k'), version: 0, range_end: bytes('\0') },
      ],
      success: [{ request_put: { key: Buffer.from('ff00', 'hex'), value: bytes('v'), lease: '694d7469671ca5d9' } }],
      failure: [{ request_txn: {} }],
    },
  ],
  [
    m.RangeResponse,
    '0a1108b298eaf1948386fccd0110011803200212100a016b1002180320022a02c3a930ff01180120f0a204',
    {
      header: { cluster_id: 'cdf818194e3a8c32', member_id: '0000000000000001', revision: 3, raft_term: 2 },
      kvs: [
        {
          key: bytes('k'),
          create_revision: 2,
          mod_revision: 3,
          version: 2,
          value: bytes('é'),
          lease: '00000000000000ff',
        },
      ],
      more: true,
      count: 70_000,
    },
  ],
  [
    m.WatchResponse,
    '10ffffffffffffffffff013202c3a95a0d080112090a016b188080808020',
    { watch_id: -1, cancel_reason: 'é', events: [{ type: 1, kv: { key: bytes('k'), mod_revision: 2 ** 33 } }] },
  ],
]

it('encodes and decodes the same bytes as the protobuf library', () => {
  for (const [message, hex, value] of SAMPLES) {
    expect(encode(message, value).toString('hex')).toBe(hex)
    expect(decode(message, Buffer.from(hex, 'hex'))).toMatchObject(value)
  }
})

it('decodes packed repeated fields, as clients use for watch filters', () => {
  const { create_request: request } = decode(m.EtcdWatchRequest, Buffer.from('0a0b0a016b18052a0200013001', 'hex'))
  expect(request).toMatchObject({ start_revision: 5, filters: [0, 1], prev_kv: true })
})

it('fills absent fields with their default, and distinguishes an absent operand from zero', () => {
  expect(decode(m.PutRequest, Buffer.alloc(0))).toMatchObject({ lease: ZERO_ID, prev_kv: false })
  expect(decode(m.EtcdCompare, Buffer.alloc(0)).version).toBeUndefined()
  expect(decode(m.EtcdCompare, encode(m.EtcdCompare, { version: 0 })).version).toBe(0)
})

it('skips unknown fields', () => {
  const newer = Buffer.concat([
    Buffer.from('c03e05c23e02abcdc53e01020304c13e0102030405060708', 'hex'),
    encode(m.PutRequest, { prev_kv: true }),
  ])
  expect(decode(m.PutRequest, newer).prev_kv).toBe(true)
})

function randomValue(prng, field, depth) {
  const length = prng.chance(1, 200) ? 70_000 : prng.below(20)
  switch (field.kind) {
    case 'bytes':
      return Buffer.alloc(length, prng.below(256))
    case 'text':
      return 'ü'.repeat(length)
    case 'id':
      return Buffer.from(Array.from({ length: 8 }, () => prng.below(256))).toString('hex')
    case 'bool':
      return prng.chance(1, 2)
    case 'message':
      return randomMessage(prng, field.message(), depth + 1)
    default:
      return prng.below(2 ** prng.below(32)) * 2 ** prng.below(22) * (prng.chance(1, 5) ? -1 : 1) || 0
  }
}

function randomMessage(prng, { fields, empty }, depth = 0) {
  const message = { ...empty }
  for (const field of fields) {
    if (prng.chance(1, 3) || (depth > 3 && field.kind === 'message')) continue
    const one = () => randomValue(prng, field, depth)
    message[field.name] = field.isRepeated ? Array.from({ length: prng.below(4) }, one) : one()
  }
  return message
}

const ALL = Object.values(m).filter((value) => value.fields !== undefined)

it('round-trips random messages', () => {
  const prng = new Prng(CASES)
  for (let round = 0; round < 20; round++) {
    for (const message of ALL) {
      const value = randomMessage(prng, message)
      if (!isDeepStrictEqual(decode(message, encode(message, value)), value)) expect.fail(`SEED=${SEED}`)
    }
  }
})

it('computes the length of random messages, and encodes them only within a limit', () => {
  const prng = new Prng(CASES)
  for (const message of ALL) {
    const value = randomMessage(prng, message)
    const whole = encode(message, value)
    expect(encodedLength(message, value), `SEED=${SEED}`).toBe(whole.length)
    expect(encodeWithin(message, value, 0, whole.length), `SEED=${SEED}`).toEqual(whole)
    if (whole.length > 0) expect(encodeWithin(message, value, 0, whole.length - 1), `SEED=${SEED}`).toBeUndefined()
  }
})

it('either decodes or rejects every truncated or corrupted message', () => {
  const prng = new Prng(CASES)
  let refusals = 0
  for (let round = 0; round < 3_000; round++) {
    const message = ALL[prng.below(ALL.length)]
    const encoded = encode(message, randomMessage(prng, message)).subarray(0, 2_000)
    if (encoded.length === 0) continue
    const broken = Buffer.from(encoded.subarray(0, 1 + prng.below(encoded.length)))
    for (let flips = prng.below(3); flips > 0; flips--) broken[prng.below(broken.length)] ^= 1 << prng.below(8)
    try {
      decode(message, broken)
    } catch (error) {
      expect(error, `SEED=${SEED}`).toBeInstanceOf(DecodeError)
      refusals++
    }
  }
  expect(refusals).toBeGreaterThan(100)
})

it('rejects small messages that would exhaust the memory or the stack', () => {
  const manyParts = Buffer.alloc(200_000, Buffer.from('0a00', 'hex'))
  expect(() => decode(m.TxnRequest, manyParts)).toThrow('too many elements')
  const deep = Array.from({ length: 40 }).reduce((inner) => ({ success: [{ request_txn: inner }] }), {})
  expect(() => decode(m.TxnRequest, encode(m.TxnRequest, deep))).toThrow('nested too deeply')
})
