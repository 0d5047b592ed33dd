// Listings and reads at past revisions over an in-memory state: consistency, pages, limits and replaced states.
import { beforeEach, describe, expect, it } from 'vitest'
import { QuorateError } from '../../src/api/errors.ts'
import { ALL_KEYS, rangeOfPrefix } from '../../src/api/ranges.ts'
import type {
  EntryStream,
  Freshness,
  NodeListResult,
  ListRequest,
  NodeReadResult,
  NodeReadOptions,
} from '../../src/node/facade.ts'
import { LIMITS } from '../../src/node/limits.ts'
import type { StateStore } from '../../src/node/ports.ts'
import { Listings } from '../../src/node/reads/listings.ts'
import type { PinPort } from '../../src/node/reads/revision-pin.ts'
import { VirtualClock } from '../support/virtual-clock.ts'
import { FakeHistory } from './fake-history.ts'

const OPTIONS: NodeReadOptions = {
  consistency: 'linearizable',
  maxStaleMs: undefined,
  minRevision: undefined,
  timeoutMs: 5_000,
}
const EVERYTHING: ListRequest = {
  range: ALL_KEYS,
  limit: 100,
  reverse: false,
  countOnly: false,
  separator: undefined,
  revision: undefined,
}

class Bench implements PinPort {
  readonly clock = new VirtualClock()
  readonly coordination = { timerTotals: { count: 0 } }
  state = new FakeHistory()
  rejection: QuorateError | undefined
  isHolding = false
  readonly held: (() => void)[] = []
  readonly failures: unknown[] = []
  readonly listings = new Listings(this.clock, this, {
    confirm: (_options, done) => {
      const response = (): void => {
        const freshness: Freshness = { revision: this.state.meta.revision, stalenessMs: undefined }
        done(this.rejection ?? freshness)
      }
      if (this.isHolding) this.held.push(response)
      else response()
    },
  })

  get store(): StateStore {
    return this.state.store
  }

  fail(error: unknown): void {
    this.failures.push(error)
  }

  async list(request: Partial<ListRequest> = {}): Promise<NodeListResult | QuorateError> {
    const heard: (NodeListResult | QuorateError)[] = []
    this.listings.list({ ...EVERYTHING, ...request }, OPTIONS, (response) => heard.push(response))
    await this.clock.drain()
    expect(heard.length).toBe(1)
    return heard[0]!
  }

  async past(key: string, revision: number): Promise<NodeReadResult | QuorateError> {
    const heard: (NodeReadResult | QuorateError)[] = []
    this.listings.readAtRevision(key, revision, OPTIONS, (response) => heard.push(response))
    await this.clock.drain()
    return heard[0]!
  }

  stream(request: Partial<ListRequest> = {}): EntryStream {
    let stream: EntryStream | undefined
    this.listings.stream({ ...EVERYTHING, ...request }, OPTIONS, (response) => {
      if (response instanceof QuorateError) throw response
      stream = response
    })
    return stream!
  }
}

const keysOf = (response: Pick<NodeListResult, 'items'>): string[] =>
  response.items.map((item) => (item.kind === 'entry' ? item.entry.key : item.prefix))

