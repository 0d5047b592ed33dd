// Watches with slow readers or a replaced state. No event is lost silently, and none is buffered for them.
import { beforeEach, describe, expect, it } from 'vitest'
import { rangeOfKey, rangeOfPrefix } from '../../src/api/ranges.ts'
import { LIMITS } from '../../src/node/limits.ts'
import { FakeHistory } from './fake-history.ts'
import { WatchFixture } from './watch-fixture.ts'

describe('a slow reader', () => {
  let fixture: WatchFixture
  beforeEach(() => {
    fixture = new WatchFixture()
  })

  it('gets missed events when it resumes, once and in order', async () => {
    const reader = await fixture.started()
    reader.isBusy = true
    for (let at = 1; at <= 5; at++) fixture.change(['a', `${at}`])
    expect(reader.heard.slice(1)).toEqual(['2: a=1'])
    reader.handle.resume()
    expect(reader.heard.slice(1)).toEqual(['2: a=1', '3: a=2'])
    reader.resume()
    expect(reader.heard.slice(3)).toEqual(['4: a=3', '5: a=4', '6: a=5'])
    fixture.change(['a', '6'])
    expect(reader.heard.at(-1)).toBe('7: a=6')
    expect(fixture.state.historyReads).toBe(0)
  })

  it('gets events that are too old for the window from the stored history', async () => {
    const reader = await fixture.started({ range: rangeOfKey('a') })
    reader.isBusy = true
    fixture.change(['a', '1'])
    for (let at = 0; at < LIMITS.watchWindowRevisionsMax + 10; at++) fixture.change(['b', 'x'])
    fixture.change(['a', '2'])
    fixture.change(['a', '3'])
    for (let at = 0; at < LIMITS.watchWindowRevisionsMax + 10; at++) fixture.change(['b', 'x'])
    reader.resume()
    for (let turn = 0; turn < 5; turn++) await fixture.clock.drain()
    expect(reader.heard.slice(1).map((line) => line.split(': ')[1])).toEqual(['a=1', 'a=2', 'a=3'])
    expect(fixture.state.historyReads).toBeGreaterThan(0)
  })

  it('is ended with the revision to resume from when it has missed too much', async () => {
    const reader = await fixture.started({ range: rangeOfPrefix('a') })
    reader.isBusy = true
    fixture.change(['a', '1'])
    const half = 'x'.repeat(LIMITS.watcherLagBytesMax / 2)
    fixture.change(['b', half], ['b2', half])
    fixture.change(['a', half])
    expect(reader.heard.at(-1)).toBe('2: a=1')
    fixture.change(['a2', half])
    expect(reader.heard.at(-1)).toBe('lagging 4')
    expect(fixture.hub.watcherCount).toBe(0)
    const again = await fixture.started({ range: rangeOfPrefix('a'), fromRevision: 4 })
    expect(again.heard.slice(1).map((line) => line.slice(0, 4))).toEqual(['4: a', '5: a'])
  })

  it('may lag up to the limit in each pause, if it catches up in between', async () => {
    const reader = await fixture.started()
    for (let pause = 0; pause < 3; pause++) {
      reader.isBusy = true
      fixture.change(['a', '1'])
      fixture.change(['a', 'x'.repeat(LIMITS.watcherLagBytesMax / 2)])
      reader.resume()
      await fixture.clock.drain()
    }
    expect(reader.heard.slice(1).map((line) => line.slice(0, 4))).toEqual([2, 3, 4, 5, 6, 7].map((at) => `${at}: a`))
  })

  it('that has missed no event survives a compaction, and gets the revision to resume from', async () => {
    const reader = await fixture.started({ range: rangeOfKey('a') })
    reader.isBusy = true
    fixture.change(['a', '1'])
    for (let at = 0; at < 5_000; at++) fixture.change(['b', 'x'])
    fixture.hub.onApplied(fixture.state.compact(5_000))
    reader.resume()
    fixture.change(['a', '2'])
    expect(reader.heard.slice(1)).toEqual(['2: a=1', 'progress 5002', '5003: a=2'])
  })

  it('that needs compacted events ends with `compacted`, and never skips them silently', async () => {
    const reader = await fixture.started({ range: rangeOfKey('a') })
    reader.isBusy = true
    fixture.change(['a', '1'])
    fixture.change(['a'])
    for (let at = 0; at < 5_000; at++) fixture.change(['b', 'x'])
    fixture.hub.onApplied(fixture.state.compact(5_000))
    expect(reader.heard.slice(1)).toEqual(['2: a=1', 'compacted 5000'])
  })
})

describe('when a snapshot is installed', () => {
  it('a watch continues with exactly the undelivered events', async () => {
    const fixture = new WatchFixture()
    const live = await fixture.started()
    const paused = await fixture.started()
    paused.isBusy = true
    fixture.change(['a', '1'])
    const next = new FakeHistory()
    next.change(['a', '1'])
    for (let at = 2; at < 6; at++) next.change(['a', `${at}`])
    fixture.state = next
    fixture.hub.onInstalled()
    await fixture.clock.drain()
    paused.resume()
    await fixture.clock.drain()
    fixture.change(['a', '6'])
    const expected = ['progress 1', '2: a=1', '3: a=2', '4: a=3', '5: a=4', '6: a=5', '7: a=6']
    expect([live.heard, paused.heard]).toEqual([expected, expected])
  })

  it('a watch whose next events are compacted in it ends with `compacted`', async () => {
    const fixture = new WatchFixture()
    const reader = await fixture.started()
    fixture.change(['a', '1'])
    const next = new FakeHistory()
    for (let at = 1; at < 10; at++) next.change(['a', `${at}`])
    next.compact(8)
    fixture.state = next
    fixture.hub.onInstalled()
    await fixture.clock.drain()
    expect(reader.heard).toEqual(['progress 1', '2: a=1', 'compacted 8'])
  })

  it('a read of the old state is retried on the new one', async () => {
    const fixture = new WatchFixture()
    for (let at = 1; at < 5; at++) fixture.change(['a', `${at}`])
    const reader = fixture.watch({ fromRevision: 2, wantsPrevious: true })
    fixture.clock.settle()
    const old = fixture.state
    old.failure = new Error('closed')
    const next = new FakeHistory()
    for (let at = 1; at < 6; at++) next.change(['a', `${at}`])
    fixture.state = next
    fixture.hub.onInstalled()
    for (let turn = 0; turn < 3; turn++) await fixture.clock.drain()
    expect(reader.heard.slice(1).map((line) => Number(line.split(':')[0]))).toEqual([2, 3, 4, 5, 6])
    expect(fixture.failures).toEqual([])
  })
})
