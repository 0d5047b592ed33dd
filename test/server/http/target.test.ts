// Request targets: every byte of a key is preserved, nothing is normalized, and malformed targets are rejected.
import { describe, expect, it } from 'vitest'
import { QuorateError } from '../../../src/api/errors.ts'
import { routeOf } from '../../../src/server/http/routes.ts'
import { authorityOf, keyOf, queryOf } from '../../../src/server/http/parsing/target.ts'

const codeOf = (target: string): string => {
  try {
    keyOf(target)
  } catch (error) {
    if (error instanceof QuorateError) return error.code
    throw error
  }
  throw new Error(`${target} was accepted`)
}

const everyByte = Array.from({ length: 256 }, (_, byte) => byte)

describe('the key of a target', () => {
  it('can contain any percent-encoded byte, with upper- or lower-case digits', () => {
    for (const byte of everyByte) {
      const hex = byte.toString(16).padStart(2, '0')
      expect(keyOf(`/v1/kv/%${hex}`)).toBe(String.fromCharCode(byte))
      expect(keyOf(`/v1/kv/%${hex.toUpperCase()}?x`)).toBe(String.fromCharCode(byte))
    }
  })

  it('preserves dots, slashes and plus signs', () => {
    for (const key of ['.', '..', 'a//b', 'a/', '/', 'x/../y', 'a+b', '__proto__', 'constructor', '*', '~'])
      expect(keyOf(`/v1/kv/${key}`)).toBe(key)
    expect(keyOf('/v1/kv/%2e%2E')).toBe('..')
    expect(keyOf('/v1/kv/a%2Fb')).toBe('a/b')
    expect(keyOf('/v1/kv/%252F')).toBe('%2F')
  })

  it('is not decoded as UTF-8, so two invalid sequences remain distinct keys', () => {
    expect(keyOf('/v1/kv/%ff')).not.toBe(keyOf('/v1/kv/%fe'))
    expect(keyOf('/v1/kv/%ff%fe')).toBe('\xff\xfe')
    expect(keyOf('/v1/kv/\xc3\xa9')).toBe(keyOf('/v1/kv/%c3%a9'))
  })

  it('ends at the first question mark', () => {
    expect(keyOf('/v1/kv/a?b?c')).toBe('a')
    expect(queryOf('/v1/kv/a?b?c')).toBe('b?c')
    expect(keyOf('/v1/kv/a%3Fb')).toBe('a?b')
    expect(queryOf('/v1/kv/a')).toBeUndefined()
  })

  it('is rejected if an escape is truncated or not hexadecimal', () => {
    for (const bad of ['%', '%2', '%zz', '%2g', 'a%', '%%41', '%-1', '% 1', '%0x'])
      expect(codeOf(`/v1/kv/${bad}`)).toBe('BAD_REQUEST')
    expect(codeOf('/v1/kv/\u20ac')).toBe('BAD_REQUEST')
    expect(codeOf('/v1/kv/%41\u20ac')).toBe('BAD_REQUEST')
  })

  it('is required, and limited to 4,096 decoded bytes', () => {
    expect(codeOf('/v1/kv/')).toBe('KEY_REQUIRED')
    expect(codeOf('/v1/kv/?a')).toBe('KEY_REQUIRED')
    expect(codeOf('/v1/kv64/')).toBe('KEY_REQUIRED')
    expect(keyOf(`/v1/kv/${'%00'.repeat(4_096)}`)).toHaveLength(4_096)
    expect(codeOf(`/v1/kv/${'%00'.repeat(4_097)}`)).toBe('KEY_TOO_LONG')
    expect(codeOf(`/v1/kv/${'a'.repeat(4_097)}`)).toBe('KEY_TOO_LONG')
    expect(codeOf(`/v1/kv64/${Buffer.alloc(4_097).toString('base64url')}`)).toBe('KEY_TOO_LONG')
  })

  it('can be given in canonical base64url', () => {
    const bytes = Buffer.from(everyByte)
    expect(keyOf(`/v1/kv64/${bytes.toString('base64url')}`)).toBe(bytes.toString('latin1'))
    for (const bad of ['YQ==', 'YR', 'Y', 'a+b_', 'a/b_', '%59%51', 'YQ\n', 'Y Q'])
      expect(codeOf(`/v1/kv64/${bad}`)).toBe('BAD_REQUEST')
  })

  it('is found after the authority of an absolute target', () => {
    expect(keyOf('http://h:1/v1/kv/a%00')).toBe('a\0')
    expect(keyOf('HTTP://h/v1/kv64/YQ?cas=1')).toBe('a')
    expect(authorityOf('http://h:1/v1/kv/a')).toBe('h:1')
    expect(authorityOf('/v1/kv/http://h')).toBeUndefined()
  })
})

describe('the route of a target', () => {
  it('is the same for all keys', () => {
    for (const key of ['', 'a', '%', '..', '%zz', '_', '?x'])
      for (const prefix of ['/v1/kv/', '/v1/kv64/', 'http://h/v1/kv/'])
        expect(routeOf(prefix + key)).toBe('/v1/kv/{key}')
  })

  it('is the path itself for known paths, and a placeholder for all others', () => {
    expect(routeOf('/v1/status?x')).toBe('/v1/status')
    expect(routeOf('http://h')).toBe('/')
    expect(routeOf('/')).toBe('/')
    expect(routeOf('/v1/kv?prefix=a')).toBe('/v1/kv')
    for (const path of ['/v1/leases/', '/v1/leases/x', 'http://h/v1/leases/a/b'])
      expect(routeOf(path)).toBe('/v1/leases/{id}')
    expect(routeOf('/v1/leases/_/keepalive?x')).toBe('/v1/leases/{id}/keepalive')
    for (const name of ['', 'a', 'a/b', '_', '%zz', '..'])
      expect([routeOf(`/v1/locks/${name}`), routeOf(`/v1/elections/${name}`)]).toEqual([
        '/v1/locks/{name}',
        '/v1/elections/{name}',
      ])
    for (const path of ['/v1/kv-', '/v1/status/', '/V1/status', '/v1/%73tatus', '/_', '*', '', '/%zz', '/__proto__'])
      expect(routeOf(path)).toBe('/_')
  })
})
