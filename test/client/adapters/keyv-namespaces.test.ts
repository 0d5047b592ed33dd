// Tests that no Keyv reaches the entries of another namespace, in any combination of versions and options.
import { Keyv } from 'keyv'
import { Keyv as Keyv6, KeyvBridgeAdapter } from 'keyv6'
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { ClientCore } from '../../../src/client/core.ts'
import { KeyvQuorate } from '../../../src/client/adapters/keyv.ts'
import { testCluster } from '../../../src/testing/index.ts'

let cluster
let client
beforeAll(async () => {
  cluster = await testCluster({ nodes: 1 })
  client = cluster.client()
})
beforeEach(() => client.deleteRange({ prefix: 'keyv/' }))
afterAll(() => cluster.close())

const newStore = () => new KeyvQuorate(client)
const KINDS = {
  'Keyv 5': (namespace, store = newStore()) => new Keyv({ store, namespace, throwOnErrors: true }),
  'Keyv 5 without key prefixes': (namespace, store = newStore()) =>
    new Keyv({ store, namespace, throwOnErrors: true, useKeyPrefix: false }),
  'Keyv 6': (namespace, store = newStore()) => new Keyv6({ store, namespace }),
  'Keyv 6 with the names of Keyv 5': (namespace, store = newStore()) =>
    new Keyv6({ store: new KeyvBridgeAdapter(store, { namespaceSeparator: ':', namespace }), namespace }),
}
const { 'Keyv 5': keyv5, 'Keyv 6': keyv6 } = KINDS

async function entriesOf(keyv) {
  const all = []
  for await (const entry of keyv.iterator()) all.push(entry)
  return all
}

const USERS = Object.keys(KINDS).flatMap((kind) =>
  [undefined, 'a', 'a:', 'a:b', 'a::b'].map((namespace) => ({ kind, namespace })),
)
/** Users with the same result share their entries on purpose. */
const identityOf = ({ kind, namespace }) => namespace && `${namespace} ${kind === 'Keyv 6'}`

test.each(USERS)('no other namespace reaches an entry of $kind in $namespace', async (user) => {
  const owner = KINDS[user.kind](user.namespace)
  await owner.set('b::c', 'secret')
  const [stored] = (await client.page({ prefix: 'keyv/' })).entries
  const name = stored.keyText.slice('keyv/'.length)
  // Only the name, or its part after a colon, can lead to it.
  const keys = [...name.matchAll(/^|(?<=:)/g)].map(({ index }) => name.slice(index))
  for (const other of USERS.filter((each) => identityOf(each) !== identityOf(user))) {
    const [keyv, label] = [KINDS[other.kind](other.namespace), JSON.stringify(other)]
    const found = [...(await keyv.getMany(keys)), ...(await keyv.hasMany(keys)), ...(await entriesOf(keyv))]
    expect(found.filter(Boolean), label).toEqual([])
    await keyv.deleteMany(keys)
    await Promise.allSettled(keys.map((key) => keyv.set(key, 'other')))
    await keyv.clear()
    const { entries } = await client.page({ prefix: 'keyv/' })
    expect(
      entries.map(({ revision }) => revision),
      label,
    ).toEqual([stored.revision])
  }
  expect([await owner.get('b::c'), (await entriesOf(owner)).length]).toEqual(['secret', 1])
  await owner.clear()
  expect(await client.count({ prefix: 'keyv/' })).toBe(0)
})

test('a namespace cannot set the name of an entry of another one', async () => {
  await keyv5('a').set('b:c', 1)
  await expect(keyv5('a:b').set('c', 2)).rejects.toThrow('another prefix')
})

test('concurrent changes of one key share their requests', async () => {
  const track = vi.spyOn(ClientCore.prototype, 'track')
  onTestFinished(() => track.mockRestore())
  const keyv = keyv5('a')
  await Promise.all(Array.from({ length: 100 }, (_, at) => keyv.set('k', at)))
  expect(track.mock.calls.length).toBeLessThan(10)
  expect(await keyv.get('k')).toBe(99)
})

const UNPREFIXED = 'text/plain; charset=utf-8; keyv-prefix=none'

test.each([
  ['Keyv 5', 'a', 'a:user:1', 'user:1', undefined],
  ['Keyv 5 without key prefixes', 'a', 'a:user:1', 'user:1', UNPREFIXED],
  ['Keyv 6', 'a', 'a::user:1', 'user:1', undefined],
  ['Keyv 6', undefined, 'user', 'user', undefined],
  ['Keyv 6 with the names of Keyv 5', 'a', 'a:user:1', 'user:1', undefined],
])(
  '%s in %s reads, lists, replaces and clears the unmarked entry %s',
  async (kind, namespace, name, key, contentType) => {
    const keyv = KINDS[kind](namespace)
    await client.put(`keyv/${name}`, '{"value":"old"}', { contentType })
    for (const other of [keyv5('b'), namespace && keyv6(), (kind === 'Keyv 6' ? keyv5 : keyv6)('a')])
      await other?.clear()
    expect([await keyv.get(key), await entriesOf(keyv)]).toEqual(['old', [[key, 'old']]])
    await keyv.clear()
    expect(await client.get(`keyv/${name}`)).toBeUndefined()
    await client.put(`keyv/${name}`, '{"value":"old"}', { contentType })
    await keyv.setMany([{ key, value: 'new' }])
    expect([(await client.get(`keyv/${name}`)).json().value, await entriesOf(keyv)]).toEqual(['new', [[key, 'new']]])
  },
)

