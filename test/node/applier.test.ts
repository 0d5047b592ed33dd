// Tests the applier in isolation, over a store that the test controls: ordering, pauses and failing entries.
import { describe, expect, it } from 'vitest'
import { encodeCommand, encodeEntry } from '../../src/api/codec/command-codec.ts'
import { NO_CONDITION } from '../../src/api/commands.ts'
import { ByteWriter, type KeyString } from '../../src/lib/bytes.ts'
import { initialMeta } from '../../src/kv/index.ts'
import type { KeyPointer, KvMeta, ReadSet } from '../../src/kv/types.ts'
import { Applier } from '../../src/node/driver/applier.ts'
import type { StateStore } from '../../src/node/ports.ts'
import type { LogEntry } from '../../src/raft/index.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

/** A store without keys. It can delay `prefetch`. */
class WaitingStore {
  meta: KvMeta = initialMeta()
  fetching: PromiseWithResolvers<void> | undefined
  full: PromiseWithResolvers<void> | undefined
  clock: VirtualClock | undefined
  readonly pointer = (): KeyPointer | undefined => undefined
  readonly release = (): void => {}
  readonly put = (): void => {}
  readonly latestRecord = (): undefined => undefined
  /** The look-ahead keys of each `prefetch` call. */
  readonly ahead: string[][] = []
  readonly prefetch = (_wanted: ReadSet, ahead: () => readonly KeyString[]): Promise<void> | undefined => {
    if (this.fetching !== undefined) this.ahead.push([...ahead()])
    return this.fetching?.promise
  }
  readonly takeRows = (): ReadonlyMap<string, Uint8Array> => new Map()
  readonly room = (): Promise<void> | undefined => this.full?.promise

  commitEntry(meta: KvMeta): void {
    this.meta = meta
    this.clock?.advance(1)
  }
}

function put(index: number): LogEntry {
  const body = new ByteWriter()
  const value = Buffer.from('v')
  encodeCommand(body, {
    op: 'put',
    key: `k${index}`,
    value,
    contentType: '',
    condition: NO_CONDITION,
    wantsPrevious: false,
  })
  const groups = [{ tag: { member: '0000000000000001', boot: 1, number: index }, body: body.finish() }]
  return { term: 1, index, kind: 'normal', data: encodeEntry({ clusterTimeMs: 0, groups }) }
}

const entries = (first: number, last: number): LogEntry[] =>
  Array.from({ length: last - first + 1 }, (_, at) => put(first + at))

class Bench {
  readonly clock = new VirtualClock()
  readonly store = new WaitingStore()
  readonly applied: number[] = []
  readonly failures: unknown[] = []
  readonly applier: Applier

  constructor() {
    this.applier = new Applier(this.clock, this.store as unknown as StateStore, {
      awaitedBytes: () => Infinity,
      onApplied: ({ id }) => this.applied.push(id.index),
      onProgress: () => {},
      fail: (error) => this.failures.push(error),
    })
  }
}

