// A node rejects a name in a purge, a revert or a diff only if it is evidently a mistake.
import { beforeEach, describe, expect, it } from 'vitest'
import { testCluster } from '../../src/testing/index.ts'

let cluster
let client
let to
beforeEach(async () => {
  cluster = await testCluster({ nodes: 3, seed: 1 })
  client = cluster.client()
  for (const key of ['shop/gone/1', 'shop/was', 'shop/was/1', 'shop/both', 'shop/both/1', 'shop/cache:1', 'shop/é*/1'])
    await client.put(key, 'old')
  to = (await client.put('shop/theme', 'light')).revision
  for (const key of ['shop/gone/1', 'shop/was']) await client.delete(key)
  await client.put('shop/theme', 'pink')
  await client.put('shop/orders/1', 'paid')
  return () => cluster.close()
})

const rejection = (text) => ({ code: 'BAD_PARAMETER', outcome: 'not-applied', message: expect.stringContaining(text) })
const textOf = async (key) => (await client.get(key))?.text()

const PREFIXES = [
  ['shop/orders', 'shop/orders/'],
  ['shop/orders/*', 'shop/orders/'],
  ['shop/gone', 'shop/gone/'],
  ['shop/cache:', 'shop/cache:'],
  ['shop/é*/*', 'shop/é*/'],
]
const KEYS = ['shop/both', 'shop/was', 'shop/order', 'shop/never']

it('a prefix is rejected in place of a key', async () => {
  await expect(client.purge('shop/orders/')).rejects.toMatchObject(rejection('each key under "shop/orders/"'))
  for (const [key, prefix] of PREFIXES) {
    await expect(client.purge(key)).rejects.toMatchObject(rejection(`each key under "${prefix}"`))
    await expect(client.revert({ key }, { to })).rejects.toMatchObject(rejection(`the prefix "${prefix}"`))
    await expect(client.diff({ key }, { since: to })).rejects.toMatchObject(rejection(`the prefix "${prefix}"`))
  }
})

it('a key is accepted if it has existed, or if nothing exists below it', async () => {
  for (const key of KEYS) {
    const changed = key === 'shop/was' ? [{ key }] : []
    expect(await client.diff(key, { since: to })).toMatchObject({ keys: changed })
    expect(await client.revert(key, { to, dryRun: true })).toMatchObject({ keys: changed })
    expect(await client.purge(key)).toMatchObject({ complete: true })
  }
})

it('a compacted secret can be purged, even if keys exist below it', async () => {
  await client.compact((await client.put('other', '')).revision)
  expect(await Array.fromAsync(client.history('shop/was'))).toEqual([])
  for (const key of ['shop/was', 'shop/gone/1']) expect(await client.purge(key)).toMatchObject({ complete: true })
  await expect(client.purge('shop/was/')).rejects.toMatchObject(rejection('write it and delete it first'))
  await client.put('shop/was/', '')
  await client.delete('shop/was/')
  expect(await client.purge('shop/was/')).toMatchObject({ complete: true })
})

it('an account learns nothing about the keys that it may not read', async () => {
  const admin = cluster.client({ token: (await client.auth.init()).token })
  await admin.auth.change({
    roles: { team: { grants: [{ key: 'shop/orders', allow: ['read'] }] } },
    accounts: { team: { roles: ['team'] } },
  })
  const team = cluster.client({ token: (await admin.auth.createToken('team')).token })
  await admin.auth.change({ mode: 'enforce' })
  await expect(team.purge('shop/orders')).rejects.toMatchObject({ code: 'PERMISSION_DENIED' })
  expect(await team.diff('shop/orders', { since: to })).toMatchObject({ keys: [] })
  await expect(admin.purge('shop/orders')).rejects.toMatchObject(rejection('each key under'))
})

describe.each([{}, { batches: true }])('a revert with %j', (options) => {
  const revert = (except) => client.revert({ prefix: 'shop/' }, { to, except, ...options })

  it('writes nothing if an exception is mistaken', async () => {
    for (const [name, prefix] of PREFIXES)
      await expect(revert(['shop/both', 'shop/both/', name])).rejects.toMatchObject(rejection(`the prefix "${prefix}"`))
    for (const name of ['orders/', 'shop', '/shop/orders/'])
      await expect(revert(['shop/both', name])).rejects.toMatchObject(rejection(`"${name}" in except is outside`))
    expect([await textOf('shop/theme'), await textOf('shop/orders/1')]).toEqual(['pink', 'paid'])
  })

  it('accepts exceptions that match nothing today, and a name with and without its slash', async () => {
    await revert([...KEYS, 'shop/empty/', 'shop/orders', 'shop/orders/'])
    expect([await textOf('shop/theme'), await textOf('shop/orders/1')]).toEqual(['light', 'paid'])
  })
})
