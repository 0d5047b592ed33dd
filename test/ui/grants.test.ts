// Tests which keys and prefixes the web UI offers to a limited account.
import { expect, test } from 'vitest'
import { readableScopes } from '../../src/ui/model/grants.ts'

const grants = [
  { key: 'b', allow: ['read'] },
  { key: 'b', allow: ['read', 'write'] },
  { prefix: 'b/é', allow: ['read'] },
  { key: 'a/', allow: ['read'] },
  { prefix: 'a/inner/', allow: ['read'] },
  { prefix: 'a/', allow: ['read'] },
  { prefix: '', allow: ['write', 'lock'] },
] as const

test('lists each readable key and prefix once, in byte order', () => {
  expect(readableScopes(grants, '')).toEqual([
    { name: 'a/', isKey: false },
    { name: 'b', isKey: true },
    { name: 'b/\xc3\xa9', isKey: false },
  ])
})

test('omits what is outside the folder', () => {
  expect(readableScopes(grants, 'b/')).toHaveLength(1)
  expect(readableScopes(grants, 'c/')).toEqual([])
})
