// The plans for changing the catalog.
import { expect, test } from 'vitest'
import { encodeCatalog, STORE_LIMITS } from '../../src/api/stores.ts'
import * as changes from '../../src/server/catalog/catalog-changes.ts'
import { rejectionOf } from '../../src/stores/pending-restore.ts'
import { mayRelayTo, shiftUrl } from '../../src/server/catalog/ports.ts'
import { inZones } from '../support/zones.ts'
import { OWNER, storeRow, viewOf } from './rows.ts'

const INHERITED = { owner: 'b'.repeat(16) }
const summary = (rows) => rows.map(({ id, phase, machines }) => `${Number(id)} ${phase} ${machines.join()}`)

test('old dropped rows are forgotten, but not their ports', () => {
  let { catalog } = viewOf(storeRow(1))
  for (let number = 2; number < 400; number++)
    catalog = changes.withRows(catalog, [storeRow(number, { phase: 'dropped' })])
  expect(catalog.stores.map(({ name }) => name).slice(0, 2)).toEqual(['s1', `s${400 - STORE_LIMITS.retiredMax}`])
  expect(catalog.usedOffsets).toHaveLength(399)
  expect(() => encodeCatalog(catalog)).not.toThrow()
})

test('placement spreads both the stores and their leaders', () => {
  for (const count of [3, 5, 9]) {
    const names = Array.from({ length: count }, (_, index) => `n${index + 1}`)
    const rows = []
    while (rows.length < 2 * count) rows.push({ machines: changes.leastLoaded(names, rows, 3) })
    for (const name of names) {
      expect(rows.filter(({ machines }) => machines.includes(name))).toHaveLength(6)
      expect(rows.filter(({ machines }) => machines[0] === name)).toHaveLength(2)
    }
  }
})

test('placement takes three zones, and spreads the stores within each', () => {
  const members = inZones('aabbc?')
  const rows = []
  while (rows.length < 4)
    rows.push({
      machines: changes.leastLoaded(
        members.map(({ name }) => name),
        rows,
        3,
        members,
      ),
    })
  expect(rows.map(({ machines }) => machines.toSorted().join())).toEqual([
    'n1,n3,n5',
    'n2,n4,n5',
    'n1,n3,n5',
    'n2,n4,n5',
  ])
})

test.each([
  ['the replacement, in the same zone', 'abccc', 'n4'],
  ['another machine, if the replacement would be the second in its zone', 'abcac', 'n5'],
  ['another machine, if the zone of the replacement is unknown', 'abc?c', 'n5'],
  ['a safe machine, although the zone of the lost one is unknown', 'ab?ac', 'n5'],
  ['the replacement, if no machine is safe', 'abcab', 'n4'],
])('a store of a lost machine moves to %s', (_, zones, to) => {
  const rows = changes.planReplacement(viewOf(storeRow(1)), 'n3', 'n4', ['n1', 'n2', 'n4', 'n5'], inZones(zones))
  expect(summary(rows)).toEqual([`1 running n1,n2,${to}`])
})

test('a store that the replacement already hosts moves to a machine in a free zone', () => {
  const rows = changes.planReplacement(viewOf(storeRow(1)), 'n3', 'n2', ['n1', 'n2', 'n4', 'n5'], inZones('abcac'))
  expect(summary(rows)).toEqual(['1 running n1,n2,n5'])
})

test('a repeated move changes nothing, and an impossible one is rejected', () => {
  const view = viewOf(storeRow(1), storeRow(2, INHERITED), storeRow(3, { name: 'e.0', shards: 1 }))
  expect(summary(changes.planMove(view, 's1', 'n2', 'n4'))).toEqual(['1 running n1,n4,n3'])
  expect(changes.planMove(view, 's1', 'n4', 'n2')).toEqual([])
  expect(() => changes.planMove(view, 's1', 'n4', 'n5')).toThrow('not on n4')
  expect(() => changes.planMove(view, 's1', 'n1', 'n2')).toThrow('does not host it yet')
  expect(() => changes.planMove(view, 's2', 'n1', 'n4')).toThrow('store adopt s2')
  expect(() => changes.planMove(view, 'e', 'n1', 'n4')).toThrow('such as e.0')
})

