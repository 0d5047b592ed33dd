// What the reports of the machines mean for a store's health, and for adopting it and enforcing accounts.
import { describe, expect, test } from 'vitest'
import { QuorateError } from '../../src/api/errors.ts'
import { withRows } from '../../src/server/catalog/catalog-changes.ts'
import { StoreAdmin } from '../../src/server/catalog/store-admin.ts'
import { childReport, leaderReport, OWNER, storeRow, viewOf } from './rows.ts'

const ROW = storeRow(1)
const INHERITED = storeRow(1, { owner: 'b'.repeat(16) })
const MEMBERS = ['n1', 'n2', 'n3', 'n4'].map((name) => ({ name, peer: `${name}:7701` }))
const ADMIN = { admit: async () => {}, changeMembers: async () => 'changed' }

/** n1 leads, n2 and n3 follow, and n4 relays. `changes` has the differences by machine, or null if it is down. */
function open(changes = {}, row = ROW) {
  const copy = { id: row.id, name: 's1', record: row, pid: 1, child: childReport(), problem: null }
  const roles = { n1: { child: leaderReport() }, n4: { record: null, pid: null, child: null, isRelaying: true } }
  const responses = {
    report: (name) => [{ ...copy, ...roles[name], ...changes[name] }],
    addresses: () => ({ listen: { host: '0.0.0.0', port: 7700 } }),
  }
  const main = {
    local: viewOf(row),
    machines: MEMBERS,
    node: {
      links: () => MEMBERS,
      identity: () => ({}),
      authMode: () => 'enforce',
      cluster: async () => ({ members: MEMBERS }),
    },
    read: async () => main.local,
    ask: async (call) =>
      new Map(MEMBERS.filter(({ name }) => changes[name] !== null).map(({ name }) => [name, responses[call](name)])),
    update: async (_writer, _timeoutMs, plan) =>
      (main.local.catalog = withRows(main.local.catalog, await plan(main.local))),
  }
  return { main, stores: new StoreAdmin(main, { port: 7700 }), rows: () => main.local.catalog.stores }
}

const leading = (...args) => ({ n1: { child: leaderReport(...args) } })
const WITHOUT_ACCOUNTS = { n1: { child: { ...leaderReport(), authMode: 'off' } } }
const HOSTS_DOWN = { n1: null, n2: null, n3: null }

test.each([
  ['healthy', 'all is well', {}, []],
  ['healthy', 'a machine that only relays is down', { n4: null }, []],
  ['degraded', 'a host is down', { n3: null }, ['n3 cannot be reached']],
  ['degraded', 'a node hangs', { n3: { child: null } }, ['n3 is starting']],
  ['degraded', 'a node has crashed', { n3: { child: null, pid: null, problem: 'exited' } }, ['On n3: exited']],
  ['degraded', 'a node lags', { n3: { child: childReport({ notReady: 'behind' }) } }, ['n3 is not ready: behind.']],
  ['degraded', 'a node does not listen', { n3: { child: childReport({ isListening: false }) } }, []],
  ['degraded', 'a node is partitioned', leading({ n3: { reachable: false } }), []],
  ['degraded', 'a relay is missing', { n4: { isRelaying: false } }, ['n4 is not relaying']],
  ['moving', 'a host does not vote', leading({ n3: { kind: 'learner' } }), []],
  ['moving', 'it has an extra member', leading({ n4: {} }), []],
  ['moving', 'its voters are changing', leading({}, { isChangingVoters: true }), []],
  ['moving', 'a former host still runs it', { n4: { pid: 4 } }, []],
  ['unavailable', 'no node leads', { n1: { child: childReport() } }, []],
  ['unavailable', 'all hosts are down', HOSTS_DOWN, ['n1 cannot', 'n2 cannot', 'n3 cannot']],
])('a store is %s if %s', async (health, _, changes, problems) => {
  const { stores } = await open(changes).stores.list()
  expect(stores).toMatchObject([{ health, problems: problems.map((text) => expect.stringContaining(text)) }])
})

test('of two leaders, the one with the later term counts', async () => {
  const { stores } = open({ n2: { child: { ...leaderReport(), term: 4, revision: 9 } } })
  expect((await stores.list()).stores).toMatchObject([{ leader: 'n2', revision: 9, voters: ['n1', 'n2', 'n3'] }])
})

test('without a majority of main, known stores are found, and others are not declared missing', async () => {
  const { main, stores } = open()
  main.read = () => Promise.reject(new QuorateError('NO_LEADER', 'There is no leader.'))
  expect(await stores.list()).toMatchObject({ current: false, stores: [{ health: 'healthy' }] })
  expect(await stores.locate('s1')).toMatchObject({ port: 7800 })
  await expect(stores.locate('s2')).rejects.toMatchObject({ code: 'NO_LEADER' })
})

test('a machine that is down remains a Prometheus target', async () => {
  const changes = {}
  const { stores } = open(changes)
  await stores.targets()
  changes.n3 = null
  expect(await stores.targets()).toContainEqual({ targets: ['n3:7800'], labels: { store: 's1', machine: 'n3' } })
})

test('the replacement of a machine takes over its stores', async () => {
  const { stores, rows } = open({ n3: null })
  expect(await stores.changeMembers(ADMIN, { action: 'replace', names: ['n3'], by: 'n5' }, 1)).toBe('changed')
  expect(rows()).toMatchObject([{ machines: ['n1', 'n2', 'n5'] }])
})

test('main cannot enforce accounts while a store does not, or did not when it last responded', async () => {
  const changes = { ...WITHOUT_ACCOUNTS }
  const { stores, rows } = open(changes)
  await expect(stores.checkAllEnforce(ADMIN, 1)).rejects.toThrow('do not enforce accounts: s1')
  Object.assign(changes, HOSTS_DOWN)
  await expect(stores.checkAllEnforce(ADMIN, 1)).rejects.toThrow('do not enforce accounts: s1')
  changes.n1 = {}
  await stores.checkAllEnforce(ADMIN, 1)
  expect(rows()).toMatchObject([{ isOpen: false }])
})

describe('after a restore of main', () => {
  test('a store that was moving is adopted with its destination', async () => {
    const machines = ['n4', 'n1', 'n2']
    const { stores, rows } = open(leading({ n4: {} }), { ...INHERITED, machines })
    await stores.adopt(ADMIN, 's1', 1)
    expect(rows()).toMatchObject([{ owner: OWNER, machines }])
  })

  test('the store that runs is located and adopted, instead of its predecessor in the catalog', async () => {
    const { id } = storeRow(2)
    const { main, stores } = open({}, { ...INHERITED, id })
    main.local = viewOf(INHERITED)
    expect(await stores.locate('s1')).toMatchObject({ id })
    expect(await stores.adopt(ADMIN, 's1', 1)).toMatchObject({ id })
  })

  test.each([
    ['No reachable machine', HOSTS_DOWN],
    ['must enforce accounts', WITHOUT_ACCOUNTS],
  ])('an adoption can fail with "%s"', async (message, changes) => {
    await expect(open(changes, INHERITED).stores.adopt(ADMIN, 's1', 1)).rejects.toThrow(message)
  })
})
