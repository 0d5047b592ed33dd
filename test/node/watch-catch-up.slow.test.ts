// Watches that have fallen behind share their reads of the history, report their progress, and leave time for others.
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { isInRange, rangeOfKey, rangeOfPrefix } from '../../src/api/ranges.ts'
import { Prng } from '../../src/lib/prng.ts'
import { LIMITS } from '../../src/node/limits.ts'
import { WatchGroup } from '../../src/node/watches/watch-index.ts'
import { SEED } from '../support/seed.ts'
import { FakeHistory, type FakeWrite } from './fake-history.ts'
import { WatchFixture } from './watch-fixture.ts'

const WATCHES = 200
const CHANGES = 20_000
const PAGE = LIMITS.watchPageRecordsMax

const ownPrefix = (nth: number): string => `app/${nth}/`

/** Writes that mostly concern no watch. With `isInterleaved`, those keys lie between the watched ones. */
function randomWrites(prng: Prng, count: number, isInterleaved: boolean): FakeWrite[] {
  const unrelated = () => (isInterleaved ? `app/${prng.below(WATCHES)}-data` : `data/${prng.below(50)}`)
  return Array.from({ length: count }, () => {
    const key = prng.chance(1, 200) ? `${ownPrefix(prng.below(WATCHES))}${prng.below(3)}` : unrelated()
    return prng.chance(1, 4) ? [key] : [key, 'v'.repeat(200)]
  })
}

function fill(prng: Prng, change: (...writes: FakeWrite[]) => unknown, changes = CHANGES, isInterleaved = true): void {
  for (let left = changes; left > 0;) {
    const count = Math.min(left, prng.chance(1, 500) ? 3_000 : prng.between(1, 20))
    change(...randomWrites(prng, count, isInterleaved))
    left -= count
  }
}

function randomFilter(prng: Prng, nth: number) {
  const [key, prefix] = [rangeOfKey(`${ownPrefix(nth)}0`), rangeOfPrefix(ownPrefix(nth))]
  const range = prng.pick([key, prefix, prefix, rangeOfPrefix(ownPrefix(0)), { ...prefix, from: `${prefix.from}1` }])
  const only = prng.pick([undefined, undefined, 'put', 'delete'])
  return { range, only, wantsPrevious: prng.chance(1, 10), acceptsParts: prng.chance(1, 2) }
}

const kindOf = ({ value }) => (value === undefined ? 'delete' : 'put')

function expected({ records }: FakeHistory, { range, only, fromRevision }): string[] {
  return records
    .filter((record) => record.at.revision >= fromRevision && isInRange(range, record.key))
    .filter((record) => only === undefined || only === kindOf(record))
    .map((record) => `${record.at.revision} ${kindOf(record)} ${record.key}`)
}

const received = ({ arrays }): string[] =>
  arrays.flat().map(({ kind, entry }) => `${entry.modRevision} ${kind} ${entry.key}`)

/** Counts how often a change is compared with a filter. */
function countComparisons(): () => number {
  const wants = vi.spyOn(WatchGroup.prototype, 'wants')
  onTestFinished(() => wants.mockRestore())
  return () => wants.mock.calls.length
}

/** Runs one turn of the event loop. */
async function turn({ clock }: WatchFixture): Promise<void> {
  clock.settle()
  await new Promise((resolve) => setImmediate(resolve))
}

type Open = (fromRevision: () => number) => Promise<void>

/** Each cause writes the history and opens the watches, in its own order. */
const CAUSES: Record<string, (prng: Prng, fixture: WatchFixture, open: Open, readers) => Promise<void>> = {
  async 'reconnection at one revision'(prng, fixture, open) {
    fill(prng, fixture.change.bind(fixture))
    await open(() => 2)
  },
  async 'reconnection at many revisions'(prng, fixture, open) {
    fill(prng, fixture.change.bind(fixture))
    await open(() => prng.between(1, fixture.state.meta.revision))
  },
  async 'reconnection within the window'(prng, fixture, open) {
    await fixture.started({ range: rangeOfKey('keeps the window') })
    fill(prng, fixture.change.bind(fixture), 8_000)
    await open(() => prng.between(1, fixture.state.meta.revision))
    expect(fixture.state.historyReads).toBe(0)
  },
  async 'slow readers'(prng, fixture, open, readers) {
    await open(() => 2)
    for (const reader of readers) reader.isBusy = true
    fill(prng, fixture.change.bind(fixture), 2 * CHANGES)
    for (const reader of readers) reader.resume()
  },
  async 'a snapshot'(prng, fixture, open) {
    await open(() => 2)
    fixture.state = new FakeHistory()
    fill(prng, fixture.state.change.bind(fixture.state))
    fixture.hub.onInstalled()
  },
  async 'one huge revision'(prng, fixture, open) {
    await open(() => 2)
    const applied = fixture.state.change(...randomWrites(prng, CHANGES, true))
    fixture.hub.onApplied({ ...applied, changes: [], omittedBytes: 1 })
  },
}

