// A binary page has exactly one encoding. Any other input throws a DecodeError.
import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { decodePage, encodePage } from '../../src/api/codec/page-codec.ts'
import { DecodeError, EMPTY_BYTES } from '../../src/lib/bytes.ts'

const hex = (text: string): Buffer => Buffer.from(text.replaceAll(/\s/g, ''), 'hex')

const a = {
  key: 'a',
  value: Buffer.from('hi'),
  contentType: '',
  createRevision: 7,
  modRevision: 17,
  version: 3,
  lease: '',
}
const b = {
  key: 'b',
  value: Buffer.alloc(0),
  contentType: 'a/b',
  createRevision: 9,
  modRevision: 9,
  version: 1,
  lease: '00000000000000a1',
  ttlMs: 500,
  origin: { atMs: 1_000, account: '', client: 'ada', note: '' },
}
const PAGE = { revision: 17, keysOnly: false, cursor: 'AQ', entries: [a, b], prefixes: ['c/'] }

const encode = (page) => encodePage(page, ({ ttlMs }) => ttlMs)
const BYTES = encode(PAGE)

describe('a binary page', () => {
  test('matches the example in FORMAT.md', () => {
    const text = readFileSync(new URL('../../src/api/FORMAT.md', import.meta.url), 'utf8')
    const example = hex(/```hex page\n([\s\S]*?)```/.exec(text)![1]!.replaceAll(/ {2,}.*$/gm, ''))
    expect(BYTES).toEqual(example)
    expect(decodePage(example)).toEqual(PAGE)
  })

  test('of keys has no values and no change metadata', () => {
    expect(decodePage(encode({ ...PAGE, keysOnly: true })).entries).toEqual([
      { ...a, value: EMPTY_BYTES },
      { ...b, value: EMPTY_BYTES, origin: undefined },
    ])
  })

  test('is rejected if it is truncated anywhere, or has a byte too many', () => {
    for (let length = 0; length < BYTES.length; length++)
      expect(() => decodePage(BYTES.subarray(0, length))).toThrow(DecodeError)
    expect(() => decodePage(Buffer.concat([BYTES, Buffer.of(0)]))).toThrow(DecodeError)
  })

  test('with any byte replaced is either rejected, or is the encoding of its result', () => {
    for (let at = 0; at < BYTES.length; at++) {
      for (let byte = 0; byte < 256; byte++) {
        const bytes = Buffer.from(BYTES).fill(byte, at, at + 1)
        let page
        try {
          page = decodePage(bytes)
        } catch (error) {
          if (error instanceof DecodeError) continue
          throw error
        }
        expect(encode(page).toString('hex')).toBe(bytes.toString('hex'))
      }
    }
  })

  test.each([
    ['02 00 01 00 00 00', 'unknown page version 2'],
    ['01 02 01 00 00 00', 'unknown flags'],
    ['01 00 01 01ff 00 00', 'not UTF-8'],
    ['01 00 01 00 ffffffff0f', 'cut short'],
    ['01 00 01 00 01 10 0161 010101 00 00', 'unknown flags'],
    ['01 00 01 00 01 00 00 010101 00 00', 'an empty key'],
    ['01 00 01 00 01 00 0161 010101 ffffffffff0f 00', 'cut short'],
    ['01 00 01 00 01 04 0161 010101 00 05 00', 'a time to live without a lease'],
    ['01 01 01 00 01 08 0161 010101 050000 00', 'unknown flags'],
    ['01 00 01 00 01 08 0161 010101 00 ffffffffffffff0f 0000 00', 'a time that is out of range'],
  ])('%s is rejected: %s', (bytes, message) => {
    expect(() => decodePage(hex(bytes))).toThrow(message)
  })
})
