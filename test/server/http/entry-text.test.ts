// The fast entry encoder produces exactly the same text as JSON.stringify.
import { describe, expect, it } from 'vitest'
import type { KeyEntry } from '../../../src/api/command-results.ts'
import { entryDocument, entryText } from '../../../src/server/http/responses/entry-json.ts'
import type { ChangeMetadata } from '../../../src/api/change-metadata.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { casesOf, SEED } from '../../support/seed.ts'

const CASES = casesOf('20241121')

const entry = (fields: Partial<KeyEntry> = {}): KeyEntry => ({
  key: 'k',
  value: Buffer.from('v'),
  contentType: '',
  createRevision: 2,
  modRevision: 3,
  version: 1,
  lease: '',
  ...fields,
})

/** A mix of ordinary bytes and bytes that are special in JSON or UTF-8. */
const PARTS = [
  'a',
  ' ',
  '~',
  '"',
  '\\',
  '\n',
  '\0',
  '\x7f',
  '\x80',
  '\xff',
  '\xc3\xa4',
  '\xef\xbb\xbf',
  '\xe2\x80\xa8',
] as const

const some = (prng: Prng, lengthMax: number): string =>
  Array.from({ length: prng.below(lengthMax) }, () => (prng.chance(3, 4) ? 'x' : prng.pick(PARTS))).join('')

const originAt = (prng: Prng): ChangeMetadata => ({
  atMs: prng.below(60_000) * prng.pick([1, 1_000, 70_000_000]),
  account: '',
  client: '',
  note: '',
})

describe('the fast entry encoder', () => {
  it.each(PARTS)('matches JSON.stringify with %j in the key and the value', (part) => {
    const of = entry({ key: `a${part}`, value: Buffer.from(`b${part}c`, 'latin1') })
    expect(entryText(of)).toBe(JSON.stringify(entryDocument(of)))
  })

  it('matches JSON.stringify for arbitrary entries', () => {
    const prng = new Prng(CASES)
    for (let round = 0; round < 2_000; round++) {
      const of = entry({
        key: some(prng, 12),
        value: Buffer.from(some(prng, prng.chance(1, 20) ? 3_000 : 12), 'latin1'),
        contentType: prng.pick(['', 'text/plain', 'a"b', 'ä']),
        createRevision: prng.below(1_000),
        lease: prng.pick(['', '00000000000000a1']),
        origin: prng.pick([undefined, originAt(prng), { ...originAt(prng), account: 'ä"', note: 'why' }]),
      })
      const shape = { keysOnly: prng.chance(1, 2), valueBytes: prng.pick([undefined, 0, 5]) }
      const ttlMs = prng.pick([undefined, 0, 1_500])
      const expected = JSON.stringify(entryDocument(of, { ...shape, ttlMs }))
      expect(entryText(of, shape, ttlMs), `SEED=${SEED}, round ${round}`).toBe(expected)
    }
  })
})
