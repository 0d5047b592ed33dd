// A comparison warms up all stores equally, alternates their order, discards invalid measurements, and takes ratios
// within a round.
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { LoadResult } from '../../../scripts/bench/load/load-result.ts'
import { Results } from '../../../scripts/bench/parts/comparison/results.ts'
import { Comparison, warmUpOperations, warmUpSeconds } from '../../../scripts/bench/parts/comparison/rounds.ts'
import { Testbed, type Subject, type Trial } from '../../../scripts/bench/parts/comparison/testbed.ts'
import type { BenchContext } from '../../../scripts/bench/parts/part.ts'
import type { RunningSystem, System } from '../../../scripts/bench/systems/system.ts'

/** Replaces the kernel's counter. Each lead-in uses 5,000 µs, and each measurement 10,000 µs. */
const cpu = vi.hoisted(() => ({ micros: 0 }))
vi.mock('../../../scripts/bench/measure.ts', () => ({
  cpuMicros: () => cpu.micros,
  mainThreadMicros: () => cpu.micros / 2,
}))

const WARM_UP_OPERATIONS = 100

const resultOf = (perSecond: number, errors = 0): LoadResult => ({
  operations: perSecond,
  perSecond,
  errors,
  firstError: errors > 0 ? 'status 412' : '',
  generatorCpu: 0,
})

/** A store with one process. `leaders` has the results of successive queries for the leader. */
function subjectOf(name: string, leaders: number[] = [], url = ''): Subject {
  const system = {
    urls: [url],
    pids: [1],
    leader: async () => leaders.shift() ?? 0,
    leaderFirst: async () => system,
  } as unknown as RunningSystem
  return { name, system, dialect: url === '' ? undefined : 'quorate' }
}

/** Returns `results` in order when it is measured, and records every pass in `log`. */
const trialOf = (subject: Subject, results: LoadResult[], log: string[] = []): Trial => ({
  subject,
  generator: 'a script',
  isWrite: subject.dialect !== undefined,
  async drive({ seconds, onStart }) {
    log.push(`${onStart === undefined ? 'warm ' : ''}${subject.name} ${seconds}`)
    cpu.micros += 5_000
    await onStart?.()
    cpu.micros += 10_000
    return onStart === undefined ? resultOf(WARM_UP_OPERATIONS) : results.shift()!
  },
})

async function compare(rounds: number, ...rows: Trial[][]): Promise<Comparison> {
  const context = { rounds, seconds: 2, warmUpFactor: 1, hasWrk: true, progress: () => {} } as unknown as BenchContext
  const testbed = new Testbed(context, { keys: 1, valueBytes: 1 })
  onTestFinished(() => testbed.stop())
  const comparison = new Comparison(context, 'test', testbed)
  const workloads = rows.map((trials, at) => ({ name: `row ${at + 1}`, trials }))
  await comparison.run(workloads, { warmUp: { operations: WARM_UP_OPERATIONS, perSecond: 1 }, hasLeadIn: true })
  return comparison
}

const rates = (...values: number[]): LoadResult[] => values.map((value) => resultOf(value))

test('a shared trial is warmed up for each row and measured once per round', async () => {
  const log: string[] = []
  const [http, grpc, etcd] = ['http', 'grpc', 'etcd'].map((name) => trialOf(subjectOf(name), rates(1, 1), log))
  await compare(2, [http!, etcd!], [grpc!, etcd!])
  expect(log.join(', ')).toBe(
    'warm http 2, warm etcd 2, warm grpc 2, warm etcd 2, http 2, etcd 2, grpc 2, grpc 2, etcd 2, http 2',
  )
})

test('each store is warmed up until it has done the same number of operations, however slow it is', async () => {
  const passes = new Map<number, number>()
  const trials = [100, 99, 10, 0].map((rate): Trial => {
    const measured = trialOf(subjectOf(`rate ${rate}`), rates(1))
    const drive = async (pass) => {
      if (pass.onStart !== undefined) return measured.drive(pass)
      passes.set(rate, (passes.get(rate) ?? 0) + 1)
      return resultOf(rate)
    }
    return { subject: measured.subject, generator: '', isWrite: false, drive }
  })
  const { failures } = (await compare(1, trials)).summary()
  expect([...passes.values()]).toEqual([1, 2, 10, 1])
  expect(failures).toEqual([expect.stringMatching(/^warm-up of row 1, rate 0, .*no operation completed/)])
})