describe(`watches that are behind (SEED=${SEED})`, () => {
  it.each(Object.keys(CAUSES))('after %s cost one pass over the history', async (cause) => {
    const [prng, fixture] = [new Prng(`${cause} ${SEED}`), new WatchFixture()]
    const [requests, readers] = [[], []]
    const comparisons = countComparisons()
    const open: Open = async (from) => {
      for (let nth = 0; nth < WATCHES; nth++) {
        requests.push({ ...randomFilter(prng, nth), fromRevision: from() })
        readers.push(fixture.watch(requests.at(-1)))
      }
      await fixture.clock.drain()
    }
    await CAUSES[cause]!(prng, fixture, open, readers)
    await fixture.clock.drain()
    const { state } = fixture
    expect(readers.map(received)).toEqual(requests.map((request) => expected(state, request)))
    expect(readers.map(({ handle }) => handle.reached())).toEqual(readers.map(() => state.meta.revision))
    expect(state.recordsRead).toBeLessThanOrEqual(state.records.length + 2 * PAGE)
    const inRange = requests.flatMap((request) => expected(state, { ...request, only: undefined })).length
    expect(comparisons()).toBeLessThanOrEqual(2 * inRange + 100 * WATCHES)
  })

  it('and arrive one after the other skip a bulk write to other keys', async () => {
    const [prng, fixture] = [new Prng(`staggered ${SEED}`), new WatchFixture()]
    for (let at = 0; at < 300; at++)
      fixture.change(...Array.from({ length: 100 }, () => [`data/${prng.below(50)}`, 'v'.repeat(200)] as const))
    fill(prng, fixture.change.bind(fixture), PAGE)
    for (let nth = 0; nth < WATCHES; nth++) {
      const request = { ...randomFilter(prng, nth), fromRevision: prng.between(1, 300) }
      expect(received(await fixture.started(request))).toEqual(expected(fixture.state, request))
    }
    expect(fixture.state.recordsRead).toBeLessThan(2 * fixture.state.records.length)
  })

  it('miss nothing while they arrive, pause and leave at random, and the writes continue', async () => {
    const [prng, fixture] = [new Prng(`mixed ${SEED}`), new WatchFixture()]
    fill(prng, fixture.change.bind(fixture), CHANGES, false)
    const watches = []
    for (let step = 0; step < 600; step++) {
      if (prng.chance(1, 5)) {
        const filter = prng.chance(1, 10) ? { range: rangeOfKey('data/7') } : randomFilter(prng, prng.below(WATCHES))
        const request = { ...filter, reportsCatchUp: true, fromRevision: prng.between(1, fixture.state.meta.revision) }
        watches.push({ request, reader: fixture.watch(request) })
      }
      const some = watches[prng.below(watches.length + 1)]
      if (some !== undefined && prng.chance(1, 20)) watches.splice(watches.indexOf(some), 1)[0].reader.handle.cancel()
      else if (some?.reader.isBusy === true) some.reader.resume()
      else if (some !== undefined) some.reader.isBusy = true
      if (prng.chance(1, 10)) fill(prng, fixture.change.bind(fixture), 100, false)
      if (prng.chance(1, 100)) fixture.hub.onInstalled()
      fixture.advance(prng.below(300))
      await turn(fixture)
    }
    for (const { reader } of watches) reader.resume()
    await fixture.clock.drain()
    for (const { request, reader } of watches) {
      expect(received(reader)).toEqual(expected(fixture.state, request))
      // Resuming after a progress notification skips no event.
      const positions = reader.heard.map((line) => Number.parseInt(line.replace('progress', '')))
      const isEarly = (line, at) => at > 0 && positions[at] + Number(line.startsWith('progress')) <= positions[at - 1]
      expect(reader.heard.filter(isEarly)).toEqual([])
    }
  })
})

function behind() {
  const fixture = new WatchFixture()
  fill(new Prng('behind'), fixture.change.bind(fixture), 2 * CHANGES)
  return { fixture, head: fixture.state.meta.revision }
}

