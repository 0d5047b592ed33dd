// The fast entry encoders produce exactly the same text as JSON.stringify.
import { describe, expect, it } from 'vitest'
import type { KeyEntry } from '../../../src/api/command-results.ts'
import { entryDocument, entryText } from '../../../src/server/http/responses/entry-json.ts'
import { ListingJson } from '../../../src/server/http/responses/listing-json.ts'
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

function expectSame(entries: readonly KeyEntry[], shape = {}, ttlMs?: number): void {
  const json = new ListingJson(shape, entries)
  for (const one of entries) {
    json.entry(one, ttlMs)
    json.text('\n')
  }
  const expected = entries.map((one) => `${JSON.stringify(entryDocument(one, { ...shape, ttlMs }))}\n`)
  expect(json.finish().toString(), `SEED=${SEED}`).toBe(expected.join(''))
}

describe('the encoder of listings', () => {
  it('matches JSON.stringify with every byte at every position in a word', () => {
    for (let byte = 0; byte < 256; byte++) {
      const texts = [0, 1, 2, 3, 8].map((at) => 'x'.repeat(at) + String.fromCharCode(byte) + 'x'.repeat(8 - at))
      expectSame(texts.flatMap((text) => [entry({ value: Buffer.from(text, 'latin1') }), entry({ key: text })]))
    }
  })

  it('matches JSON.stringify for binary values and for text of every length', () => {
    const prng = new Prng(CASES)
    for (let length = 0; length < 200; length++) {
      const binary = Buffer.from(Array.from({ length }, () => prng.below(256)))
      const text = Array.from({ length }, () =>
        prng.pick(['a', 'é', '€', '😀', '\n', '\t', '\r', '"', '\u2028', '\ufeff']),
      )
      expectSame([entry({ value: binary }), entry({ value: Buffer.from(text.join('')) })])
    }
  })

  it('reserves enough for the longest numbers and for text in which every character is escaped', () => {
    const [text, number] = ['"'.repeat(1_000), Number.MAX_SAFE_INTEGER]
    for (const quotes of ['"', text]) {
      const origin = { atMs: 8.64e15, account: quotes, client: quotes, note: quotes }
      const texts = { key: quotes, value: Buffer.from(quotes), contentType: quotes, lease: quotes, origin }
      const longest = entry({ ...texts, createRevision: number, modRevision: number, version: number })
      expectSame(
        Array.from({ length: 50 }, () => longest),
        {},
        number,
      )
    }
  })

  it('matches JSON.stringify for arbitrary pages', () => {
    const prng = new Prng(`${CASES}/listings`)
    const text = (): string => prng.pick(['', '', 'plain', 'a"b\\', some(prng, 6)])
    const count = (): number => prng.pick([10, 2]) ** prng.below(16) * prng.pick([1, 1, 4]) - prng.below(2)
    const someEntry = (): KeyEntry =>
      entry({
        key: `k${text()}`,
        value: Buffer.from(prng.chance(1, 20) ? 'x'.repeat(3_000) : text() + text(), 'latin1'),
        contentType: text(),
        createRevision: count(),
        modRevision: prng.pick([2 ** 31 - 1, 2 ** 31, count()]),
        lease: text(),
        origin: prng.pick([undefined, { ...originAt(prng), account: text(), client: text(), note: text() }]),
      })
    for (let round = 0; round < 300; round++) {
      const shape = prng.pick([{}, {}, { keysOnly: true }, { valueBytes: 3 }])
      expectSame(Array.from({ length: prng.below(30) }, someEntry), shape, prng.pick([undefined, 0, 1_500]))
    }
  })
})
