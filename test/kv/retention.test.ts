// The retention policy proposes a compaction by age, count or size, whichever limit is reached first, and never too
// early.
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import {
  DEFAULT_RETENTION,
  initialMeta,
  Retention,
  type KeyChange,
  type KvMeta,
  type RetentionLimits,
} from '../../src/kv/index.ts'

const NEVER = 2 ** 50
const unlimited: RetentionLimits = { ageMs: NEVER, revisions: NEVER, bytes: NEVER }

/** A store with one change per entry. */
class Store {
  meta: KvMeta = initialMeta()
  readonly retention: Retention

  constructor(limits: Partial<RetentionLimits>) {
    this.retention = new Retention({ ...unlimited, ...limits }, this.meta)
  }

  write(times: number, { everyMs = 0, valueBytes = 0 }: { everyMs?: number; valueBytes?: number } = {}): void {
    for (let n = 0; n < times; n++) {
      const { revision, clusterTimeMs } = this.meta
      this.meta = { ...this.meta, revision: revision + 1, clusterTimeMs: clusterTimeMs + everyMs }
      this.retention.observe(this.meta, [changeOf(valueBytes)])
    }
  }

  wait(ms: number): void {
    this.meta = { ...this.meta, clusterTimeMs: this.meta.clusterTimeMs + ms }
    this.retention.observe(this.meta, [])
  }

  compact(): void {
    const target = this.retention.compactTarget()
    if (target === undefined) return
    this.meta = { ...this.meta, compactRevision: target }
    this.retention.observe(this.meta, [])
  }
}

function changeOf(valueBytes: number): KeyChange {
  const record = { key: 'k', value: Buffer.alloc(valueBytes), contentType: '' }
  return { record } as unknown as KeyChange
}

describe('retention', () => {
  test('defaults to 90 days, a million revisions and 512 MiB', () => {
    expect(DEFAULT_RETENTION).toEqual({ ageMs: 7_776_000_000, revisions: 1_000_000, bytes: 536_870_912 })
  })

  test('proposes nothing while no limit is reached', () => {
    const store = new Store({ ageMs: 1000, revisions: 100, bytes: 100_000 })
    store.write(50, { everyMs: 1 })
    expect(store.retention.compactTarget()).toBeUndefined()
  })

  test('by age keeps every value that was current within that age', () => {
    const store = new Store({ ageMs: 1000 })
    store.write(10, { everyMs: 50 })
    const { revision } = store.meta
    store.wait(999)
    expect(store.retention.compactTarget()).toBeLessThan(revision)
    store.wait(1)
    expect(store.retention.compactTarget()).toBe(revision)
  })

  test('by count keeps that many revisions, plus a small margin', () => {
    const store = new Store({ revisions: 1_000 })
    store.write(5_000)
    const kept = store.meta.revision - store.retention.compactTarget()!
    expect(kept).toBeGreaterThanOrEqual(1_000)
    expect(kept).toBeLessThanOrEqual(1_008)
  })

  test('by size keeps that many bytes, plus a small margin', () => {
    const store = new Store({ bytes: 1_000_000 })
    store.write(5_000, { valueBytes: 1_000 })
    const kept = (store.meta.revision - store.retention.compactTarget()!) * 1_065
    expect(kept).toBeGreaterThanOrEqual(1_000_000)
    expect(kept).toBeLessThanOrEqual(1_010_000)
  })

  test('applies the strictest limit', () => {
    const store = new Store({ ageMs: 10_000, revisions: 100, bytes: NEVER })
    store.write(1_000, { everyMs: 10 })
    expect(store.meta.revision - store.retention.compactTarget()!).toBeLessThanOrEqual(101)
  })

  test('proposes again only after further growth', () => {
    const store = new Store({ revisions: 100 })
    store.write(200)
    store.compact()
    expect(store.meta.compactRevision).toBeGreaterThan(1)
    expect(store.retention.compactTarget()).toBeUndefined()
    store.write(10)
    expect(store.retention.compactTarget()).toBe(store.meta.compactRevision + 10)
  })

  test('starts from the stored history after a restart', () => {
    const meta = { ...initialMeta(), revision: 5_000, compactRevision: 4_000, clusterTimeMs: 77 }
    const retention = new Retention({ ...unlimited, ageMs: 1_000 }, meta)
    retention.observe({ ...meta, clusterTimeMs: 1_076 }, [])
    expect(retention.compactTarget()).toBeUndefined()
    retention.observe({ ...meta, clusterTimeMs: 1_077 }, [])
    expect(retention.compactTarget()).toBe(5_000)
  })

  test('never compacts too much, and keeps a bounded number of samples', async () => {
    const step = fc.record({
      times: fc.nat(400),
      everyMs: fc.nat(20),
      valueBytes: fc.nat(2_000),
      isCompacted: fc.boolean(),
    })
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 20 }), (steps) => {
        const limits = { ageMs: 3_000, revisions: 700, bytes: 300_000 }
        const store = new Store(limits)
        for (const { times, everyMs, valueBytes, isCompacted } of steps) {
          store.write(times, { everyMs, valueBytes })
          const target = store.retention.compactTarget()
          if (target !== undefined) {
            expect(target).toBeGreaterThan(store.meta.compactRevision)
            expect(target).toBeLessThanOrEqual(store.meta.revision)
          }
          expect(store.retention.sampleCount).toBeLessThanOrEqual(3 * 257 + 1)
          if (isCompacted) store.compact()
        }
        // Once the proposals are applied, only the configured count plus one sampling interval remains.
        store.compact()
        expect(store.meta.revision - store.meta.compactRevision).toBeLessThanOrEqual(limits.revisions + 4)
      }),
    )
  })
})
