// A watch whose next revisions are compacted continues if it missed no event, and ends if it may have missed one.
import { beforeEach, describe, expect, it } from 'vitest'
import { ALL_KEYS, isInRange, rangeOfKey, rangeOfPrefix } from '../../src/api/ranges.ts'
import { Prng } from '../../src/lib/prng.ts'
import { PurgeIndex } from '../../src/kv/history/purges.ts'
import type { KeyChange } from '../../src/kv/types.ts'
import type { StateStore } from '../../src/node/ports.ts'
import { resumeAfterCompaction, RecentDeletions } from '../../src/node/watches/compacted-history.ts'
import { FakeHistory } from './fake-history.ts'
import { WatchFixture } from './watch-fixture.ts'
import { SEED } from '../support/seed.ts'

const quiet = rangeOfPrefix('quiet/')

describe('a watch that resumes after a compaction', () => {
  let fixture: WatchFixture
  beforeEach(() => {
    fixture = new WatchFixture()
    // The watched key is written in revision 2. Revisions 3 to 22 change other keys.
    fixture.change(['quiet/a', '1'])
    for (let at = 0; at < 20; at++) fixture.change(['busy', `${at}`])
  })
  const compact = (revision: number): void => fixture.hub.onApplied(fixture.state.compact(revision))

  it('continues if none of its events was compacted, and misses none after that, repeatedly', async () => {
    compact(15)
    const first = await fixture.started({ range: quiet, fromRevision: 3 })
    fixture.change(['quiet/a', '2'])
    expect(first.heard).toEqual(['progress 15', '23: quiet/a=2'])
    first.handle.cancel()
    for (let at = 0; at < 20; at++) fixture.change(['busy', `${at}`])
    compact(40)
    const second = await fixture.started({ range: quiet, fromRevision: 24 })
    fixture.change(['quiet/b', '1'])
    expect(second.heard).toEqual(['progress 40', '44: quiet/b=1'])
    expect(fixture.state.openViews).toBe(0)
  })

  it('receives the events between the compaction and its resumption', async () => {
    fixture.change(['quiet/a', '2'])
    fixture.change(['quiet/a'])
    compact(22)
    const reader = await fixture.started({ range: quiet, fromRevision: 3 })
    expect(reader.heard).toEqual(['progress 22', '23: quiet/a=2', '24: quiet/a gone'])
  })

  it('ends if a key of its range was changed, created or deleted in the compacted history', async () => {
    fixture.change(['quiet/a', '2'])
    fixture.change(['quiet/b', '1'])
    fixture.change(['quiet/a'], ['quiet/c', '1'])
    fixture.change(['busy', 'x'])
    fixture.change(['busy', 'y'])
    compact(27)
    const ranges = [quiet, rangeOfKey('quiet/a'), rangeOfKey('quiet/b'), rangeOfKey('quiet/c'), ALL_KEYS]
    for (const range of ranges)
      expect((await fixture.started({ range, fromRevision: 23 })).heard, JSON.stringify(range)).toEqual([
        'compacted 27',
      ])
    const other = await fixture.started({ range: rangeOfKey('quiet/d'), fromRevision: 23 })
    expect(other.heard).toEqual(['progress 27'])
  })

  it('ends if a key may have been deleted before this node started', async () => {
    const restarted = new WatchFixture(fixture.state)
    fixture = restarted
    compact(22)
    expect((await fixture.started({ range: quiet, fromRevision: 3 })).heard).toEqual(['compacted 22'])
    fixture.change(['busy', 'x'])
    fixture.change(['busy', 'y'])
    compact(24)
    expect((await fixture.started({ range: quiet, fromRevision: 23 })).heard).toEqual(['progress 24'])
  })

  it('ends after a snapshot, which does not contain deletions', async () => {
    const next = new FakeHistory()
    for (let at = 0; at < 30; at++) next.change(['busy', `${at}`])
    next.compact(28)
    fixture.state = next
    fixture.hub.onInstalled()
    expect((await fixture.started({ range: quiet, fromRevision: 20 })).heard).toEqual(['compacted 28'])
  })

  it('never skips a change, under random writes, compactions and disconnections', async () => {
    const seed = `quiet watches ${SEED}`
    const prng = new Prng(seed)
    const range = rangeOfPrefix('a')
    const wanted: string[] = []
    let heard: string[] = []
    let next = fixture.state.meta.revision + 1
    let [wentOn, ended] = [0, 0]
    let reader = await fixture.started({ range, fromRevision: next })
    const take = (): void => {
      for (const line of reader.heard.splice(0)) {
        const [, revision] = /^(?:progress )?(\d+)/.exec(line) ?? []
        if (revision !== undefined) next = Number(revision) + 1
        if (!line.startsWith('progress') && !line.startsWith('compacted')) heard.push(line)
      }
    }
    for (let step = 0; step < 3_000; step++) {
      const { revision, compactRevision } = fixture.state.meta
      const key = prng.chance(1, 12) ? `a${prng.below(3)}` : 'busy'
      const value = prng.chance(1, 2) ? `${step}` : undefined
      if (prng.chance(1, 8) && revision > compactRevision) compact(prng.between(compactRevision + 1, revision))
      fixture.change(value === undefined ? [key] : [key, value])
      if (isInRange(range, key)) wanted.push(`${revision + 1}: ${key}${value === undefined ? ' gone' : `=${value}`}`)
      if (!prng.chance(1, 4)) continue
      // Events sent when the connection breaks may be lost.
      if (prng.chance(1, 2)) take()
      reader.handle.cancel()
      for (let more = prng.below(6); more > 0; more--) fixture.change(['busy', 'x'])
      const from = next
      const isBehind = from < fixture.state.meta.compactRevision
      reader = await fixture.started({ range, fromRevision: from })
      const isOver = reader.heard[0]?.startsWith('compacted') === true
      if (isBehind && isOver) ended++
      if (isBehind && !isOver) wentOn++
      if (!isOver) continue
      // Reads the range again and watches from there.
      expect(wanted.length, `${seed}, step ${step}`).toBeGreaterThan(heard.length)
      heard = [...wanted]
      next = fixture.state.meta.revision + 1
      reader = await fixture.started({ range, fromRevision: next })
    }
    take()
    expect(heard, seed).toEqual(wanted)
    expect(Math.min(wentOn, ended), seed).toBeGreaterThan(0)
  })
})

