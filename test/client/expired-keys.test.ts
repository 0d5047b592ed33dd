// A key whose TTL has passed is gone for every call of the client, although its deletion is late.
/* oxlint-disable promise/valid-params -- the builder of transactions says `then` */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { KeyvQuorate } from '../../src/client/adapters/keyv.ts'
import { op, when } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'
import { holdExpiry } from '../support/held-expiry.ts'

const MINUTE = { ttlMs: 60_000 }
const HOUR = { ttlMs: 3_600_000 }

let cluster, client, other, release
beforeEach(async () => {
  release = holdExpiry()
  cluster = await testCluster({ realTime: false, seed: 1 })
  ;[client, other] = [cluster.client(), cluster.client()]
})
afterEach(() => cluster.close())

/** A follower's cluster time can be half a second behind. */
const about = (ms) => expect.toSatisfy((ttlMs) => Math.abs(ttlMs - ms) <= 1_000)
const keysOf = (entries) => entries.map(({ key }) => key)
const listed = async (entries) => keysOf(await Array.fromAsync(entries))
const expire = () => cluster.advance('70s')
const deleteExpired = () => (release(), cluster.advance('10s'))

/** Writes keys in transactions of a hundred. */
async function putMany(keys, options) {
  for (let from = 0; from < keys.length; from += 100)
    await client
      .txn()
      .then(...keys.slice(from, from + 100).map((key) => op.put(key, '1', options)))
      .commit()
}
const numbered = (prefix, count) => Array.from({ length: count }, (_, at) => prefix + String(at).padStart(5, '0'))

describe('with the overdue keys k/a and k/c', () => {
  let lease, written
  beforeEach(async () => {
    written = await client.put('k/a', '5', MINUTE)
    await client.put('k/b', '5', HOUR)
    await client.put('k/c', '5', MINUTE)
    await client.put('k/d', '5')
    lease = (await client.get('k/a')).lease
    await expire()
    expect(await client.count('k/')).toBe(4)
  })

  it('no read returns them', async () => {
    const live = ['k/b', 'k/d']
    expect(await client.get('k/a')).toBeUndefined()
    expect(await client.getJson('k/c', { consistency: 'stale' })).toBeUndefined()
    expect((await client.getMany(['k/a', 'k/b', 'k/c'])).map(Boolean)).toEqual([false, true, false])
    expect(await listed(client.list('k/', { pageSize: 1 }))).toEqual(live)
    expect(await listed(client.list('k/', { reverse: true, keysOnly: true }))).toEqual(live.toReversed())
    expect(await listed(client.scan({ prefix: 'k/' }))).toEqual(live)
    const { revision } = await client.page({ prefix: 'k/' })
    expect([await client.get('k/a', { revision }), await listed(client.list('k/', { revision }))]).toEqual([
      undefined,
      live,
    ])
    await expect(client.leaseInfo(lease)).rejects.toMatchObject({ code: 'LEASE_NOT_FOUND' })
  })

  it.each([
    ['only reads', []],
    ['also writes', [op.put('other', '')]],
  ])('a txn that %s skips them, and reports the TTL of the others', async (_, more) => {
    const { results } = await client
      .txn()
      .if(when({ from: 'k/a', to: 'k/b' }).isAbsent)
      .then(
        op.range({ prefix: 'k/', limit: 1 }),
        op.range({ from: 'k/c', to: 'k/z', limit: 1 }),
        op.get('k/c'),
        ...more,
      )
      .commit()
    expect(results.slice(0, 3)).toMatchObject([
      { entries: [{ key: 'k/b', ttlMs: about(3_530_000) }], more: true },
      { entries: [{ key: 'k/d', ttlMs: undefined }], more: false },
      undefined,
    ])
  })

  it.each([false, true])('the later reads of a transaction miss them (deleted meanwhile: %s)', async (isDeleted) => {
    let attempts = 0
    const found = await client.transaction(async (tx) => {
      attempts++
      await tx.get('k/d')
      await (isDeleted ? deleteExpired() : other.put('other', ''))
      const entries = [await tx.get('k/a'), ...(await Promise.all([tx.get('k/c'), tx.get('k/b')]))]
      tx.put('k/a', 'new')
      return entries
    })
    expect([attempts, ...found]).toMatchObject([1, undefined, undefined, { ttlMs: expect.any(Number) }])
  })

  it('the history still has them, before and after their deletion', async () => {
    for (const step of [() => other.put('other', ''), deleteExpired]) {
      await step()
      const { revision } = written
      expect(keysOf([await client.get('k/a', { revision }), ...(await client.getMany(['k/a'], { revision }))])).toEqual(
        ['k/a', 'k/a'],
      )
      expect(await listed(client.list('k/', { revision }))).toEqual(['k/a'])
    }
  })

  it('a mirror and a watch list the others, and only the watch reports the deletions', async () => {
    const [mirror, watch, changes] = [client.mirror('k/'), client.watch({ prefix: 'k/', initial: true }), []]
    await Promise.all([mirror.ready, watch.ready])
    mirror.onChange((change) => changes.push(change))
    const events = []
    for await (const { kind, key } of watch) {
      if (events.push(`${kind} ${key}`) === 5) break
      if (kind === 'sync') await deleteExpired()
    }
    await mirror.refresh()
    expect(events).toEqual(['put k/b', 'put k/d', 'sync undefined', 'delete k/a', 'delete k/c'])
    expect([[...mirror.keys()], changes]).toEqual([['k/b', 'k/d'], []])
  })

  it('nothing renews them, or attaches a key to them, or uses a revision', async () => {
    const notFound = { code: 'LEASE_NOT_FOUND' }
    expect(await client.touch('k/a')).toBe(false)
    await expect(client.keepLeaseAlive(lease)).rejects.toMatchObject(notFound)
    await expect(client.put('other', '', { lease })).rejects.toMatchObject(notFound)
    await expect(
      client
        .txn()
        .then(op.put('other', '', { lease }))
        .commit(),
    ).rejects.toMatchObject(notFound)
    expect(await client.count('k/')).toBe(4)
  })

  it.each([
    [
      'ifAbsent',
      () => client.put('k/a', '1', { ifAbsent: true, prev: true, note: 'mine' }),
      { created: true, previous: undefined },
    ],
    ['add', () => client.add('k/a', 1), { value: 1n }],
    ['append', () => client.append('k/a', '1'), { created: true }],
    ['txn', () => client.txn().if(when('k/a').isAbsent).then(op.put('k/a', '1')).commit(), { succeeded: true }],
    ['delete', () => client.delete('k/a'), { deleted: false }],
    ['touch', () => client.touch('k/a', HOUR).then((found) => ({ found })), { found: false }],
    ['keepTtl', () => client.put('k/a', '1', { keepTtl: true }), { code: 'KEY_NOT_FOUND' }],
    ['ifRevision', () => client.put('k/a', '1', { ifRevision: written.revision }), { details: { currentRevision: 0 } }],
  ])('a write with %s sees a missing key, which expires once', async (_, write, result) => {
    expect(await write().catch((error) => error)).toMatchObject(result)
    await deleteExpired()
    const changes = (await Array.fromAsync(client.history({ key: 'k/a' }))).toReversed()
    const entry = await client.get('k/a')
    expect(changes.map(({ revision }) => revision - written.revision)).toEqual(entry === undefined ? [0, 4] : [0, 4, 5])
    expect(changes[1].note).toBeUndefined()
    if (entry !== undefined) expect([entry.text(), entry.version, entry.ttlMs]).toEqual(['1', 1, undefined])
  })

  it('a range deletion does not count them', async () => {
    expect(await client.deleteRange({ from: 'k/a', to: 'k/c' })).toMatchObject({ deleted: 1 })
    expect(
      (
        await client
          .txn()
          .then(op.deleteRange({ prefix: 'k/' }))
          .commit()
      ).results,
    ).toMatchObject([{ deleted: 1 }])
  })

  it('a purge erases their last value', async () => {
    await Promise.all([client.purge('k/a'), cluster.advance('30s')])
    await expect(client.get('k/a', { revision: written.revision })).rejects.toMatchObject({ code: 'COMPACTED' })
  })
})