describe('a watch that is catching up', () => {
  const range = rangeOfKey('app/1-quiet')

  it('reports advancing positions, and then the head', async () => {
    const { fixture, head } = behind()
    const reader = fixture.watch({ range, fromRevision: 2, reportsCatchUp: true })
    const silent = fixture.watch({ range, fromRevision: 2 })
    for (let turns = 0; turns < 10; turns++) {
      await turn(fixture)
      fixture.advance(500)
    }
    await fixture.clock.drain()
    const positions = reader.heard.map((line) => Number(line.split(' ')[1]))
    expect(positions).toEqual(positions.toSorted((a, b) => a - b))
    expect(new Set(positions).size).toBeGreaterThan(3)
    expect([positions.length, positions.at(-1), silent.heard]).toEqual([7, head, ['progress 1']])
  })

  it('reaches the head although others keep arriving at the oldest revision', async () => {
    const { fixture, head } = behind()
    const first = fixture.watch({ range: rangeOfKey('app/1-data'), fromRevision: 2 })
    for (let turns = 0; first.handle.reached() !== head; turns++) {
      expect(turns).toBeLessThan((5 * 2 * CHANGES) / PAGE)
      fixture.hub.onInstalled()
      fixture.watch({ range: rangeOfKey('app/2-data'), fromRevision: 2 })
      await turn(fixture)
    }
  })

  it('reaches the head although other keys are written faster than it reads', async () => {
    const fixture = new WatchFixture()
    const writeBulk = () => fixture.change(...Array.from({ length: PAGE }, () => ['data', 'v'.repeat(500)] as const))
    for (let pages = 0; pages < 5; pages++) writeBulk()
    const reader = fixture.watch({ range, fromRevision: 2 })
    for (let turns = 0; reader.handle.reached() !== fixture.state.meta.revision; turns++) {
      expect(turns).toBeLessThan(40)
      for (let pages = 0; pages < 2; pages++) writeBulk()
      await turn(fixture)
    }
  })

  it('does a limited amount of work in each turn, together with the others, and delays no live watch', async () => {
    const fixture = new WatchFixture()
    const live = await fixture.started({ range: rangeOfKey('live'), wantsPrevious: true })
    for (let at = 0; at < 1_000; at++) fixture.change(['a', 'v'])
    const readers = Array.from({ length: 50 }, () => fixture.watch({ range: rangeOfKey('a'), fromRevision: 2 }))
    const delivered = () => readers.reduce((sum, { arrays }) => sum + arrays.length, 0)
    // Only the callbacks that were scheduled before this turn run in it.
    const next: (() => void)[] = []
    vi.spyOn(fixture.clock, 'soon').mockImplementation((callback) => void next.push(callback))
    await turn(fixture)
    fixture.change(['live', 'now'])
    await turn(fixture)
    expect(live.heard.at(-1)).toBe('1002: live=now')
    for (let before = 0; before < 50_000; before = delivered()) {
      expect(next).not.toEqual([])
      for (const callback of next.splice(0)) callback()
      await turn(fixture)
      expect(delivered() - before).toBeLessThan(2_000)
    }
  })
})

it('watches that pause briefly keep up with any number of revisions in a turn', async () => {
  const fixture = new WatchFixture()
  const readers = await Promise.all(Array.from({ length: 10 }, () => fixture.started()))
  for (const reader of readers) reader.isBusy = true
  for (let at = 0; at < 1_000; at++) fixture.change(['a', 'v'])
  for (const reader of readers) reader.resume()
  expect(readers.map(({ arrays }) => arrays.length)).toEqual(readers.map(() => 1_000))
})

it('a watch with a heartbeat receives its position between events too', async () => {
  const fixture = new WatchFixture()
  const reader = await fixture.started({ wantsHeartbeat: true })
  for (let second = 0; second < 6; second++) {
    fixture.change(['a', 'v'])
    fixture.advance(1_000)
  }
  expect(reader.heard.filter((line) => line.startsWith('progress'))).toEqual(['progress 1', 'progress 6'])
})

it('a watch that needs a fresh state waits for a read index, unless the node has had one recently', async () => {
  const fixture = new WatchFixture()
  await fixture.started({ fromRevision: 1, needsFreshState: true })
  expect(fixture.confirmed).toBe(1)
  fixture.freshAtMs = fixture.clock.now()
  await fixture.started({ fromRevision: 1, needsFreshState: true })
  expect(fixture.confirmed).toBe(1)
  fixture.advance(2_000)
  await fixture.started({ fromRevision: 1, needsFreshState: true })
  expect(fixture.confirmed).toBe(2)
})
