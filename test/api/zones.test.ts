// Compares the rule for surviving the loss of a zone with a count of the survivors, for every small cluster.
import { expect, test } from 'vitest'
import { spreadOverZones, withZones, zoneRisk } from '../../src/api/zones.ts'
import { inZones } from '../support/zones.ts'

const layouts = (length) =>
  length === 0 ? [''] : layouts(length - 1).flatMap((rest) => Array.from('abcd?', (zone) => rest + zone))
const ALL = [1, 2, 3, 4, 5].flatMap(layouts)

const survives = (zones, lost) => zones.replaceAll(lost, '').length > zones.length / 2

test('voters are safe if they keep a majority wherever the unknown ones are', () => {
  for (const layout of ALL) {
    const { isSafe, critical } = zoneRisk(inZones(layout))
    expect({ layout, isSafe, critical }).toEqual({
      layout,
      isSafe: Array.from('abcd').every((lost) => survives(layout.replaceAll('?', lost), lost)),
      critical: Array.from('abcd').filter((lost) => !survives(layout, lost)),
    })
  }
})

test('the first three of a spread are safe if there are three zones', () => {
  for (const layout of ALL.filter((zones) => new Set(zones.replaceAll('?', '')).size >= 3))
    expect(zoneRisk(spreadOverZones(inZones(layout)).slice(0, 3)).isSafe, layout).toBe(true)
})

const order = (zones) =>
  spreadOverZones(inZones(zones))
    .map(({ name }) => name)
    .join()

test('a spread prefers an unknown zone to a repeated one, and keeps the order without zones', () => {
  expect([order('aa?b'), order('???')]).toEqual(['n1,n4,n3,n2', 'n1,n2,n3'])
})

test('a machine has the zone of the latest member of that name whose zone is known', () => {
  const members = [{ name: 'n1', zone: 'a' }, { name: 'n1', zone: 'b' }, { name: 'n1' }]
  expect(withZones(['n1', 'n2'], members)).toEqual([{ name: 'n1', zone: 'b' }, { name: 'n2' }])
})
