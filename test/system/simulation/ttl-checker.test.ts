// The checker reports a timer that expires early or twice, one that is used although it is overdue, and one that a
// healed cluster expires late.
import { describe, expect, it } from 'vitest'
import { timerId } from '../../../src/kv/tables/timer-rows.ts'
import { Situations } from './situations.ts'
import { TtlChecker } from './ttl-checker.ts'
import { World } from './world.ts'

const lease = timerId(1)

/** The key `a` has a timer that is due at cluster time 20,000. */
function withTimer() {
  const world = new World()
  const checker = new TtlChecker(world, new Situations())
  checker.beforeEntry(1, 0)
  checker.after(
    { op: 'put', key: 'a', ttlMs: 20_000 },
    { kind: 'put' },
    [{ key: 'a', entry: { lease }, ended: '' }],
    11,
  )
  const expire = (timeMs: number, term = 1): string | undefined => {
    checker.beforeEntry(term, timeMs)
    checker.after({ op: 'expire-timers', leases: [lease] }, { kind: 'expired' }, [{ key: 'a', ended: lease }], 11)
    return world.violation?.message
  }
  return { world, checker, expire }
}

function renew(timeMs: number, version: number): string | undefined {
  const { world, checker } = withTimer()
  checker.beforeEntry(1, timeMs)
  checker.after({ op: 'lease-keep-alive', lease }, { kind: 'lease', lease, ttlMs: 20_000 }, [], version)
  return world.violation?.message
}

describe('the checker of timers', () => {
  it('detects an expiry before the TTL has passed', () => {
    expect(withTimer().expire(19_999)).toContain('was to last until 20000')
    expect(withTimer().expire(20_000)).toBe(undefined)
  })

  it('counts the TTL from the last keep-alive', () => {
    const { checker, expire } = withTimer()
    checker.beforeEntry(1, 5_000)
    checker.after({ op: 'lease-keep-alive', lease }, { kind: 'lease', lease, ttlMs: 20_000 }, [], 11)
    expect(expire(24_999)).toContain('was to last until 25000')
  })

  it('counts the TTL from the last touch', () => {
    const { checker, expire } = withTimer()
    checker.beforeEntry(1, 7_000)
    checker.after({ op: 'touch', key: 'a' }, { kind: 'touched', isFound: true }, [], 11)
    expect(expire(26_999)).toContain('was to last until 27000')
  })

  it('detects a second expiry', () => {
    const { expire } = withTimer()
    expect(expire(20_000)).toBe(undefined)
    expect(expire(20_100)).toContain('no longer has')
  })

  it('detects the renewal of an overdue timer from cluster version 11', () => {
    expect(renew(20_000, 11)).toContain('although it is overdue')
    expect(renew(19_999, 11)).toBe(undefined)
    expect(renew(20_000, 10)).toBe(undefined)
  })

  it('detects a late expiry only in a healed cluster that has kept its leader', () => {
    const expireHealed = (timeMs: number, term: number): string | undefined => {
      const { checker, expire } = withTimer()
      checker.expectPunctuality()
      return expire(timeMs, term)
    }
    expect(expireHealed(21_001, 1)).toContain('still exists at 21001')
    expect(expireHealed(21_000, 1)).toBe(undefined)
    expect(expireHealed(21_001, 2)).toBe(undefined)
    expect(withTimer().expire(60_000)).toBe(undefined)
  })
})
