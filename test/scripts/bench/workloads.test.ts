// Each workload accepts a correct store and detects the fault that it checks for. The report compares all stores.
import { expect, test } from 'vitest'
import { KEYS_PER_PREFIX, SCENARIOS, type ScenarioName } from '../../../scripts/bench/load/workloads/scenarios.ts'
import type { StoreClient } from '../../../scripts/bench/load/workloads/store-client.ts'
import { Results } from '../../../scripts/bench/parts/comparison/results.ts'
import type { Sample } from '../../../scripts/bench/parts/comparison/rounds.ts'
import type { Trial } from '../../../scripts/bench/parts/comparison/testbed.ts'
import { workloadTables, type Column } from '../../../scripts/bench/parts/workloads/report.ts'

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
  }
}

/** With a duration of 0, each client performs one operation. */
async function latenciesOf(name: ScenarioName, clients: number, store: StoreClient): Promise<number[]> {
  const scenario = await SCENARIOS[name](Array(clients).fill(store), store, 'key')
  const latencies = await scenario.run({ seconds: 0, prefix: 'prefix/' })
  if ('check' in scenario) await scenario.check()
  return latencies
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
  ['load', 1, 1, () => ({ load: async () => 999 }), 'expected 1000, found 999'],
])('%s checks its result (%#)', async (name, clients, latencies, fault, message) => {
  expect(await latenciesOf(name, clients, correctStore())).toHaveLength(latencies)
  const store = correctStore()
  await expect(latenciesOf(name, clients, { ...store, ...fault(store) })).rejects.toThrow(message)
})

test('a single caller writes only a share of the keys before its gets', async () => {
  const store = correctStore()
  await SCENARIOS.get([store], store, 'key')
  expect(await store.load('key/')).toBe(1_024)
})

test('a table has a column for each measured store, which is empty in the rows that the store lacks', () => {
  const samples = new Map<Trial, Sample[]>()
  const trial = (perSecond: number, serverCpu: number, generatorCpu: number, p99Micros: number): Trial => {
    const made = {} as Trial
    const result = { operations: 10, perSecond, generatorCpu, p99Micros }
    samples.set(made, [{ round: 0, serverCpu, result } as Sample])
    return made
  }
  const lock = new Map<Column, Trial>([
    ['ours', trial(400, 50, 600, 1_000)],
    ['go', trial(200, 200, 300, 8_000)],
    ['baseline', trial(100, 25, 600, 2_000)],
  ])
  const put = new Map(lock).set('zooKeeper', trial(800, 100, 900, 4_000))
  const rows = [
    { name: 'Put', trials: put },
    { name: 'Lock', trials: lock },
  ]
  const tables = workloadTables(new Results(samples), rows, 'Old')
  expect(tables[0]!.head.join('|')).toBe('|Quorate|etcd, Go client|Ratio|ZooKeeper|Ratio|Old|Quorate / baseline')
  expect(tables.map((table) => table.rows[0])).toEqual([
    ['Put', '400', '200', '2.0', '800', '0.50', '100', '4.0'],
    ['Put', '1.0', '8.0', '0.13', '4.0', '0.25', '2.0', '0.50'],
    ['Put', '50', '200', '0.25', '100', '0.50', '25', '2.0'],
    ['Put', '60', '30', '2.0', '90', '0.67', '60', '1.0'],
  ])
  expect(tables[0]!.rows[1]).toEqual(['Lock', '400', '200', '2.0', '', '', '100', '4.0'])
})
