// Parsing a URL gives the same result before and after the code is optimized.
import { expect, it } from 'vitest'
import { parseUrl } from '../../src/lib/url.ts'

it('accepts an international host name every time', () => {
  const hosts = new Set(Array.from({ length: 50_000 }, () => parseUrl('http://größe.example')?.host))
  expect([...hosts]).toEqual(['xn--gre-6ka8i.example'])
  expect(parseUrl('http://')).toBeUndefined()
})
