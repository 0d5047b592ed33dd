// Tests the encoding of configuration entries, and the inputs that the decoder rejects.
import { expect, test } from 'vitest'
import { DecodeError } from '../../src/lib/bytes.ts'
import { beginConfiguration, openConfiguration } from '../../src/raft/index.ts'

const confState = {
  voters: ['00000000000000a1', '00000000000000b2'],
  votersOutgoing: ['00000000000000b2', 'ffffffffffffffff'],
  learners: ['00000000000000c3'],
  learnersNext: ['ffffffffffffffff'],
  autoLeave: true,
}

test('a configuration round-trips, and the remainder is left to the driver', () => {
  const { confState: read, rest } = openConfiguration(beginConfiguration(confState).uint8(42).finish())
  expect(read).toEqual(confState)
  expect([rest.uint8(), rest.remaining]).toEqual([42, 0])
})

test('every truncated encoding is rejected', () => {
  const data = beginConfiguration(confState).finish()
  for (let length = 0; length < data.length; length++)
    expect(() => openConfiguration(data.subarray(0, length)), `${length} bytes`).toThrow(DecodeError)
})

test.each([
  ['a later layout', { at: 0, byte: 2 }, /layout 2; this release reads 1/],
  ['more ids than bytes', { at: 1, byte: 127 }, /127 items in/],
  ['a character that no id has', { at: 3, byte: 0x2f }, /member id is invalid/],
  ['a flag that is neither set nor not', { at: -1, byte: 2 }, /flag has the invalid value 2/],
])('%s is rejected', (_, { at, byte }, message) => {
  const data = Buffer.from(beginConfiguration(confState).finish())
  data[at < 0 ? data.length + at : at] = byte
  expect(() => openConfiguration(data)).toThrow(message)
})
