// Tests that every binary key survives encoding in a request path, proxies and URL parsers.
import { posix } from 'node:path'
import { describe, expect, test } from 'vitest'
import { keyPath, nameTarget } from '../../src/client/entries/keys.ts'
import { Prng } from '../../src/lib/prng.ts'
import { nameOf } from '../../src/server/http/parsing/target.ts'
import { SEED } from '../support/seed.ts'

/** Returns the key that a node decodes from the path. */
function decode(target: string): Buffer {
  if (target.startsWith('/v1/kv64/')) return Buffer.from(target.slice('/v1/kv64/'.length), 'base64url')
  expect(target.startsWith('/v1/kv/')).toBe(true)
  return Buffer.from(target.slice('/v1/kv/'.length), 'latin1')
}

/** Returns the path as a URL parser normalizes it. */
const parsed = (target: string): string => new URL(`http://host${target}`).pathname
const normalized = (target: string): string => posix.normalize(parsed(target))

describe('the request path of a key', () => {
  const odd = [
    '.',
    '..',
    'a/..',
    'a/../b',
    './a',
    'a//b',
    'a/',
    '/a',
    '/',
    'a b',
    'a+b',
    'a?b',
    'a#b',
    'a%2Fb',
    '%2e%2e',
    '%',
    '\\',
    'a;b',
    '~',
    'é',
    '😀',
    '\u0000',
    '\ufeff',
    '__proto__',
    'constructor',
    'x'.repeat(4_096),
    `${'a/'.repeat(2_000)}a`,
    'a...b',
    '.hidden',
    'trailing.',
  ]
  for (const key of odd) {
    test(`round-trips ${JSON.stringify(key.length > 20 ? `${key.slice(0, 20)}…` : key)}`, () => {
      const target = keyPath(key)
      expect(decode(target)).toEqual(Buffer.from(key, 'utf8'))
      expect(parsed(target)).toBe(target)
      expect(keyPath(Buffer.from(key, 'utf8'))).toBe(target)
    })
  }

  test('encodes every byte value, and survives URL parsers', () => {
    for (let byte = 0; byte < 256; byte++) {
      for (const key of [[byte], [byte, byte], [0x61, byte, 0x62]].map((bytes) => Uint8Array.from(bytes))) {
        const target = keyPath(key)
        expect(decode(target)).toEqual(Buffer.from(key))
        expect(parsed(target)).toBe(target)
        expect(target).toMatch(/^[!-~]+$/)
      }
    }
  })

  test('is distinct for random keys', () => {
    const prng = new Prng(`keys ${SEED}`)
    const alphabet = Buffer.from('ab./~-_%+é?#', 'latin1')
    const seen = new Map<string, string>()
    for (let round = 0; round < 5_000; round++) {
      const key = Buffer.from(Array.from({ length: prng.between(1, 12) }, () => alphabet[prng.below(alphabet.length)]!))
      const target = keyPath(key)
      expect(decode(target), `SEED=${SEED}`).toEqual(key)
      expect(parsed(target), `SEED=${SEED}`).toBe(target)
      expect(seen.get(target) ?? key.toString('hex'), `SEED=${SEED}`).toBe(key.toString('hex'))
      seen.set(target, key.toString('hex'))
    }
  })

  test('stays readable for ordinary keys', () => {
    expect(keyPath('config/app-1/db.host')).toBe('/v1/kv/config/app-1/db.host')
    expect(keyPath('user:1')).toBe('/v1/kv64/dXNlcjox')
  })
})

test(`a lock's name survives a normalized path, and its slashes are encoded only if necessary (SEED=${SEED})`, () => {
  const prng = new Prng(`lock names ${SEED}`)
  for (let round = 0; round < 2_000; round++) {
    const segments = Array.from({ length: prng.between(2, 4) }, () =>
      prng.pick(['', '.', '..', 'a', '.b', 'é :?#\\', '%2F']),
    )
    const target = `/v1/locks/${nameTarget(segments.join('/'))}`
    expect(Buffer.from(nameOf(normalized(target)), 'latin1').toString()).toBe(segments.join('/'))
    const plain = `/v1/locks/${segments.map(encodeURIComponent).join('/')}`
    expect(target.includes('%2F')).toBe(normalized(plain) !== plain)
  }
})