test('the stores take turns in the warm-up, so that none waits for the whole warm-up of another', async () => {
  const order: string[] = []
  const trials = Object.entries({ a: 34, b: 20 }).map(([name, rate]): Trial => {
    const measured = trialOf(subjectOf(name), rates(1))
    const drive = async (pass) => {
      if (pass.onStart !== undefined) return measured.drive(pass)
      order.push(name)
      return resultOf(rate)
    }
    return { subject: measured.subject, generator: '', isWrite: false, drive }
  })
  await compare(1, trials)
  expect(order.join('')).toBe('abbabbab')
})

test('the factor scales the warm-up and its budget', () => {
  const [context, warmUp] = [{ warmUpFactor: 0.1, seconds: 2 } as BenchContext, { operations: 995, perSecond: 20 }]
  expect([warmUpOperations(context, warmUp), warmUpSeconds(context, warmUp)]).toEqual([100, 6])
})

test('a cold trial has no warm-up, and a new cluster for each measurement, even for a repeated one', async () => {
  const log: string[] = []
  const results = [resultOf(900, 1), ...rates(10, 30)]
  const cold: Trial = {
    ...trialOf(subjectOf('shared'), [], log),
    onNewCluster: (measure) => measure(trialOf(subjectOf(`new${log.length}`), results, log)),
  }
  const context = { rounds: 2, seconds: 2, warmUpFactor: 1, progress: () => {} } as unknown as BenchContext
  const comparison = new Comparison(context, 'test', { subjects: [] } as unknown as Testbed)
  await comparison.run([{ name: '', trials: [cold] }], { warmUp: { operations: 0, perSecond: 1 }, hasLeadIn: true })
  expect(log).toEqual(['new0 2', 'new1 2', 'new2 2'])
  expect(new Results(comparison.samples).summary(cold)?.median).toBe(20)
})

test('a table divides the printed medians, and a paired ratio is taken within each round', async () => {
  const trials = [trialOf(subjectOf('a'), rates(200, 30, 5_000)), trialOf(subjectOf('b'), rates(100, 10, 2_000))]
  const results = new Results((await compare(3, trials)).samples)
  const [row] = results.rateTable('', ['a', 'b'], [{ name: 'PUT', trials }]).rows
  expect(row).toEqual(['PUT', '200 (30 to 5,000)', '50', '100 (10 to 2,000)', '100', '2.0'])
  expect(results.ratio(trials[0], trials[1])).toMatchObject({ median: 2.5, min: 2, max: 3 })
  expect(results.ratio(trials[0], undefined)).toBeUndefined()
})

test('the baseline table compares the first trial with the third', async () => {
  const trials = [300, 10, 200].map((rate) => trialOf(subjectOf('a'), rates(rate)))
  const results = new Results((await compare(1, trials)).samples)
  const [table] = results.baselineTables({ name: 'Old' } as System, [{ name: 'PUT', trials }])
  expect(table!.rows).toEqual([['PUT', '200', '50', '25', '1.5']])
  expect(results.baselineTables(undefined, [{ name: 'PUT', trials }])).toEqual([])
})

test('a measurement with errors or a change of leader is reported and taken again', async () => {
  const failing = trialOf(subjectOf('a'), [resultOf(900, 1), resultOf(100)])
  const deposed = trialOf(subjectOf('b', [1]), rates(900, 50))
  const comparison = await compare(1, [failing, deposed])
  expect(new Results(comparison.samples).ratio(failing, deposed)?.median).toBe(2)
  const { notes, failures } = comparison.summary()
  expect(notes.join('\n')).toMatch(/Discarded.*1 errors, the first: status 412\nDiscarded.*the leader changed/)
  expect(failures).toEqual([])
})

test('a round that fails twice is a failure, and has no ratio', async () => {
  const failing = trialOf(subjectOf('a'), [resultOf(900, 1), resultOf(900, 1), resultOf(100)])
  const other = trialOf(subjectOf('b'), rates(10, 50))
  const comparison = await compare(2, [failing, other])
  expect(new Results(comparison.samples).ratio(failing, other)).toMatchObject({ median: 2, count: 1 })
  expect(comparison.summary().failures).toEqual([expect.stringMatching(/^round 1: row 1, a, .*status 412/)])
})

test('writes count only if the revision advances, and the history of the warm-up is checked', async () => {
  // This store acknowledges every write and stores nothing.
  const server = createServer((request, response) => {
    const isMissing = request.method === 'GET' && request.url !== '/v1/status'
    response.writeHead(isMissing ? 404 : 200).end('{"revision":7}')
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => server.close().closeAllConnections())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const comparison = await compare(1, [trialOf(subjectOf('a', [], url), rates(100, 100))])
  expect(comparison.samples.size).toBe(0)
  expect(comparison.summary().failures).toEqual([
    expect.stringMatching(/^warm-up of .*the history recorded/),
    expect.stringContaining('100 writes were counted, but only 0 were applied'),
  ])
})