it.each([
  [10, 26],
  [11, undefined],
])('a watch of %i,000 unchanged keys continues from revision %s', async (pages, next) => {
  let [taken, open] = [0, 0]
  const items = Array.from({ length: 1_000 }, () => ({
    kind: 'record',
    record: { value: Buffer.of(), at: { revision: 1 } },
  }))
  const view = {
    purges: new PurgeIndex(),
    list: async () => ({ items, rest: ++taken < pages ? ALL_KEYS : undefined }),
    close: async () => void open--,
  }
  const store = { meta: { revision: 30, compactRevision: 25 }, openView: () => (open++, view) }
  const source = { store: store as unknown as StateStore, deletions: new RecentDeletions(1), fail: () => {} }
  expect(await resumeAfterCompaction(source, ALL_KEYS, 20)).toBe(next)
  expect([taken, open]).toEqual([pages, 0])
})

describe('a live watch', () => {
  it('receives its position when history is compacted beyond the last one it received, and only then', async () => {
    const fixture = new WatchFixture()
    const reader = await fixture.started({ range: quiet })
    for (let time = 1; time <= 2; time++) {
      for (let at = 0; at < 5; at++) fixture.change(['busy', `${at}`])
      const { revision } = fixture.state.meta
      fixture.hub.onApplied(fixture.state.compact(revision - 2))
      fixture.hub.onApplied(fixture.state.compact(revision - 1))
      expect(reader.heard.slice(time)).toEqual([`progress ${revision}`])
    }
  })
})

const deletion = (key: string, revision: number): KeyChange =>
  ({ record: { key, value: undefined, at: { revision, sub: 0 } } }) as KeyChange

describe('the recent deletions that a node keeps', () => {
  it('are the latest ones, up to a limit', () => {
    const deletions = new RecentDeletions(0)
    for (let revision = 1; revision <= 50_000; revision++) deletions.note([deletion(`k${revision}`, revision)])
    expect(deletions.hasNone(rangeOfKey('other'), 45_001, 50_000)).toBe(true)
    expect(deletions.hasNone(rangeOfKey('other'), 35_000, 50_000)).toBe(false)
    expect(deletions.hasNone(rangeOfKey('k49999'), 49_999, 50_000)).toBe(false)
    expect(deletions.hasNone(rangeOfKey('k49999'), 50_000, 50_000)).toBe(true)
  })

  it('are fewer when their keys are long', () => {
    const deletions = new RecentDeletions(0)
    for (let revision = 1; revision <= 1_000; revision++) deletions.note([deletion('k'.repeat(4_096), revision)])
    expect(deletions.hasNone(rangeOfKey('other'), 900, 1_000)).toBe(true)
    expect(deletions.hasNone(rangeOfKey('other'), 700, 1_000)).toBe(false)
  })
})
