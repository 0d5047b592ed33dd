// Tests scan throttling. Long scans together pause for about as long as they work. Short scans and scans of an idle
// store never pause.
import { describe, expect, it } from 'vitest'
import { ScanThrottle, ThrottledScan } from '../../../src/storage/state-db/reads/scan-throttle.ts'
import { VirtualClock } from '../../support/virtual-clock.ts'

interface Road {
  readonly clock: VirtualClock
  readonly scanThrottle: ScanThrottle
  /** Starts a step of the given length; `ended` records its end. */
  readonly turn: (walker: ThrottledScan, tookMs: number, ended?: string[], name?: string) => Promise<void>
}

/** By default, the store is always busy. */
function road(uses?: () => number): Road {
  let count = 0
  const clock = new VirtualClock()
  const turn: Road['turn'] = async (walker, tookMs, ended = [], name = '') => {
    await walker.turn(async () => clock.stall(tookMs))
    ended.push(name)
  }
  return { clock, scanThrottle: new ScanThrottle(clock, uses ?? (() => count++)), turn }
}

/** Returns a scan that has worked long enough to be throttled. */
async function longWalker({ scanThrottle: pace, turn }: Road): Promise<ThrottledScan> {
  const walker = new ThrottledScan(pace)
  for (let turns = 0; turns < 60; turns++) await turn(walker, 0.5)
  return walker
}

describe('the scan throttle', () => {
  it('does not throttle a short scan', async () => {
    const way = road()
    await longWalker(way)
    expect(way.clock.timerCount).toBe(0)
    expect(way.clock.now()).toBe(30)
  })

  it('pauses a long scan for as long as it worked', async () => {
    const way = road()
    const walker = await longWalker(way)
    const ended: string[] = []
    for (const _ of [1, 2]) await way.turn(walker, 0.5)
    expect(way.clock.timerCount).toBe(1)
    const next = way.turn(walker, 0.5, ended, 'next')
    await way.clock.drain()
    expect(ended).toEqual([])
    way.clock.advance(0.9)
    await way.clock.drain()
    expect(ended).toEqual([])
    way.clock.advance(0.1)
    await next
    expect(ended).toEqual(['next'])
  })

  it('pauses all long scans together for their combined work, but no short scan', async () => {
    const way = road()
    const [one, other, short] = [await longWalker(way), await longWalker(way), new ThrottledScan(way.scanThrottle)]
    await way.turn(one, 0.5)
    await way.turn(other, 0.5)
    const ended: string[] = []
    const both = [way.turn(one, 0.1, ended, 'one'), way.turn(other, 0.1, ended, 'other')]
    await way.turn(short, 0.1, ended, 'short')
    await way.clock.drain()
    expect(ended).toEqual(['short'])
    way.clock.advance(1)
    await Promise.all(both)
    expect(ended).toEqual(['short', 'one', 'other'])
  })

  it('throttles only for one second after each foreground operation', async () => {
    let uses = 7
    const way = road(() => uses)
    const walker = await longWalker(way)
    const restsAfterWork = async (): Promise<boolean> => {
      for (const _ of [1, 2]) await way.turn(walker, 0.5)
      return way.scanThrottle.rest !== undefined
    }
    for (const _ of [1, 2]) {
      expect(await restsAfterWork()).toBe(false)
      uses++
      expect(await restsAfterWork()).toBe(true)
      way.clock.advance(900)
      expect(await restsAfterWork()).toBe(true)
      way.clock.advance(100)
    }
  })

  it('does not charge time spent waiting for the disk', async () => {
    const way = road()
    const walker = await longWalker(way)
    await way.turn(walker, 400)
    expect(way.clock.timerCount).toBe(0)
    await way.turn(walker, 400)
    const next = way.turn(walker, 0)
    way.clock.advance(1)
    await next
  })

  it('propagates the error of a step', async () => {
    const walker = await longWalker(road())
    await expect(walker.turn(async () => await Promise.reject(new Error('damaged')))).rejects.toThrow('damaged')
  })
})
