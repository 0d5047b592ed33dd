// Tests that sizes, durations and addresses are parsed strictly, without guessing.
import { describe, expect, it } from 'vitest'
import { AddressError, formatAddress, parseAddress, parseOrigins } from '../../../src/server/config/addresses.ts'
import {
  parseDuration,
  parseMilliseconds,
  parseNumber,
  parseSize,
  showQuantity,
} from '../../../src/server/config/units.ts'

describe('units', () => {
  it('parses sizes', () => {
    expect(parseSize('0')).toEqual({ value: 0 })
    expect(parseSize('512B')).toEqual({ value: 512 })
    expect(parseSize('16MiB')).toEqual({ value: 16_777_216 })
    expect(parseSize('2TiB')).toEqual({ value: 2 * 2 ** 40 })
  })

  it('parses durations', () => {
    expect(parseDuration('300ms')).toEqual({ value: 300 })
    expect(parseDuration('7d')).toEqual({ value: 604_800_000 })
    expect(parseDuration('0')).toEqual({ value: 0 })
    expect(parseMilliseconds('300')).toEqual({ value: 300 })
    expect(parseMilliseconds('2s')).toEqual({ value: 2_000 })
  })

  it.each(['', ' 1', '1 ', '-1', '+1', '1.5', '1e3', '0x10', '１', '1 MiB', 'MiB', '1MB', '1mb', '1Ki', '1toString'])(
    'rejects %j',
    (text) => {
      for (const parse of [parseSize, parseDuration, parseMilliseconds, parseNumber]) {
        expect(parse(text)).toHaveProperty('problem')
      }
    },
  )

  it('accepts units in any case', () => {
    for (const text of ['1mib', '1MIB', '1Mib']) expect(parseSize(text)).toEqual({ value: 1_048_576 })
    for (const text of ['120S', '2MIN', '1M60S', '120000MS']) expect(parseDuration(text)).toEqual({ value: 120_000 })
  })

  it('rejects numbers too large to be exact', () => {
    expect(parseSize('999999999999TiB')).toEqual({ problem: 'is too large' })
    expect(parseNumber('9'.repeat(16))).toHaveProperty('problem')
    expect(parseDuration('5')).toHaveProperty('problem')
  })

  it('formats a quantity in the largest unit that divides it', () => {
    expect(showQuantity('size', 64 * 2 ** 20)).toBe('64MiB')
    expect(showQuantity('size', 1_025)).toBe('1025')
    expect(showQuantity('duration', 90 * 60_000)).toBe('90m')
    expect(showQuantity('number', 100_000)).toBe('100000')
  })
})

const parse = (text: string): unknown => parseAddress(text, { allowsPortZero: false })

describe('addresses', () => {
  it('parses and normalizes host names, IPv4 and bracketed IPv6', () => {
    expect(parse('Node-1.example.com:7700')).toEqual({ host: 'node-1.example.com', port: 7700 })
    expect(parse('10.0.0.1:1')).toEqual({ host: '10.0.0.1', port: 1 })
    expect(formatAddress(parseAddress('[FE80::1]:7700', { allowsPortZero: false }))).toBe('[fe80::1]:7700')
    expect(parseAddress('127.0.0.1:0', { allowsPortZero: true }).port).toBe(0)
  })

  it.each([
    '',
    'h',
    'h:',
    ':1',
    'h:0',
    'h:65536',
    '::1',
    '::1:7700',
    '[::1]',
    '[h]:1',
    '1.2.3:1',
    '1.2.3.256:1',
    'a b:1',
    'h:1 ',
    '-h:1',
    'h..x:1',
    'http://h:1',
    'h:+1',
  ])('rejects %j', (text) => {
    expect(() => parse(text)).toThrow(AddressError)
  })

  it('explains that an IPv6 address needs brackets', () => {
    expect(() => parse('::1')).toThrow('needs brackets and a port, such as [::1]:7700')
  })
})

describe('allowed origins', () => {
  it('are normalized to the form that browsers send', () => {
    const text = ' HTTPS://App.Example:443/, http://10.0.0.9:3000 ,,http://größe.example:80, https://app.example'
    const origins = ['https://app.example', 'http://10.0.0.9:3000', 'http://xn--gre-6ka8i.example']
    expect(parseOrigins(text)).toEqual(origins)
    expect(parseOrigins('')).toEqual([])
  })

  it.each(['app.example', 'null', 'https://', 'https://a/b', 'https://a?', 'https://u@a', 'ftp://a', 'a b'])(
    'cannot be %j',
    (text) => {
      expect(() => parseOrigins(`https://good.example,${text}`)).toThrow(/^must be a list of origins such as .*, not "/)
    },
  )

  it('cannot be a wildcard', () => {
    for (const text of ['*', 'https://a.example,https://*.example'])
      expect(() => parseOrigins(text)).toThrow('any web page could read and modify the store')
  })
})
