// Each workload accepts a correct store and detects the fault that it checks for. The report has both etcd clients.
import { expect, test } from 'vitest'
import { KEYS_PER_PREFIX, SCENARIOS, type ScenarioName } from '../../../scripts/bench/load/workloads/scenarios.ts'
import type { StoreClient } from '../../../scripts/bench/load/workloads/store-client.ts'
import { Results } from '../../../scripts/bench/parts/comparison/results.ts'
import type { Sample } from '../../../scripts/bench/parts/comparison/rounds.ts'
import type { Trial } from '../../../scripts/bench/parts/comparison/testbed.ts'
import { workloadTables } from '../../../scripts/bench/parts/workloads/report.ts'

function correctStore(): StoreClient {
  const values = new Map(Array.from({ length: KEYS_PER_PREFIX }, (_, at) => [`prefix/${at}`, '']))
  const watchers: ((value: string) => void)[] = []
  let released = Promise.resolve()
  return {
    withLock: (_, body) => (released = released.then(body)),
    increment: async (key) => void values.set(key, String(Number(values.get(key) ?? 0) + 1)),
    get: async (key) => values.get(key),
    async put(key, value) {
      values.set(key, value)
      for (const onValue of watchers) onValue(value)
    },
    watch: async (_, onValue) => void watchers.push(onValue),
    load: async (prefix) => [...values.keys()].filter((key) => key.startsWith(prefix)).length,
    putWithLease: async (key) => void values.set(key, ''),
  }
}

/** With a duration of 0, each client performs one operation. */
async function latenciesOf(name: ScenarioName, clients: number, store: StoreClient): Promise<number[]> {
  const scenario = await SCENARIOS[name](Array(clients).fill(store), store, 'key')
  const latencies = await scenario.run({ seconds: 0, prefixes: ['prefix/'] })
  return [...latencies, ...('check' in scenario ? await scenario.check() : [])]
}

const skipsAChange = (store: StoreClient): Partial<StoreClient> => ({
  put: (key, value) => store.put(key, String(Number(value) + 1)),
})

test.each<[ScenarioName, number, number, (store: StoreClient) => Partial<StoreClient>, string]>([
  ['put', 4, 4, () => ({ put: async () => {} }), 'a value: expected 0, found NaN'],
  ['get', 4, 4, () => ({ get: async () => '7 other' }), 'a value: expected 0, found 7'],
  ['lock', 3, 3, () => ({ withLock: (_, body) => body() }), 'holders of the lock: expected 1, found 2'],
  ['counter', 3, 3, () => ({ get: async () => '2' }), 'the counter: expected 3, found 2'],
  ['fan-out', 3, 1, skipsAChange, 'delivered change 2 instead of 1'],
  ['repeated-load', 1, 1, () => ({ load: async () => 999 }), 'expected 1000, found 999'],
  ['first-load', 1, 1, () => ({ load: async () => 999 }), 'expected 1000, found 999'],
  ['idle', 1, 1, () => ({ putWithLease: async () => {} }), 'keys with a lease: expected 1, found 0'],
  ['idle', 1, 1, skipsAChange, 'delivered change 2 instead of 1'],
])('%s checks its result (%#)', async (name, clients, latencies, fault, message) => {
  expect(await latenciesOf(name, clients, correctStore())).toHaveLength(latencies)
  const store = correctStore()
  await expect(latenciesOf(name, clients, { ...store, ...fault(store) })).rejects.toThrow(message)
})

test("each table has both of etcd's clients and the baseline", () => {
  const samples = new Map<Trial, Sample[]>()
  const trial = (generator: string, perSecond: number, serverCpu: number, generatorCpu: number, p99Micros: number) => {
    const made = { generator } as Trial
    const result = { operations: 10, attempts: p99Micros / 100, perSecond, generatorCpu, p99Micros }
    samples.set(made, [{ round: 0, serverCpu, result } as Sample])
    return made
  }
  const row = {
    name: 'Lock',
    scenario: 'counter',
    ours: trial('TypeScript', 400, 50, 600, 1_000),
    go: trial('Go', 200, 200, 300, 8_000),
    npm: trial('etcd3', 100, 100, 900, 4_000),
    baseline: trial('TypeScript', 100, 25, 600, 2_000),
  }
  const tables = workloadTables(new Results(samples), [row, { ...row, name: 'Idle', scenario: 'idle' }], 'Old')
  expect(tables.map(({ rows }) => rows[0])).toEqual([
    ['Lock', '400', '100', '4.0', '200', '2.0', '100', '4.0'],
    ['Lock', '1.0', '4.0', '0.25', '8.0', '0.13', '2.0', '0.50'],
    ['Lock', '1.00', '4.00', '0.25', '8.00', '0.13', '2.00', '0.50'],
    ['Lock', '50', '100', '0.50', '200', '0.25', '25', '2.0'],
    ['Lock', '60', '90', '0.67', '30', '2.0', '60', '1.0'],
  ])
  expect(tables.map(({ head, rows }) => [head.length, rows.length]).join(' ')).toBe('8,1 8,2 8,1 8,2 8,2')
})
