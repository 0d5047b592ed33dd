// The history limits hold across restarts, even if no single run is long enough to reach a limit.
import { describe, expect, it } from 'vitest'
import { HistoryLimits, sampleHistory } from '../../src/node/time/history-limits.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { FakeHistory } from './fake-history.ts'

const NEVER = 2 ** 50
const turn = () => new Promise((resolve) => setImmediate(resolve))

describe('the history limits', () => {
  it('hold on a node that restarts before it reaches a limit', async () => {
    const cluster = await MemoryCluster.started(1, {
      historyRetention: { ageMs: NEVER, revisions: 50, bytes: NEVER },
    })
    for (let run = 0; run < 6; run++) {
      for (let write = 0; write < 30; write++) await cluster.mustPut('n1', `k${write % 3}`, 'v')
      await cluster.advance(1_100)
      await cluster.stop('n1')
      await cluster.start('n1')
      await cluster.until(() => cluster.leader !== undefined)
    }
    const { revision, compactRevision } = cluster.states.get('n1').current.meta
    expect(revision).toBeGreaterThan(180)
    expect(revision - compactRevision).toBeLessThan(85)
    await cluster.close()
  })

  it.each([
    ['revisions', { revisions: 2_000 }],
    ['bytes', { bytes: 2_000 * 165 }],
  ])('by %s hold through a year of weekly restarts', async (_name, limit) => {
    const store = new FakeHistory()
    const write = () => store.change([`k${store.meta.revision % 7}`, 'x'.repeat(99)])
    let limits
    for (let week = 0; week < 52; week++) {
      limits = new HistoryLimits({ ageMs: NEVER, revisions: NEVER, bytes: NEVER, ...limit }, store.store, () => 0)
      for (let count = 0; count < 300; count++) await turn()
      for (let change = 0; change < 168; change++) limits.observe(store.meta, write().changes)
      const target = limits.target()
      if (target !== undefined) store.compact(target)
      expect(store.meta.revision - store.meta.compactRevision).toBeLessThan(2_000 * 1.03 + 168)
    }
    expect(store.meta.compactRevision).toBeGreaterThan(6_000)
  })

  it('apply to history received in a snapshot', async () => {
    const limits = new HistoryLimits({ ageMs: NEVER, revisions: 100, bytes: NEVER }, new FakeHistory().store, () => 0)
    const received = new FakeHistory()
    for (let change = 0; change < 300; change++) received.change(['k', 'v'])
    limits.onInstalled(received.store)
    for (let count = 0; count < 300; count++) await turn()
    expect(limits.target()).toBeGreaterThan(190)
    expect(limits.target()).toBeLessThanOrEqual(received.meta.revision - 100)
  })

  it('by age hold on a node that restarts more often than the age limit', async () => {
    const cluster = await MemoryCluster.started(1, {
      historyRetention: { ageMs: 60_000, revisions: NEVER, bytes: NEVER },
    })
    for (let run = 0; run < 10; run++) {
      for (let write = 0; write < 10; write++) {
        await cluster.mustPut('n1', 'k', 'v')
        await cluster.advance(2_000)
      }
      await cluster.stop('n1')
      await cluster.start('n1')
      await cluster.until(() => cluster.leader !== undefined)
    }
    const { revision, compactRevision } = cluster.states.get('n1').current.meta
    expect(revision).toBeGreaterThan(100)
    expect(revision - compactRevision).toBeLessThan(50)
    expect(revision - compactRevision).toBeGreaterThan(25)
    await cluster.close()
  })

  describe('by age use the times stored in the records', () => {
    const HOUR_MS = 3_600_000
    const agesWith = async (hours, { wall = 100, cluster = 100 } = {}) => {
      const store = new FakeHistory()
      for (const hour of hours) {
        store.change(['k', 'v'])
        if (hour !== undefined) store.records.at(-1).origin = { atMs: hour * HOUR_MS }
      }
      store.meta = { ...store.meta, clusterTimeMs: cluster * HOUR_MS }
      const samples = await sampleHistory(store.store, wall * HOUR_MS)
      return samples.map(({ ageMs }) => ageMs / HOUR_MS)
    }

    it.each([
      ['right clocks', [10, 20, 30, 40], {}, [30, 20, 10, 0]],
      ['records from before times were recorded', [undefined, undefined, 30, 40], {}, [10, 10, 10, 0]],
      ['a clock that was ahead for a while', [10, 9_000, 30, 40], {}, [30, 10, 10, 0]],
      ['a clock that was behind for a while', [30, 1, 35, 40], {}, [10, 10, 5, 0]],
      ['a clock that is ahead now, of another member', [10, 20, 30, 9_000], { wall: 40 }, [30, 20, 10, 0]],
      ['a clock that is ahead now, of the only member', [10, 20, 30, 9_000], { wall: 9_000 }, [100, 100, 100, 0]],
      ['a clock that is behind now', [10, 20, 30, 1], { wall: 2 }, [0, 0, 0, 0]],
      ['a young cluster whose first clock was behind', [0, 50, 60, 70], { cluster: 25 }, [25, 20, 10, 0]],
    ])('with %s', async (_name, hours, clocks, ages) => {
      expect(await agesWith(hours, clocks)).toEqual(ages)
    })
  })

  it('estimate the size when keys differ in size and revisions are missing', async () => {
    const store = new FakeHistory()
    for (let change = 0; change < 400; change++) store.change(['k', 'x'.repeat(change < 200 ? 35 : 935)])
    const samples = await sampleHistory(store.store, 0)
    expect(samples).toHaveLength(256)
    expect(samples[0].bytes / (200 * 100 + 200 * 1_000)).toBeCloseTo(1, 1)
    store.meta = { ...store.meta, revision: 10_000 }
    const late = await sampleHistory(store.store, 0)
    expect(late[0].bytes).toBeLessThan(240_000)
  })
})
