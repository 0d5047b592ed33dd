// Keys whose TTL is on disk expire on time, whatever happens to the leader, and an idle cluster stays idle.
import { afterEach, beforeEach, expect, it } from 'vitest'
import { QuorateError } from '../../src/api/errors.ts'
import { timerId } from '../../src/kv/tables/timer-rows.ts'
import { put } from '../kv/replica.ts'
import { CapturedResult, MemoryCluster } from '../support/memory-cluster.ts'

const TTL_MS = 10_500
const DAY_MS = 86_400_000
const READ = { consistency: 'linearizable', timeoutMs: 5_000 }

let cluster
beforeEach(async () => {
  cluster = await MemoryCluster.started(3)
  await cluster.settled(cluster.node(cluster.leader).raiseClusterVersion(undefined, []))
})
afterEach(() => cluster.close())

const write = (command) => cluster.must(cluster.leader, command)
const metaOf = (name = cluster.leader) => cluster.states.get(name).current.meta
const statsOf = (name = cluster.leader) => cluster.settled(cluster.node(name).stats())

/** Writes keys in transactions of a hundred, without waiting in between. */
function putMany(prefix, count, ttlMs) {
  return Array.from({ length: count / 100 }, (_, part) => {
    const success = Array.from({ length: 100 }, (_, nth) => put(`${prefix}/${part}/${nth}`, '', { ttlMs }))
    return cluster.write(cluster.leader, { op: 'txn', compares: [], success, failure: [] })
  })
}

async function restartAll() {
  const names = [...cluster.nodes.keys()]
  for (const name of names) await cluster.stop(name)
  for (const name of names) await cluster.start(name)
  await cluster.until(() => cluster.leader !== undefined)
}

async function call(name, method, ...args) {
  const heard = new CapturedResult()
  cluster.node(name).unrestricted[method](...args, (outcome) => heard.answers.push(outcome))
  return await cluster.answer(heard)
}

it.each([
  ['nothing happens', 200, async () => {}],
  ['the leader crashes', 1_500, async () => cluster.crash(cluster.leader)],
  ['all nodes restart', 5_000, restartAll],
])('a key expires after its renewed TTL if %s', async (_, lateMsMax, disturb) => {
  await write(put('far', '', { ttlMs: DAY_MS }))
  await write(put('k', '', { ttlMs: TTL_MS }))
  await cluster.advance(1_500)
  const renewedAtMs = cluster.clock.now()
  await write({ op: 'lease-keep-alive', lease: timerId(2) })
  await cluster.advance(6_000)
  await disturb()
  await cluster.until(() => cluster.leader !== undefined && metaOf().liveKeys === 1)
  expect(cluster.clock.now() - renewedAtMs - TTL_MS).toBeGreaterThanOrEqual(0)
  expect(cluster.clock.now() - renewedAtMs - TTL_MS).toBeLessThan(lateMsMax)
})

it('reads report the remaining TTL from the disk, and only granted leases are listed', async () => {
  await write(put('k', '', { ttlMs: DAY_MS }))
  await write(put('short', '', { ttlMs: 10_000 }))
  await write({ op: 'lease-grant', lease: '0000000000000abc', ttlMs: DAY_MS })
  await restartAll()
  const lease = timerId(1)
  const [{ entry }, { items }, { found }] = [
    await call('n1', 'read', 'k', READ),
    await call('n2', 'list', { range: { from: 'k', to: 'l' }, limit: 5, hasExpiries: true }, READ),
    await call('n3', 'inspect', { ...READ, lease }, (view) => [view.lease(lease), view.leases('', 5)]),
  ]
  const aboutADay = expect.toSatisfy((ms) => ms <= DAY_MS && ms > DAY_MS - 5_000)
  expect(cluster.node('n1').leaseTtlMs(lease, entry.expiresAtMs)).toEqual(aboutADay)
  expect(items).toEqual([{ kind: 'entry', entry }])
  expect(found).toMatchObject([{ lease, ttlMs: DAY_MS, remainingMs: aboutADay, keys: ['k'] }, [{ keyCount: 0 }]])
  expect(cluster.node('n1').leaseHasKeys(lease)).toBe(true)
})