it.each([false, true])('a page is full behind many expired keys (reverse: %s)', async (reverse) => {
  const keys = numbered('k/', 1_200)
  const live = keys.filter((_, at) => at % 300 >= 297 - at / 300 && at < 1_000)
  await putMany(keys, MINUTE)
  await putMany(live, HOUR)
  await expire()
  const pages = []
  let cursor
  do {
    const page = await client.page({ prefix: 'k/', limit: 2, reverse, cursor })
    pages.push(keysOf(page.entries))
    cursor = page.cursor
  } while (cursor !== undefined)
  expect(pages.flat()).toEqual(reverse ? live.toReversed() : live)
  expect(pages.slice(0, -1).map(({ length }) => length)).toEqual(Array(pages.length - 1).fill(2))
})

it('a page with a separator continues at the prefix that did not fit', async () => {
  await putMany(['k/a', 'k/b'], MINUTE)
  await putMany(['k/c/1', 'k/d/1', 'k/d/2'], {})
  await expire()
  const first = await client.page({ prefix: 'k/', separator: '/', limit: 1 })
  const second = await client.page({ prefix: 'k/', separator: '/', limit: 1, cursor: first.cursor })
  expect([first, second]).toMatchObject([{ prefixes: ['k/c/'] }, { prefixes: ['k/d/'], cursor: undefined }])
})

it('a later page has a TTL for each key that was changed, and omits those that have expired', async () => {
  const changed = ['deleted', 'permanent', 'replaced', 'rewritten', 'short'].map((name) => `k/${name}`)
  await putMany(['k/a', 'k/expired', 'k/overdue', 'k/recreated', 'k/shortened', ...changed], MINUTE)
  await client.put('k/short', '1', { ttlMs: 5_000 })
  await client.touch('k/overdue', { ttlMs: 100_000 })
  const { cursor } = await client.page({ prefix: 'k/', limit: 1 })
  for (const key of ['k/deleted', 'k/replaced']) await client.delete(key)
  await putMany(['k/replaced', 'k/rewritten'], HOUR)
  await client.put('k/permanent', '2')
  await client.touch('k/shortened', { ttlMs: 20_000 })
  for (let count = 0; count < 9; count++) await client.add('k/recreated')
  await cluster.advance('2m')
  await client.delete('k/expired')
  for (let count = 0; count < 13; count++) await client.add('k/recreated')
  const { entries } = await client.page({ prefix: 'k/', cursor })
  expect(entries.map((entry) => [entry.key, entry.text(), entry.ttlMs])).toEqual(
    changed.map((key) => [key, '1', key === 'k/rewritten' ? about(3_480_000) : 0]),
  )
})

it('Keyv misses expired entries, and clears a prefix that has more of them than a deletion can cover', async () => {
  const keyv = new KeyvQuorate(client, { prefix: 'k/' })
  await keyv.set('brief', '1', 60_000)
  await keyv.set('lasting', '1')
  await putMany(numbered('k/', 50_100), MINUTE)
  await expire()
  expect([await keyv.get('brief'), await keyv.get('lasting')]).toEqual([undefined, '1'])
  await keyv.clear()
  expect(await client.get('k/lasting')).toBeUndefined()
})