describe('a listing', () => {
  let fixture: Bench
  beforeEach(() => {
    fixture = new Bench()
    for (const key of ['a/1', 'a/2', 'b/1']) fixture.state.change([key, `of ${key}`])
  })

  it('returns a range, and releases the state afterwards', async () => {
    const response = await fixture.list({ range: rangeOfPrefix('a/') })
    expect(response).toMatchObject({ revision: 4, listedRevision: 4, count: 2, rest: undefined })
    expect(keysOf(response as NodeListResult)).toEqual(['a/1', 'a/2'])
    expect(fixture.state.openViews).toBe(0)
  })

  it('in pages stays at one revision while keys change', async () => {
    const first = (await fixture.list({ limit: 2 })) as NodeListResult
    fixture.state.change(['a/2'], ['a/3', 'new'], ['b/1', 'new'])
    const second = (await fixture.list({ range: first.rest!, revision: first.listedRevision })) as NodeListResult
    expect(keysOf(first)).toEqual(['a/1', 'a/2'])
    expect(second).toMatchObject({ revision: 5, listedRevision: 4, items: [{ entry: { key: 'b/1', modRevision: 4 } }] })
  })

  it('of an empty range is empty', async () => {
    expect(await fixture.list({ range: { from: 'b', to: 'a' } })).toMatchObject({
      count: 0,
      items: [],
      rest: undefined,
    })
    expect(await fixture.list({ range: { from: 'b', to: 'b' }, countOnly: true })).toMatchObject({ count: 0 })
  })

  it('with countOnly counts the whole range', async () => {
    expect(await fixture.list({ countOnly: true, limit: 0 })).toMatchObject({ count: 3, items: [] })
    fixture.state.change(['a/1'])
    expect(await fixture.list({ countOnly: true, limit: 0, revision: 4 })).toMatchObject({ count: 3, revision: 5 })
  })

  it('at a future or compacted revision is rejected', async () => {
    expect(await fixture.list({ revision: 5 })).toMatchObject({ code: 'BAD_PARAMETER' })
    fixture.state.change(['a/1', 'x'])
    fixture.state.compact(5)
    expect(await fixture.list({ revision: 4 })).toMatchObject({ code: 'COMPACTED', details: { compactRevision: 5 } })
    expect(fixture.state.openViews).toBe(0)
  })

  it('restarts when a compaction has hidden keys from it, unless it asked for a revision', async () => {
    fixture.state.missesRecreatedKeys = true
    const heard: unknown[] = []
    for (const [nth, revision] of [undefined, 4].entries())
      fixture.listings.list({ ...EVERYTHING, revision }, OPTIONS, (response) => void (heard[nth] = response))
    fixture.state.change(['c', 'new'])
    fixture.state.compact(5)
    await fixture.clock.drain()
    expect(heard).toMatchObject([{ listedRevision: 5, count: 4 }, { code: 'COMPACTED' }])
    expect(fixture.state.openViews).toBe(0)
  })

  it('that is overdue times out, and releases the state when its read ends', async () => {
    const heard: unknown[] = []
    fixture.listings.list(EVERYTHING, OPTIONS, (response) => heard.push(response))
    fixture.clock.advance(5_000)
    fixture.listings.sweep()
    expect(heard).toMatchObject([{ code: 'TIMEOUT', outcome: 'not-applied' }])
    await fixture.clock.drain()
    expect([heard.length, fixture.state.openViews]).toEqual([1, 0])
  })

  it('that cannot be confirmed fails with the reason', async () => {
    fixture.rejection = new QuorateError('NO_LEADER', 'none')
    expect(await fixture.list()).toBe(fixture.rejection)
  })

  it('continues at the same revision when the state is replaced', async () => {
    fixture.state.failure = new Error('closed')
    const response = fixture.list()
    const next = new FakeHistory()
    for (const key of ['a/1', 'a/2', 'b/1', 'c/1']) next.change([key, `of ${key}`])
    fixture.state = next
    expect(keysOf((await response) as NodeListResult)).toEqual(['a/1', 'a/2', 'b/1'])
    expect([fixture.failures, next.openViews]).toEqual([[], 0])
  })

  it('of the latest revision moves to a later one if the new state lacks it', async () => {
    fixture.state.failure = new Error('closed')
    const response = fixture.list()
    const next = new FakeHistory()
    for (const key of ['a/1', 'a/2', 'b/1', 'c/1', 'd/1']) next.change([key, `of ${key}`])
    next.meta = { ...next.meta, compactRevision: next.meta.revision }
    fixture.state = next
    const listed = (await response) as NodeListResult
    expect(keysOf(listed)).toEqual(['a/1', 'a/2', 'b/1', 'c/1', 'd/1'])
    expect([listed.listedRevision, listed.revision]).toEqual([next.meta.revision, next.meta.revision])
    expect([fixture.failures, next.openViews]).toEqual([[], 0])
  })

  it('of a state that cannot be read stops the node', async () => {
    fixture.state.failure = new Error('checksum')
    expect(await fixture.list()).toMatchObject({ code: 'INTERNAL', outcome: 'not-applied' })
    expect(fixture.failures.length).toBe(1)
  })
})