test('Keyv 5 and Keyv 6 share a namespace through a bridge with the separator of Keyv 5', async () => {
  const store = new KeyvBridgeAdapter(newStore(), { namespaceSeparator: ':' })
  const both = [keyv5('keyv'), new Keyv6({ store, namespace: 'keyv' })]
  await Promise.all(both.map((keyv, at) => keyv.set(`k${at}`, at)))
  for (const keyv of both) expect(Object.fromEntries(await entriesOf(keyv))).toEqual({ k0: 0, k1: 1 })
})

test('a key of Keyv 6 may begin with its own namespace', async () => {
  const keyv = keyv6('a')
  await Promise.all([keyv.set('k', 1), keyv.set('a::k', 2)])
  expect(Object.fromEntries(await entriesOf(keyv))).toEqual({ k: 1, 'a::k': 2 })
})

test.each(USERS.filter(({ namespace }) => namespace === undefined || namespace === 'a'))(
  'the store of $kind in $namespace rejects a Keyv of another namespace',
  async ({ kind, namespace }) => {
    for (const open of Object.values(KINDS))
      for (const other of [undefined, 'a', 'b'].filter((each) => each !== namespace)) {
        const store = newStore()
        const first = KINDS[kind](namespace, store)
        await first.set('k', 1)
        expect(() => open(other, store)).toThrow('its own KeyvQuorate')
        expect(await first.get('k')).toBe(1)
      }
  },
)

test('a Keyv may change its namespace, and two of Keyv 5 may share a store for one namespace', async () => {
  for (const keyv of [keyv5('a'), keyv6('a')]) {
    await keyv.set('k', 1)
    keyv.namespace = 'b'
    expect(await keyv.get('k')).toBeUndefined()
  }
  const store = newStore().on('error', () => {})
  expect([await keyv5('a', store).get('k'), await keyv5('a', store).get('k')]).toEqual([1, 1])
  expect(
    await keyv6(
      'a',
      newStore().on('error', () => {}),
    ).get('k'),
  ).toBe(1)
})

class Subclass extends KeyvQuorate {
  get(key) {
    return super.get(key)
  }

  async disconnect() {}
}

test.each([
  ['Keyv 5', 'a:k'],
  ['Keyv 6', 'a::k'],
  ['Keyv 6 with the names of Keyv 5', 'a:k'],
])('%s accepts a subclass with a plain method and its own disconnect()', async (kind, name) => {
  await client.put(`keyv/${name}`, '{"value":"old"}')
  const keyv = KINDS[kind]('a', new Subclass(client))
  expect([await keyv.get('k'), await keyv.hasMany(['k', 'none'])]).toEqual(['old', [true, false]])
  expect(await entriesOf(keyv)).toEqual([['k', 'old']])
})

test.each(['Keyv 5', 'Keyv 6'])('%s is not mistaken for a second Keyv', async (kind) => {
  const store = newStore().on('error', () => {})
  const keyv = KINDS[kind]('a', store)
  await keyv.setMany([{ key: 'k', value: 1 }])
  await keyv.disconnect()
  keyv.namespace = 'b'
  expect(await keyv.get('k')).toBeUndefined()
  keyv.namespace = 'a'
  expect(await keyv.get('k')).toBe(1)
})

test('another Keyv 5 may use the store for the same namespace after disconnect()', async () => {
  const store = newStore()
  const first = keyv5('a', store)
  await first.setMany([{ key: 'k', value: 1 }])
  await first.disconnect()
  expect(await keyv5('a', store).get('k')).toBe(1)
})

test('a second namespace is rejected if nothing subscribes, as in Keyv 5.0 with emitErrors: false', () => {
  const store = Object.assign(newStore(), { namespace: 'a' })
  expect(() => (store.namespace = 'b')).toThrow('its own KeyvQuorate')
})

test('changes are applied in the order of their calls', async () => {
  const store = newStore()
  const changes = [(text) => store.set('k', text), () => store.delete('k'), () => store.clear()]
  for (const first of changes)
    for (const second of changes)
      for (const third of changes) {
        await store.set('k', '0')
        await Promise.all([first('1'), second('2'), third('3')])
        expect(await store.get('k')).toBe(third === changes[0] ? '3' : undefined)
      }
})

test('clear() deletes more entries than it holds at once', async () => {
  await Promise.all(Array.from({ length: 1_100 }, (_, at) => client.put(`keyv/a:${at}`, '')))
  await keyv5('a').clear()
  expect(await client.count({ prefix: 'keyv/' })).toBe(0)
})
