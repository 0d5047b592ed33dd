// The catalog of stores in the state machine.
import { expect, test } from 'vitest'
import { SINCE } from '../../src/api/replay-rules.ts'
import { decodeCatalog, EMPTY_CATALOG, encodeCatalog } from '../../src/api/stores.ts'
import { withRows } from '../../src/server/catalog/catalog-changes.ts'
import { storeRow } from '../stores/rows.ts'
import { tokenFor } from '../support/tokens.ts'
import { Replica } from './replica.ts'

function open(version = SINCE.stores) {
  const replica = new Replica()
  replica.do({ op: 'raise-version', version })
  const as = (command) => {
    const authStamp = { authRevision: replica.coordination.auth.revision, accounts: ['admin'], of: [] }
    const groups = [{ tag: { member: '00000000000000a1', boot: 1, number: 1 }, authStamp, commands: [command] }]
    const [[result]] = replica.applyBatch({ clusterTimeMs: 0, groups }).results
    return result.reason ?? result.kind
  }
  const admin = [{ kind: 'account', name: 'admin', account: { roles: ['admin'] } }, tokenFor('admin')]
  return {
    replica,
    as,
    put: (...rows) => as({ op: 'catalog', catalog: withRows(replica.coordination.catalog, rows) }),
    enforce: () => as({ op: 'auth', isFirst: false, changes: [...admin, { kind: 'mode', mode: 'enforce' }] }),
  }
}

test('the catalog needs cluster version 6', () => {
  expect(open(SINCE.stores - 1).put(storeRow(1))).toBe('upgrade-pending')
})

test('of two changes to the same version, only the first applies', () => {
  const { replica, as } = open()
  const [first, second] = [1, 2].map((number) => withRows(EMPTY_CATALOG, [storeRow(number)]))
  expect(as({ op: 'catalog', catalog: first })).toBe('catalog-changed')
  expect(as({ op: 'catalog', catalog: second })).toBe('catalog-outdated')
  expect(replica.coordination.catalog).toEqual(first)
})

test('the catalog survives a restart, is part of the digest, and uses no revision', () => {
  const [plain, restarted, other] = [open(), open(), open()]
  for (const one of [plain, restarted, other]) one.put(storeRow(1))
  restarted.replica.restart()
  for (const one of [plain, restarted]) one.put(storeRow(2))
  other.put(storeRow(3))
  expect(restarted.replica.coordination.catalog).toEqual(plain.replica.coordination.catalog)
  expect(restarted.replica.meta).toEqual(plain.replica.meta)
  expect(other.replica.meta.digest.live).not.toEqual(plain.replica.meta.digest.live)
  expect(plain.replica.meta.revision).toBe(1)
})

test('enforcing accounts and adding an open store exclude each other, in either order', () => {
  const first = open()
  first.put(storeRow(1, { isOpen: true }))
  expect(first.enforce()).toBe('store-open')
  first.put(storeRow(1, { isOpen: true, phase: 'dropped' }))
  expect(first.enforce()).toBe('auth-changed')
  expect(first.put(storeRow(2, { isOpen: true }))).toBe('store-open')
  expect(first.put(storeRow(2))).toBe('catalog-changed')
})

test.each(['off', 'permissive'])('an open store does not prevent a change of accounts or to the mode %s', (mode) => {
  const { as, put } = open()
  put(storeRow(1, { isOpen: true }))
  for (const change of [
    { kind: 'account', name: 'admin', account: { roles: ['admin'] } },
    { kind: 'mode', mode },
  ])
    expect(as({ op: 'auth', isFirst: false, changes: [change, tokenFor('admin')] })).toBe('auth-changed')
})

test('the encoding is fixed, and nothing else is accepted', () => {
  const bootstrap = { peers: ['a:7801'], adminTokenHash: null }
  const catalog = withRows(EMPTY_CATALOG, [storeRow(1, { phase: 'bootstrapping', machines: ['n1'], bootstrap })])
  const text =
    '{"version":1,"usedOffsets":[100],"stores":[{"id":"0000000000000001","name":"s1","version":1,"owner":"aaaaaaaaaaaaaaaa",' +
    '"phase":"bootstrapping","offset":100,"machines":["n1"],"shards":0,"isOpen":false,"bootstrap":{"peers":["a:7801"],"adminTokenHash":null}}]}'
  expect(encodeCatalog(catalog)).toBe(text)
  expect(decodeCatalog(text)).toEqual(catalog)
  const changes = [
    ['"0000000000000001"', '"../../etc"'],
    ['"s1"', '"S 1"'],
    ['"offset":100', '"offset":150'],
    ['["a:7801"]', '[]'],
    ['"shards":0', '"shards":0,"more":1'],
    ['{"version"', '{ "version"'],
    ['}]}', ''],
  ]
  for (const [from, to] of changes) expect(() => decodeCatalog(text.replace(from, to))).toThrow(/catalog of stores/)
})