test('a replacement takes over the stores of a lost machine, unless it already hosts them', () => {
  const view = viewOf(storeRow(1), storeRow(2, { machines: ['n1', 'n2', 'n4'] }), storeRow(3, INHERITED))
  expect(summary(changes.planReplacement(view, 'n1', 'n4', ['n2', 'n3', 'n4']))).toEqual([
    '1 running n4,n2,n3',
    '2 running n3,n2,n4',
  ])
})

test('a restore keeps the port, includes its machine, and is applied only once', () => {
  const view = viewOf(storeRow(1, INHERITED))
  const restored = { id: storeRow(9).id, name: 's1', isOpen: false }
  const rows = changes.planRestore(view, restored, 'n7', ['n1', 'n3', 'n7'])
  expect(summary(rows)).toEqual(['1 replaced n1,n2,n3', '9 running n7,n1,n3'])
  expect(rows[1]).toMatchObject({ offset: 100, owner: OWNER })
  const after = { ...view, catalog: changes.withRows(view.catalog, rows) }
  expect(changes.planRestore(after, restored, 'n7', [])).toEqual([])
  expect(summary(changes.planDrop(after, 's1'))).toEqual(['1 dropped n1,n2,n3', '9 dropped n7,n1,n3'])
  expect(() => changes.planRestore(view, { ...restored, name: 'other' }, 'n1', [])).toThrow('create it first')
})

test('adoption replaces an inherited row, but never a store of this cluster', () => {
  const found = [storeRow(5, { name: 's1', ...INHERITED })]
  expect(summary(changes.planAdoption(viewOf(storeRow(1, INHERITED)), found))).toEqual([
    '1 replaced n1,n2,n3',
    '5 running n1,n2,n3',
  ])
  expect(() => changes.planAdoption(viewOf(storeRow(1)), found)).toThrow('has its name or port')
})

test('the relay never makes a loopback port reachable from elsewhere', () => {
  const [loopback, any] = ['127.0.0.1', '0.0.0.0'].map((host) => ({ host, port: 7700 }))
  expect(mayRelayTo(loopback, loopback, '127.0.0.1:7701')).toBe(true)
  expect(mayRelayTo(loopback, any, '10.0.0.2:7701')).toBe(true)
  expect(mayRelayTo(any, loopback, '127.0.0.1:7701')).toBe(false)
  expect(mayRelayTo(loopback, loopback, '10.0.0.2:7701')).toBe(false)
})

test('an advertised URL gets the offset, also without an explicit port', () => {
  expect(['http://[::1]:7700', 'https://db.example'].map((url) => shiftUrl(url, 100))).toEqual([
    'http://[::1]:7800',
    'https://db.example:543',
  ])
})

test.each([
  ['no store exists yet', undefined, true],
  ['the store is bootstrapping', { row: storeRow(2, { phase: 'bootstrapping' }) }, true],
  ['the store is empty', { leader: { child: { revision: 0 } } }, true],
  ['the store is inherited and lost', { isRegistered: false, copies: [] }, true],
  ['the store has been written to', { leader: { child: { revision: 1 } } }, false],
  ['the store does not respond', {}, false],
])('a restore without a target, for a name that was dropped before: %s', (_, facts, isAllowed) => {
  const current = { row: storeRow(2), isRegistered: true, copies: [{ record: storeRow(2) }], ...facts }
  const view = viewOf(storeRow(1, { name: 's2', phase: 'dropped' }))
  const rejection = rejectionOf(view, facts === undefined ? [] : [current], { id: storeRow(9).id, name: 's2' })
  expect(rejection === undefined).toBe(isAllowed)
})