describe('the applier', () => {
  it('applies entries in order, and synchronously while everything is in memory', () => {
    const fixture = new Bench()
    fixture.applier.enqueue(entries(1, 3))
    expect(fixture.applied).toEqual([1, 2, 3])
    expect(fixture.applier.backlog).toBe(0)
  })

  it('yields when its time slice is used up, and pauses between two entries', async () => {
    const fixture = new Bench()
    fixture.store.clock = fixture.clock
    fixture.applier.enqueue(entries(1, 20))
    expect(fixture.applied).toEqual([1, 2, 3, 4, 5, 6, 7, 8])
    const paused = fixture.applier.pause()
    fixture.clock.settle()
    await paused
    expect(fixture.applied.length).toBe(8)
  })

  it('waits for the records of an entry, and pauses only after that entry', async () => {
    const fixture = new Bench()
    const fetching = Promise.withResolvers<void>()
    fixture.store.fetching = fetching
    fixture.applier.enqueue(entries(1, 3))
    const paused = fixture.applier.pause()
    expect(fixture.applied).toEqual([])
    fixture.store.fetching = undefined
    fetching.resolve()
    await paused
    expect(fixture.applied).toEqual([1])
  })

  it('prefetches the keys of queued entries with those of the current one, once each', async () => {
    const fixture = new Bench()
    const [first, second] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    fixture.store.fetching = first
    fixture.applier.enqueue(entries(1, 3))
    fixture.applier.enqueue(entries(4, 4))
    fixture.store.fetching = second
    first.resolve()
    await first.promise
    await Promise.resolve()
    expect(fixture.store.ahead).toEqual([['k2', 'k3'], ['k4']])
    fixture.store.fetching = undefined
    second.resolve()
    await fixture.applier.pause()
    expect(fixture.applied.slice(0, 2)).toEqual([1, 2])
  })

  it('waits while the table is full', async () => {
    const fixture = new Bench()
    const full = Promise.withResolvers<void>()
    fixture.store.full = full
    fixture.applier.enqueue(entries(1, 1))
    const paused = fixture.applier.pause()
    fixture.store.full = undefined
    full.resolve()
    await paused
    expect(fixture.applied).toEqual([])
  })

  it('rejects a pause when the current entry cannot be applied', async () => {
    const fixture = new Bench()
    const fetching = Promise.withResolvers<void>()
    fixture.store.fetching = fetching
    fixture.applier.enqueue(entries(1, 3))
    const paused = fixture.applier.pause()
    fetching.reject(new Error('EIO'))
    await expect(paused).rejects.toThrow('EIO')
    expect(fixture.failures.length).toBe(1)
  })

  it('resolves a pause when it is stopped, and applies nothing afterwards', async () => {
    const fixture = new Bench()
    const fetching = Promise.withResolvers<void>()
    fixture.store.fetching = fetching
    fixture.applier.enqueue(entries(1, 3))
    const paused = fixture.applier.pause()
    fixture.applier.stop()
    fetching.resolve()
    await paused
    expect(fixture.applied).toEqual([])
  })

  it('exposes leases, sessions and locks only between entries, and not after stopping mid-entry', async () => {
    const fixture = new Bench()
    const seen: (readonly [appliedIndex: number, isWhole: boolean])[] = []
    const look = (): void =>
      fixture.applier.betweenEntries((isWhole) => seen.push([fixture.applier.appliedIndex, isWhole]))
    look()
    const fetching = Promise.withResolvers<void>()
    fixture.store.fetching = fetching
    fixture.applier.enqueue(entries(1, 1))
    look()
    expect(seen).toEqual([[0, true]])
    fixture.store.fetching = undefined
    fetching.resolve()
    await fixture.applier.pause()
    expect(seen.slice(1)).toEqual([[1, true]])
    fixture.store.fetching = Promise.withResolvers<void>()
    fixture.applier.resume(fixture.store as unknown as StateStore)
    fixture.applier.enqueue(entries(2, 2))
    look()
    fixture.applier.stop()
    look()
    expect(seen.slice(2)).toEqual([
      [1, false],
      [1, false],
    ])
  })

  it('keeps its position over many entries while the queue is never empty', () => {
    const fixture = new Bench()
    fixture.store.clock = fixture.clock
    fixture.applier.enqueue(entries(1, 3_000))
    fixture.applier.enqueue(entries(3_001, 4_000))
    expect(fixture.applier.backlog).toBe(3_992)
    fixture.clock.settle()
    expect(fixture.applied).toEqual(Array.from({ length: 4_000 }, (_, at) => at + 1))
    expect(fixture.applier.backlog).toBe(0)
  })

  it('reports an entry that it cannot apply, with its operations and a remedy', () => {
    const fixture = new Bench()
    Object.assign(fixture.store, { put: undefined })
    fixture.applier.enqueue(entries(1, 2))
    expect(fixture.failures).toEqual([expect.objectContaining({ code: 'CANNOT_APPLY' })])
    expect(String(fixture.failures[0])).toMatch(/Entry 1 of the log \(put\) .*install a fixed release/)
  })

  it('rejects an entry that does not follow the previous one', () => {
    const fixture = new Bench()
    fixture.applier.enqueue([put(2)])
    expect(String(fixture.failures[0])).toContain('skipped or repeated')
  })

  it('drops its queue when the state is replaced', async () => {
    const fixture = new Bench()
    const fetching = Promise.withResolvers<void>()
    fixture.store.fetching = fetching
    fixture.applier.enqueue(entries(1, 3))
    const paused = fixture.applier.pause()
    fixture.store.fetching = undefined
    fetching.resolve()
    await paused
    const next = new WaitingStore()
    next.meta = { ...initialMeta(), index: 10, term: 1 }
    fixture.applier.resume(next as unknown as StateStore)
    expect(fixture.applier.appliedIndex).toBe(10)
    fixture.applier.enqueue(entries(11, 12))
    expect(fixture.applied).toEqual([1, 11, 12])
  })
})
