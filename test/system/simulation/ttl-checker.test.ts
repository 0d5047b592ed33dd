// The checker reports a timer that expires early, and one that a healed cluster expires late.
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
  checker.after({ op: 'put', key: 'a', ttlMs: 20_000 }, { kind: 'put' }, [{ key: 'a', entry: { lease } }])
  const expire = (timeMs: number, term = 1): string | undefined => {
    checker.beforeEntry(term, timeMs)
    checker.after({ op: 'expire-timers', leases: [lease] }, { kind: 'expired' }, [{ key: 'a' }])
    return world.violation?.message
  }
  return { checker, expire }
}

describe('the checker of timers', () => {
  it('detects an expiry before the TTL has passed', () => {
    expect(withTimer().expire(19_999)).toContain('was to last until 20000')
    expect(withTimer().expire(20_000)).toBe(undefined)
  })

  it('counts the TTL from the last keep-alive', () => {
    const { checker, expire } = withTimer()
    checker.beforeEntry(1, 5_000)
    checker.after({ op: 'lease-keep-alive', lease }, { kind: 'lease', lease, ttlMs: 20_000 }, [])
    expect(expire(24_999)).toContain('was to last until 25000')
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
