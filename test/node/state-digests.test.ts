// A peer's digests are compared only if every field is valid, because a difference can make a node discard its state.
import { expect, it } from 'vitest'
import { DIGEST_VERSION } from '../../src/kv/index.ts'
import { parseStateDigests } from '../../src/node/integrity/state-digests.ts'

const VALID = {
  version: DIGEST_VERSION,
  isWaiting: false,
  receivedIndex: 7,
  states: [[9, 'a']],
  configuration: [3, 'b'],
}
const DIGESTS = [undefined, null, 'ab', [], [1], [1, 'a', 2], [1.5, 'a'], ['1', 'a'], [1, 2]]
const INVALID = {
  version: [undefined, DIGEST_VERSION - 1, DIGEST_VERSION + 1],
  isWaiting: [undefined, 0],
  receivedIndex: [undefined, '7', 0.5],
  states: [undefined, {}, ...DIGESTS.map((digest) => [[9, 'a'], digest])],
  configuration: DIGESTS,
}

it('any one invalid field rejects the response', () => {
  expect([VALID, undefined, null].map(parseStateDigests)).toEqual([VALID, undefined, undefined])
  for (const [name, values] of Object.entries(INVALID))
    for (const value of values)
      expect(parseStateDigests({ ...VALID, [name]: value }), `${name}: ${JSON.stringify(value)}`).toBeUndefined()
})
