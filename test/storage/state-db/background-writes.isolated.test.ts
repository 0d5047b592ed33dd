// A little garbage in a large store causes few writes, and is still freed in time. LevelDB's report shows the writes.
import { readdirSync, readFileSync } from 'node:fs'
import { beforeEach, expect, it, onTestFinished } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { NO_CONDITION } from '../../../src/api/commands.ts'
import { NODE_KEY } from '../../../src/storage/state-db/format/keys.ts'
import { withDatabase } from '../../support/state-files.ts'
import { AppliedState, KV_OPTIONS } from './applied-state.ts'
import { bytesIn, GROWING, MiB, RECLAIMING } from './overwrites.ts'
import { countRows, latestOf, levelFixture, realClock, transfer, until } from './support.ts'

const DOCUMENTS_PER_MIB = 32
const DATA_MIB = 18
const DOCUMENTS = DATA_MIB * DOCUMENTS_PER_MIB
const WRITE = { condition: NO_CONDITION, wantsPrevious: false }
const put = (key, bytes) => ({ ...WRITE, op: 'put', key, value: Buffer.alloc(bytes), contentType: '' })
const times = (count, make) => Array.from({ length: count }, (_, nth) => make(nth))

const timers = new Set()
/** Shortens all delays, and tracks the timers, so that a test can wait until no work is left. */
const clock = {
  ...realClock,
  after(ms, callback) {
    const timer = realClock.after(Math.min(ms, 5), () => (timers.delete(timer), callback()))
    timers.add(timer)
    return { cancel: () => (timers.delete(timer), timer.cancel()) }
  },
}

let fixture, state
const partitions = () => readdirSync(`${fixture.directory}/state/1/records`)
const diskMiB = () => bytesIn(fixture.directory) / MiB

async function settle() {
  let idleChecks = 0
  await until(() => {
    idleChecks = timers.size === 0 && state.store.oldestDiskCall === undefined ? idleChecks + 1 : 0
    return idleChecks > 5
  })
}

async function restart(options = RECLAIMING) {
  await state?.store.close()
  state = new AppliedState(await fixture.open({ ...KV_OPTIONS, ...options, clock, cacheBytesMax: MiB }))
  await settle()
}

async function compact() {
  await state.apply([put('last', 1)])
  const { revision } = state.store.meta
  await state.apply([{ op: 'compact', revision }])
  state.store.removeHistory(revision)
  await settle()
}

async function addMiB(part) {
  const documents = times(DOCUMENTS_PER_MIB, (nth) =>
    put(`documents/${part * DOCUMENTS_PER_MIB + nth}`, MiB / DOCUMENTS_PER_MIB),
  )
  await state.apply([...documents, put(`logins/${part}`, 1)])
  await state.store.drain()
}

/** Deletes the keys, and lets the deletions leave the history. */
async function remove(keys) {
  await state.apply(keys.map((key) => ({ ...WRITE, op: 'delete', key })))
  await compact()
}

/** Each part is spread over the whole store. */
const removeMiB = (part) => remove(times(DOCUMENTS_PER_MIB, (nth) => `documents/${nth * DATA_MIB + part}`))

/** The output of the compactions of records since the last start. */
function compactedMiB() {
  const report = readFileSync(`${fixture.directory}/state/1/records/0-0/LOG`, 'utf8')
  return (
    [...report.matchAll(/Generated table .* (\d+) bytes/g)].reduce((sum, [, bytes]) => sum + Number(bytes), 0) / MiB
  )
}

// Cluster version 1 retains no versions, so every deleted value becomes garbage. Its compactions count as automatic.
beforeEach(async () => {
  fixture = await levelFixture()
  onTestFinished(() => state.store.close().then(() => fixture.dispose()))
  await restart()
  for (let part = 0; part < DATA_MIB; part++) await addMiB(part)
  await compact()
  await restart()
})

it.each(['reads', 'a restart'])('a few deletions, followed by %s, rewrite nothing', async (event) => {
  await remove(times(DATA_MIB, (nth) => `logins/${nth}`))
  if (event === 'a restart') await restart()
  else for (let part = 0; part < 3; part++) await addMiB(DATA_MIB + part)
  for (let nth = 0; nth < 2 * DOCUMENTS; nth++) await latestOf(state.store, `documents/${nth % DOCUMENTS}`)
  expect(compactedMiB()).toBeLessThan(1)
  // Scans do not pay for the delay.
  expect((await countRows(state.store)).pointers).toBe(state.store.meta.liveKeys)
})

it('garbage adds up across frequent restarts, and is freed with few writes', async () => {
  let writtenMiB = 0
  for (let part = 1; part <= 12; part++) {
    await removeMiB(part)
    expect(diskMiB()).toBeLessThan(1.5 * (DATA_MIB - part) + 1)
    writtenMiB += compactedMiB()
    await restart()
  }
  expect(writtenMiB).toBeLessThan(4 * 12)
})

it('deferred deletions do not keep later partitions from being dropped', async () => {
  await removeMiB(0)
  await restart({ ...RECLAIMING, partitions: { ...RECLAIMING.partitions, revisionsMax: 3_000, historyMin: 0 } })
  for (let round = 0; round < 20; round++)
    await state.apply(times(500, () => put('counter', 1))).then(() => state.store.drain())
  expect(partitions().length).toBeGreaterThan(3)
  await compact()
  await expect.poll(partitions).toHaveLength(2)
})

it('the receiver of a snapshot frees the garbage that the sender has deferred', async () => {
  for (let part = 0; part < 3; part++) await removeMiB(part)
  const other = await levelFixture()
  const target = await other.open({ ...KV_OPTIONS, ...RECLAIMING, clock })
  onTestFinished(() => target.current.close().then(() => other.dispose()))
  await target.install(await transfer(state.store, target))
  await target.finishInstall()
  await expect.poll(() => bytesIn(other.directory) / MiB).toBeLessThan(DATA_MIB - 2)
})

async function changeHint(change) {
  await state.store.close()
  await withDatabase(`${fixture.directory}/state/1`, change)
  await restart()
}

it.each([
  ['a lack of disk space', () => state.store.reportSpaceLow(true)],
  ['an explicit compaction', () => state.apply([{ op: 'raise-version', version: CLUSTER_VERSION_MAX }]).then(compact)],
  ['a start without the hint', () => changeHint((db) => db.del(NODE_KEY.garbage))],
  ['a start with a corrupt hint', () => changeHint((db) => db.put(NODE_KEY.garbage, Buffer.from('corrupt')))],
  [
    'a start after a release that ignores the hint',
    async () => {
      let hint
      await changeHint(async (db) => void (hint = await db.get(NODE_KEY.garbage)))
      await restart(GROWING)
      await changeHint((db) => db.put(NODE_KEY.garbage, hint))
    },
  ],
])('%s frees the garbage that was waiting', async (_, cause) => {
  for (let part = 0; part < 3; part++) await removeMiB(part)
  expect(diskMiB()).toBeGreaterThan(DATA_MIB)
  await cause()
  await settle()
  expect(diskMiB()).toBeLessThan(DATA_MIB - 2)
})
