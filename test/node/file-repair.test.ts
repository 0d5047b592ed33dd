// A member whose state works but cannot be copied rewrites it, without any help from the others.
import { expect, it, onTestFinished, vi } from 'vitest'
import { FileRepair } from '../../src/node/integrity/file-repair.ts'
import { silent as logger } from '../storage/support.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

async function damagedCluster(size, freeBytes = 1e12) {
  const cluster = await MemoryCluster.started(size, { settingsOf: () => ({ repair: 'manual' }) })
  onTestFinished(() => cluster.close())
  await cluster.mustPut('n1', 'a', '1')
  for (const [name, { current }] of cluster.states) {
    cluster.disk(name).freeBytes = freeBytes
    vi.spyOn(cluster.disk(name).store, 'copy').mockRejectedValueOnce(new Error('a bit flipped'))
    await expect(current.openSnapshot()).rejects.toThrow('its files are damaged')
    expect(cluster.node(name).faults()).toEqual([{ kind: 'damaged-state', reason: current.damage }])
  }
  return cluster
}

it.each([1, 2, 3, 4])('all of %i members repair their files without a restart or an election', async (size) => {
  const cluster = await damagedCluster(size)
  const { leader } = cluster
  await cluster.advance(3_000)
  expect([cluster.leader, cluster.failures.size]).toEqual([leader, 0])
  for (const [name, node] of cluster.nodes) {
    expect([node.faults(), await cluster.mustGet(name, 'a')]).toEqual([[], '1'])
    expect(await cluster.disk(name).store.list()).not.toContain(1)
  }
})

it('a member without room keeps serving, says why, and is repaired soon after it has room', async () => {
  const cluster = await damagedCluster(1, 1_001)
  await cluster.advance(95_000)
  await cluster.mustPut('n1', 'a', '2')
  expect(cluster.node('n1').faults()[0].reason).toMatch(/a bit flipped.*free disk space/)
  cluster.disk('n1').freeBytes = 1e12
  await cluster.advance(12_000)
  expect(cluster.node('n1').faults()).toEqual([])
})

it.each([
  ['EIO', 'NOT_READY', false],
  ['ENOSPC', 'NO_SPACE', true],
  ['Unknown system error -122', 'NO_SPACE', true],
])('a backup whose copy fails with %s reports %s', async (cause, code, keepsFiles) => {
  const cluster = await MemoryCluster.started(1)
  onTestFinished(() => cluster.close())
  const { store } = cluster.disk('n1')
  vi.spyOn(store, 'copy').mockRejectedValueOnce(Object.assign(new Error('failed'), { code: cause }))
  const failure = cluster
    .node('n1')
    .copyState(1_000)
    .catch((error) => error)
  await cluster.advance(1_000)
  expect(await failure).toMatchObject({ code })
  await cluster.stop('n1')
  expect((await store.list()).includes(1)).toBe(keepsFiles)
})

it('a shutdown first repairs the files', async () => {
  const cluster = await damagedCluster(1)
  await cluster.stop('n1')
  expect(await cluster.disk('n1').store.list()).not.toContain(1)
})

it('a shutdown waits for a repair in progress, tries once more with the reserve, and fails if the damage remains', async () => {
  const first = Promise.withResolvers()
  const rewrite = vi.fn().mockReturnValueOnce(first.promise).mockRejectedValue(new Error('second'))
  const states = { current: { damage: 'damage', stats: () => ({ dbBytes: 0 }) }, rewrite }
  const diskSpace = { freeBytes: vi.fn().mockResolvedValueOnce(9).mockResolvedValue(1) }
  const warn = vi.fn()
  const repair = new FileRepair({
    states,
    clock: { now: () => 0 },
    logger: { ...logger, warn },
    diskSpace,
    reserveBytes: 9,
  })
  repair.sweep()
  const closing = repair.close()
  await new Promise((resolve) => setImmediate(resolve))
  expect(rewrite).toHaveBeenCalledOnce()
  first.reject(new Error('first'))
  await expect(closing).rejects.toThrow(/a backup to start again.*second/)
  expect(new Set(warn.mock.calls.map(([{ topic }]) => topic))).toEqual(new Set(['fault']))
})

it.each(['fail', 'do not help'])('rewrites that %s are spaced out, until the files stay intact', async (outcome) => {
  let seconds = 0
  const starts = []
  const current = { damage: undefined, stats: () => ({ dbBytes: 7 }) }
  const rewrite = async () => {
    starts.push(seconds)
    if (outcome === 'fail') throw new Error('failed')
  }
  const [clock, diskSpace] = [{ now: () => seconds * 1_000 }, { freeBytes: async () => 12 }]
  const repair = new FileRepair({ states: { current, rewrite }, clock, logger, diskSpace, reserveBytes: 5 })
  const pausesDuring = async (duration, damage) => {
    current.damage = damage
    for (const end = seconds + duration; seconds < end; seconds += 10) {
      repair.sweep()
      repair.sweep()
      await new Promise((resolve) => setImmediate(resolve))
    }
    return starts.splice(0).flatMap((start, nth, all) => (nth === 0 ? [] : start - all[nth - 1]))
  }
  expect(await pausesDuring(12_400, 'damage')).toEqual([20, 40, 80, 160, 320, 640, 1_280, 2_560, 3_600, 3_600])
  await pausesDuring(7_200, undefined)
  current.damage = 'new damage'
  expect(repair.fault).toBe('new damage')
  expect(await pausesDuring(100, 'new damage')).toEqual([20, 40])
})
