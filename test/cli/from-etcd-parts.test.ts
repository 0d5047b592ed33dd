// Unit tests for the etcd import: parsing endpoints, and reassembling revisions from watch responses.
import { rootCertificates } from 'node:tls'
import { describe, expect, test } from 'vitest'
import { connectionConfigOf } from '../../src/cli/from-etcd/connection-config.ts'
import { etcdEndpoints } from '../../src/cli/from-etcd/etcd-options.ts'
import { RevisionReader } from '../../src/cli/from-etcd/revision-reader.ts'

const originsOf = (text, options = {}) =>
  connectionConfigOf({ fromEtcd: etcdEndpoints(text), ...options }, 1, false).endpoints

test.each([
  ['http://10.0.0.1:2379', ['http://10.0.0.1:2379']],
  [' "10.0.0.1, https://etcd.example:2380/," ', ['http://10.0.0.1:2379', 'https://etcd.example:2380']],
  ['http://a,https://b,http://c:80', ['http://a:2379', 'https://b:2379', 'http://c']],
  ['localhost:2379,localhost', ['http://localhost:2379']],
  ['[::1]:2379', ['http://[::1]:2379']],
])('parses %s', (text, endpoints) => expect(originsOf(text)).toEqual(endpoints))

test('with a CA, an endpoint without a scheme uses HTTPS', () => {
  expect(originsOf('a,b:80,http://c', { etcdCa: rootCertificates[0] })).toEqual([
    'https://a:2379',
    'https://b:80',
    'http://c:2379',
  ])
})

test.each(['', ',', 'a b', 'ftp://a', 'http://a/v3', 'http://user:secret@a'])('rejects %j', (text) =>
  expect(() => etcdEndpoints(text)).toThrow(/such as http|--etcd-user/),
)

const event = (revision, key, type = 0) => ({ type, kv: { key: Buffer.from(key), mod_revision: revision } })
const response = (events, more = {}) => ({ events, fragment: false, created: false, header: { revision: 99 }, ...more })
const read = (reader) => {
  const { revisions = [], through } = reader.delivery() ?? {}
  return [through, ...revisions.map(({ revision, changes }) => `${revision}:${changes.map(({ kv }) => kv.key)}`)]
}

describe('complete revisions', () => {
  test('are split from one response and assembled from several', () => {
    const reader = new RevisionReader(4, Buffer.alloc(0))
    reader.take(response([], { created: true }))
    expect(read(reader)).toEqual([undefined])
    reader.take(response([event(4, 'old'), event(5, 'a'), event(5, 'b'), event(7, 'c')]))
    expect(read(reader)).toEqual([7, '5:a,b', '7:c'])
    reader.take(response([event(8, 'd'), event(9, 'e')], { fragment: true }))
    expect(read(reader)).toEqual([8, '8:d'])
    reader.take(response([event(9, 'f')], { fragment: true }))
    expect(read(reader)).toEqual([undefined])
    reader.take(response([event(9, 'g')]))
    expect(read(reader)).toEqual([9, '9:e,f,g'])
  })

  test('omit keys outside the prefix, but still advance the position', () => {
    const reader = new RevisionReader(1, Buffer.from('shop/'))
    reader.take(response([event(2, 'shop'), event(3, 'shop/a'), event(3, 'bank/a'), event(4, 'bank/a', 1)]))
    expect(read(reader)).toEqual([4, '3:shop/a'])
  })

  test('ignore repeated responses, and advance on progress notifications', () => {
    const reader = new RevisionReader(1, Buffer.alloc(0))
    reader.take(response([event(2, 'a'), event(3, 'a')]))
    reader.take(response([event(2, 'a'), event(3, 'a'), event(4, 'b')]))
    expect(read(reader)).toEqual([4, '2:a', '3:a', '4:b'])
    reader.take(response([], { header: { revision: 12 } }))
    expect(read(reader)).toEqual([12])
  })
})
