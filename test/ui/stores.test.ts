// Which stores the web UI links to, and at which addresses.
import { expect, it } from 'vitest'
import { backupScope, storeLinks, storeUrl } from '../../src/ui/model/stores.ts'

const MAIN = { name: 'main', offset: 0 }
const ORDERS = { name: 'orders', offset: 200 }

it('offers nothing in a cluster without stores', () => {
  expect(storeLinks({ self: MAIN, stores: [] }, 'http://n1:7700/')).toEqual([])
})

it('derives addresses from the port in the browser, which a container may have mapped', () => {
  const expected = [
    { name: 'main', url: 'https://[::1]:7710/' },
    { name: 'orders', url: 'https://[::1]:7910/' },
  ]
  expect(storeLinks({ self: MAIN, stores: [{ ...ORDERS, port: 7900 }] }, 'https://[::1]:7710/#/keys/a')).toEqual(
    expected,
  )
  expect(storeLinks({ self: ORDERS, stores: [] }, 'https://[::1]:7910/')).toEqual(expected)
})

it.each([
  ['https://example.com/', 100],
  ['http://example.com:8080/store/', 100],
  ['http://n1:81/', -100],
  ['http://n1:65500/', 100],
])('guesses no address from %s with a distance of %i', (page, distance) => {
  expect(storeUrl(page, distance)).toBeUndefined()
})

it('promises all keys in a backup only if there is no other store', () => {
  expect(backupScope({ self: MAIN, stores: [] })).toEqual({ keys: 'all keys', omitted: [] })
  expect(backupScope({ self: MAIN, stores: [ORDERS] })).toEqual({
    keys: 'the keys of the store main',
    omitted: ['orders'],
  })
  expect(backupScope({ self: ORDERS, stores: [] }).keys).toBe('the keys of the store orders')
  expect(backupScope(undefined).keys).toBe('the keys of this store')
})