it('a backlog takes few revisions, and delays neither a short TTL nor a write', async () => {
  for (const heard of putMany('mass', 5_000, TTL_MS)) await cluster.answer(heard)
  const { revision } = metaOf()
  await cluster.until(() => metaOf().liveKeys < 5_000)
  expect(metaOf().liveKeys).toBeGreaterThan(4_500)
  await write(put('short', '', { ttlMs: 10 }))
  await cluster.advance(40)
  expect(await cluster.mustGet(cluster.leader, 'short')).toBeUndefined()
  await write(put('other', ''))
  expect(await statsOf()).toMatchObject({ timers: expect.toSatisfy((count) => count > 1_000), leases: 0 })
  await cluster.until(() => metaOf().liveKeys === 1, 1_000)
  expect(metaOf().revision - revision).toBeLessThan(30)
})

it('expiry keeps up with writes that fill larger entries than its own', async () => {
  cluster.latencyMs = 100
  putMany('early', 4_000, TTL_MS)
  await cluster.advance(TTL_MS)
  // Each round trip has twice the keys of a smallest proposal. Such proposals would need over three seconds.
  for (let round = 0; round < 12; round++) {
    putMany(`late${round}`, 500, DAY_MS)
    await cluster.advance(200)
  }
  expect((await statsOf()).timersOverdueMs).toBe(0)
})

it('expiry waits while the disks are full, and reports how late it is', async () => {
  await write(put('k', '', { ttlMs: TTL_MS }))
  for (const disk of cluster.disks.values()) disk.freeBytes = 1
  await cluster.advance(TTL_MS + 2_000)
  for (const name of cluster.nodes.keys())
    expect(await statsOf(name)).toMatchObject({ timers: 1, timersOverdueMs: expect.closeTo(2_000, -3) })
  for (const disk of cluster.disks.values()) disk.freeBytes = 1e9
  await cluster.until(() => metaOf().liveKeys === 0, 1_000)
  expect(await statsOf()).toMatchObject({ timers: 0, timersOverdueMs: 0 })
})

it('an idle cluster writes and scans nothing, and keeps its time when all nodes crash', async () => {
  await write(put('near', '', { ttlMs: 60_000 }))
  const sentAtMs = cluster.clock.now()
  await write(put('k', '', { ttlMs: DAY_MS }))
  await cluster.advance(100)
  await write({ op: 'lease-revoke', lease: timerId(1) })
  await cluster.advance(6_000)
  const { index } = metaOf()
  let scans = 0
  for (const { current } of cluster.states.values()) current.timers.first = async () => (scans++, [])
  await cluster.advance(12_000)
  expect([metaOf().index, scans]).toEqual([index, 0])

  const names = [...cluster.nodes.keys()]
  for (const name of names) cluster.crash(name)
  for (const name of names) await cluster.start(name)
  await cluster.until(() => cluster.leader !== undefined)
  const { entry } = await call(cluster.leader, 'read', 'k', READ)
  const remainingMs = cluster.node(cluster.leader).leaseTtlMs(entry.lease, entry.expiresAtMs)
  expect(cluster.clock.now() + remainingMs - (sentAtMs + DAY_MS)).toSatisfy((ms) => ms >= -1 && ms < 6_000)
})

it('keys that expire in quick succession share a scan of the disk and a revision', async () => {
  for (let nth = 0; nth < 100; nth++) await write(put(`k${nth}`, '', { ttlMs: TTL_MS + nth * 10 }))
  const { revision } = metaOf()
  await cluster.until(() => metaOf().revision > revision, 2 * TTL_MS)
  const firstMs = cluster.clock.now()
  await cluster.until(() => metaOf().liveKeys === 0, 2 * TTL_MS)
  expect(metaOf().revision - revision).toBeLessThanOrEqual(2 + (cluster.clock.now() - firstMs) / 100)
})

it('a leader starts no second scan while the disk has not answered the first', async () => {
  await write(put('k', '', { ttlMs: TTL_MS }))
  await cluster.advance(TTL_MS - 1_000)
  let scans = 0
  cluster.states.get(cluster.leader).current.timers.first = () => (scans++, Promise.withResolvers().promise)
  await cluster.advance(5_000)
  expect(scans).toBe(1)
})

it('a read fails if the TTL of its key cannot be read', async () => {
  await write(put('k', '', { ttlMs: DAY_MS }))
  const { timers } = cluster.states.get(cluster.leader).current
  timers.known = () => undefined
  timers.read = () => Promise.reject(new Error('the disk has failed'))
  expect(await call(cluster.leader, 'read', 'k', READ)).toBeInstanceOf(QuorateError)
})
