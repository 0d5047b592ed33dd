// The fleet part finds the largest fleet and the pause for the next one, and claims nothing that it did not try.
import { expect, test, vi } from 'vitest'
import { fleet } from '../../../scripts/bench/parts/fleet.ts'
import { runTrial } from '../../../scripts/bench/parts/fleet/trial.ts'

vi.mock('../../../scripts/bench/parts/fleet/trial.ts', async (original) => ({
  ...(await original()),
  runTrial: vi.fn(),
}))

const held = {
  kind: 'observed',
  expired: 0,
  unhealthy: 0,
  faultMs: 0,
  mirrorsMaxMs: 0,
  cpu: { servers: 0, clients: 0 },
}
const expired = { ...held, expired: 1 }

test.each([
  ['all hold', () => held, 2, ['5', 'none', '']],
  ['a pause helps', (clients, pause) => (clients < 5 || pause >= 10 ? held : expired), 3, ['3', '5', 'held with 10 s']],
  [
    'a long pause helps',
    (clients, pause) => (clients < 3 || pause >= 20 ? held : expired),
    4,
    ['1', '3', 'held with 20 s'],
  ],
  ['mirrors stay stale', () => ({ ...held, unhealthy: 1 }), 4, ['none', '1', 'failed with 20 s']],
  [
    'a fleet does not start',
    (clients) => (clients < 5 ? held : { kind: 'did not start', reason: '' }),
    2,
    ['3', '5', 'not measured'],
  ],
  ['time runs out', (clients) => (clients < 5 ? held : { kind: 'out of time' }), 2, ['3', 'not measured', '']],
])('%s', async (_, outcomeOf, trials, cells) => {
  vi.mocked(runTrial).mockImplementation(async ({ clients, fault }) => ({
    outcome: outcomeOf(clients, fault.waitsMs / 2_000),
  }))
  const { tables, failures } = await fleet.run({
    quorate: { name: 'Quorate', clientModule: 'client' },
    fleetSizes: [5, 1, 3],
    fleetTlsSizes: [],
    fleetPauses: [10, 20],
    fleetFaults: ['restart'],
    progress() {},
  })
  expect(tables[0].rows).toEqual([['Quorate', ...cells]])
  expect(tables[1].rows).toHaveLength(trials)
  expect(failures).toEqual([])
})
