// Ages a store through many times its history, and checks that its disk space, the cost of its reads and its memory
// level off. With QUORATE_FULL=1, the mixed workload has the default limits and ten million operations.
import { SCALE } from './scale.ts'
import { readFileSync } from 'node:fs'
import { expect, it, onTestFinished } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { rangeOfPrefix } from '../../../src/api/ranges.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { PartitionedEngine } from '../../../src/storage/state-db/disk/partitioned-engine.ts'
import { heldBytes } from '../../support/memory.ts'
import { IS_FULL, median, printResult, scaled } from '../../support/scale.ts'
import { casesOf, SEED } from '../../support/seed.ts'
import { bytesIn, MiB } from '../state-db/overwrites.ts'
import { latestOf, levelFixture } from '../state-db/support.ts'
import { AgingStore } from './aging-store.ts'
import { put, randomName, SHAPES } from './shapes.ts'

/** The name, the operations before scaling, and the weight of each shape. */
const WORKLOADS = [
  ['mixed', scaled(6e6, 10e6), { largeValues: 1, smallKeys: 400, logins: 150, queue: 150, orders: 30, clients: 20 }],
  ['large values', 50e3, { largeValues: 1 }],
  ['counters', 5.5e6, { counters: 1 }],
].slice(0, IS_FULL ? 1 : undefined)

const CHECKPOINTS = 12
/** A restart would hide a leak, so there is none between the checkpoints that are compared. */
const RESTARTS_AT = new Set([2, 4])
const PERMANENT_SERVICES = 200
const ENTRY_BYTES_MAX = MiB / 8
/** The size of LevelDB's first level is fixed, so a scaled run needs it in addition to the formula. */
const UNSCALED_MIB = scaled(10, 0)

const MANUAL = readFileSync(new URL('../../../docs/operations/sizing.md', import.meta.url), 'utf8')
const [perData, perHistory, fixedMiB] = /^([\d.]+) × data \+ ([\d.]+) × history \+ (\d+) MiB$/m.exec(MANUAL).slice(1)

let rowsRead = 0
for (const method of ['rows', 'getMany']) {
  const read = PartitionedEngine.prototype[method]
  PartitionedEngine.prototype[method] = async function (...args) {
    const rows = await read.apply(this, args)
    rowsRead += rows.length
    return rows
  }
}

/** For each kind of call, the rows that it reads from disk, and the live keys that it needs. */
async function measureReads(store, services) {
  const view = store.openView()
  const { revision } = view
  const list = async (prefix, itemsMax, reverse = false) => {
    const query = { range: rangeOfPrefix(prefix), revision, reverse, keysOnly: true, itemsMax, bytesMax: Infinity }
    return (await view.list(query)).items.length
  }
  const getAll = () => Promise.all(services.map((key) => latestOf(store, key)))
  const calls = {
    firstJob: () => list('jobs/', 1),
    logins: () => list('logins/', 1_000),
    async diff() {
      for (let range = rangeOfPrefix('services/'); range !== undefined;)
        range = (await view.changedKeys({ range, after: revision, limit: 1_000 })).rest
      return services.length
    },
    count: () => view.count(rangeOfPrefix('services/'), revision),
    gets: async () => (await getAll()).length,
    repeatedGets: () => getAll().then(() => 0),
  }
  const reads = {}
  for (const [name, call] of Object.entries(calls)) {
    const before = rowsRead
    const keys = await call()
    reads[name] = { keys, rows: rowsRead - before }
  }
  await view.close()
  return reads
}

async function checkpoint(aging, directory, services) {
  await aging.settle()
  const { store, dataBytes, historyBytes } = aging
  const { coordination } = aging.applier
  const sizes = {
    diskMiB: bytesIn(directory) / MiB,
    memoryMiB: heldBytes() / MiB,
    leases: coordination.leaseCount,
    timers: coordination.timerTotals.count,
    sessions: coordination.sessionCount,
    locks: coordination.heldLocks(0, Infinity).length,
    idempotencyKeys: coordination.idempotency.size,
  }
  const formulaMiB = (perData * dataBytes + perHistory * historyBytes) / MiB + fixedMiB / SCALE
  const reads = await measureReads(store, services)
  const report = JSON.stringify({ revision: store.meta.revision, ...sizes, formulaMiB, reads }, (_name, value) =>
    typeof value === 'number' ? Math.round(value * 10) / 10 : value,
  )
  if (IS_FULL) printResult(report)
  expect.soft(sizes.diskMiB, report).toBeLessThan(formulaMiB + UNSCALED_MIB)
  for (const [name, { keys, rows }] of Object.entries(reads))
    expect.soft(rows, `${name} in ${report}`).toBeLessThanOrEqual(name === 'repeatedGets' ? 0 : 5 * keys + 256)
  return sizes
}

it.each(WORKLOADS)(
  `a store levels off with the workload: %s (SEED=${SEED})`,
  async (name, operations, weights) => {
    const prng = new Prng(casesOf(`aging/${name as string}`))
    const fixture = await levelFixture()
    const aging = new AgingStore(fixture)
    await aging.open()
    onTestFinished(() => aging.store.close().finally(() => fixture.dispose()))
    const services = Array.from({ length: PERMANENT_SERVICES }, () => `services/${randomName(prng)}`)
    await aging.run([{ op: 'raise-version', version: CLUSTER_VERSION_MAX }])
    await aging.run(services.map((key) => put(key, 30)))

    const held = []
    const steps = Object.entries(weights).flatMap(([shape, weight]) => Array(weight).fill(SHAPES[shape](prng, held)))
    const sizes = []
    for (let done = 0; sizes.length < CHECKPOINTS;) {
      const commands = []
      for (let bytes = 0; commands.length < 100 && bytes < ENTRY_BYTES_MAX; bytes += commands.at(-1).value?.length ?? 0)
        commands.push(...steps[prng.below(steps.length)]())
      for (const [nth, result] of (await aging.run(commands)).entries()) {
        if (result.kind === 'refused') throw new Error(`${commands[nth].op} was rejected: ${result.reason}`)
        if (result.kind === 'lock')
          held.push({ op: 'unlock', kind: 'lock', name: commands[nth].name, token: result.token })
      }
      done += commands.length
      if (done < ((sizes.length + 1) * operations) / SCALE / CHECKPOINTS) continue
      if (RESTARTS_AT.has(sizes.length + 1)) await aging.restart()
      sizes.push(await checkpoint(aging, fixture.directory, services))
    }

    const { revision, compactRevision } = aging.store.meta
    expect(revision / (revision - compactRevision)).toBeGreaterThan(5)
    // Anything that grows steadily is half as large again in the last third as in the second.
    const third = (nth, what) =>
      median(sizes.slice((nth * CHECKPOINTS) / 3, ((nth + 1) * CHECKPOINTS) / 3).map((size) => size[what]))
    const allowed = { diskMiB: (mib) => 1.25 * mib + 128 / SCALE, memoryMiB: (mib) => mib + 1 + 16 / SCALE }
    for (const what of Object.keys(sizes[0])) {
      const limit = allowed[what] ?? ((count) => 1.25 * count + 20)
      expect.soft(third(2, what), what).toBeLessThan(limit(third(1, what)))
    }
    await aging.restart()
    await checkpoint(aging, fixture.directory, services)
    await aging.store.scrub()
    await aging.run([put('last', 1)])
    expect(aging.warnings).toEqual([])
  },
  IS_FULL ? 0 : undefined,
)