describe('a read at a past revision', () => {
  it('returns the value at that revision', async () => {
    const fixture = new Bench()
    fixture.state.change(['k', '1'])
    fixture.state.change(['k'])
    fixture.state.change(['k', '2'])
    const values = []
    for (let revision = 1; revision <= 4; revision++) {
      const response = (await fixture.past('k', revision)) as NodeReadResult
      values.push(response.entry && Buffer.from(response.entry.value).toString())
      expect(response.revision).toBe(4)
    }
    expect(values).toEqual([undefined, '1', undefined, '2'])
    expect(await fixture.past('k', 5)).toMatchObject({ code: 'BAD_PARAMETER' })
  })
})

describe('a stream of entries', () => {
  it('returns all entries of one revision, in pages that are never empty', async () => {
    const fixture = new Bench()
    for (let at = 0; at < 2_300; at++) fixture.state.change([`k${String(at).padStart(4, '0')}`, 'v'])
    const stream = fixture.stream()
    fixture.state.change(['k0000'], ['zzz', 'v'])
    const sizes = []
    for (let page = await stream.next(); page !== undefined; page = await stream.next()) sizes.push(page.length)
    const pageMax = LIMITS.streamPageItemsMax
    expect(sizes.slice(0, -1)).toEqual(sizes.slice(1).map(() => pageMax))
    expect([sizes.reduce((sum, size) => sum + size), stream.listedRevision]).toEqual([2_300, 2_301])
    await stream.close()
    await stream.close()
    expect(fixture.state.openViews).toBe(0)
  })

  it('fails instead of changing its revision if a new state has compacted it', async () => {
    const fixture = new Bench()
    fixture.state.change(['a', 'old'])
    const stream = fixture.stream()
    fixture.state = new FakeHistory()
    for (const value of ['old', 'new']) fixture.state.change(['a', value])
    fixture.state.compact(3)
    await expect(stream.next()).rejects.toMatchObject({ code: 'COMPACTED' })
  })

  it('is rejected when too many are open, until one is closed', async () => {
    const fixture = new Bench()
    const streams = Array.from({ length: LIMITS.openListingsMax }, () => fixture.stream())
    expect(() => fixture.stream()).toThrow('too many')
    expect(await fixture.list()).toMatchObject({ code: 'OVERLOADED' })
    // From here on one slot is free. Each listing takes it and releases it.
    await streams[0]!.close()
    for (let times = 0; times < 2; times++) {
      await fixture.stream().close()
      expect(await fixture.list()).toMatchObject({ count: 0 })
      const last = fixture.stream()
      expect(() => fixture.stream()).toThrow('too many')
      await last.close()
    }
  })

  it('ends when the node stops', async () => {
    const fixture = new Bench()
    fixture.state.change(['a', '1'])
    const stream = fixture.stream()
    await fixture.listings.close()
    await expect(stream.next()).rejects.toMatchObject({ code: 'SHUTTING_DOWN' })
    expect(fixture.state.openViews).toBe(0)
    expect(await fixture.list()).toMatchObject({ code: 'SHUTTING_DOWN' })
  })
})

it.each(['abandoned', 'overdue'])('releases %s listings without waiting for their turn', async (reason) => {
  const bench = new Bench()
  const { store } = bench
  const gate = Promise.withResolvers()
  const open = store.openView.bind(store)
  store.openView = () => {
    const view = open()
    return { ...view, list: (query) => gate.promise.then(() => view.list(query)) }
  }
  let isAbandoned = false
  const options = reason === 'overdue' ? { ...OPTIONS, timeoutMs: 0 } : { ...OPTIONS, isAbandoned: () => isAbandoned }
  const codes = []
  for (let count = 0; count < 100; count++) bench.listings.list(EVERYTHING, options, ({ code }) => codes.push(code))
  isAbandoned = true
  bench.listings.sweep()
  await bench.clock.drain()
  expect(codes).toEqual(Array(100).fill('TIMEOUT'))
  // Only the reads that had started remain.
  expect(bench.state.openViews).toBe(8)
  gate.resolve()
  expect(await bench.list()).toMatchObject({ items: [] })
  expect(bench.state.openViews).toBe(0)
})
