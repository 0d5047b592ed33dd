// Key names in the web UI: unambiguous display of arbitrary bytes, and URLs.
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { hashOf, parseRoute } from '../../src/ui/model/route.ts'
import { ageOf } from '../../src/ui/model/clock-reading.ts'
import {
  editableName,
  folderOf,
  fromBase64url,
  fromBytes,
  keyOfText,
  labelOf,
  parentOf,
  spellingsOf,
  childFolderOf,
  textOfKey,
  toBase64url,
} from '../../src/ui/model/key-names.ts'

const anyKey = fc.uint8Array({ minLength: 1, maxLength: 20 }).map(fromBytes)

describe('a key', () => {
  it('round-trips through base64url and the URL, whatever its bytes', async () => {
    await fc.assert(
      fc.property(anyKey, anyKey, (key, prefix) => {
        expect(toBase64url(key)).toBe(Buffer.from(key, 'latin1').toString('base64url'))
        expect(fromBase64url(toBase64url(key))).toBe(key)
        const place = { view: 'keys', prefix, key } as const
        expect(parseRoute(hashOf(place))).toEqual(place)
        const past = { ...place, isHistory: true }
        expect(parseRoute(hashOf(past))).toEqual(past)
      }),
    )
  })

  it('is text if it is valid UTF-8', () => {
    expect(textOfKey(keyOfText('größe/\u{1F600}'))).toBe('größe/\u{1F600}')
    expect(textOfKey('a\xff')).toBeUndefined()
  })

  it.each([
    ['<img src=x onerror=alert(1)>', '<img src=x onerror=alert(1)>'],
    ['a\0b\n', 'a\\x00b\\x0a'],
    [keyOfText('a\u202Eb\u200B'), 'a\\u{202e}b\\u{200b}'],
    ['bin/\xff\x01', 'bin/\\xff\\x01'],
  ])('%j is shown as %j', (key, label) => {
    expect(labelOf(key)).toBe(label)
  })

  it.each([
    ['a/b/c', 'a/b/'],
    ['a/b/', 'a/'],
    ['a', ''],
    ['', ''],
  ])('%j is in the folder %j', (key, folder) => {
    expect(parentOf(key)).toBe(folder)
  })
})

describe('a list of names', () => {
  it.each([
    ['config/we', 'config/'],
    ['config/', 'config/'],
    ['con', ''],
  ])('that start with %j is in the folder %j', (prefix, folder) => {
    expect(folderOf(prefix)).toBe(folder)
  })

  it.each([
    ['a/b/c/', 'a/', 'a/b/'],
    ['a/b/', '', 'a/'],
    ['a/', 'a/', undefined],
    ['b/c/', 'a/', undefined],
  ])('after leaving %j for %j, the selection is %j', (left, folder, step) => {
    expect(childFolderOf(left, folder)).toBe(step)
  })
})

it('tries a name as typed first, then without pasted whitespace and slashes', () => {
  expect(spellingsOf('a/b')).toEqual(['a/b'])
  expect(spellingsOf(' /a/b\t')).toEqual([' /a/b\t', '/a/b', 'a/b'])
  expect(spellingsOf(keyOfText('à'))).toEqual([keyOfText('à')])
  expect(spellingsOf('')).toEqual([])
})

it('computes an age even if one clock pauses or is set back', () => {
  const then = { wall: 100_000, steady: 5_000 }
  expect(ageOf(then, { wall: 103_000, steady: 8_000 })).toBe(3_000)
  expect(ageOf(then, { wall: 90_000, steady: 8_000 })).toBe(3_000)
  expect(ageOf(then, { wall: 700_000, steady: 5_000 })).toBe(600_000)
  expect(ageOf(then, { wall: 90_000, steady: 5_000 })).toBe(0)
})

describe('a URL fragment', () => {
  it('opens a view, folder and key, and defaults to all keys', () => {
    expect(parseRoute('#/live/web/')).toEqual({ view: 'live', prefix: 'web/', key: undefined })
    expect(parseRoute('#/keys/web/?key=web/a%3Fb')).toEqual({ view: 'keys', prefix: 'web/', key: 'web/a?b' })
    for (const hash of ['', '#', '#/nonsense/'])
      expect(parseRoute(hash)).toEqual({ view: 'keys', prefix: '', key: undefined })
  })
})

it('a name in an input keeps every byte that is not edited', async () => {
  const tricky = fc
    .array(fc.constantFrom('\\x41', '\\', '\n', '\xff', keyOfText('é'), '/'))
    .map((parts) => parts.join(''))
  await fc.assert(
    fc.property(fc.oneof(anyKey, tricky), (key) => {
      const { text, parse } = editableName(key)
      // An input drops line breaks.
      expect(text).not.toMatch(/[\r\n]/)
      expect(parse(`${text}-ü`)).toBe(key + keyOfText('-ü'))
    }),
  )
})
