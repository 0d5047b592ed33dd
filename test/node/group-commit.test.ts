// How long an entry stays open, given the size and duration of earlier ones.
import { describe, expect, it } from 'vitest'
import { GroupCommit } from '../../src/node/writes/group-commit.ts'

/**
 * Simulates consecutive entries with these command counts. Each took `roundMs`, and the last one was closed at time 0.
 */
function after(counts: readonly number[], roundMs: number): GroupCommit {
  const groupCommit = new GroupCommit()
  for (const [at, commands] of counts.entries()) {
    const closedAtMs = (at + 1 - counts.length) * roundMs
    groupCommit.closed(commands, at + 1, closedAtMs)
    groupCommit.applied(at + 1, closedAtMs + roundMs)
  }
  return groupCommit
}

describe('group commit', () => {
  it('never delays a single writer', () => {
    expect(after([1, 1, 1], 1).waitMs(1, 1)).toBe(0)
    expect(new GroupCommit().waitMs(1, 0)).toBe(0)
  })

  it('waits for as many commands as the last entry held, for two rounds after it was closed', () => {
    const groupCommit = after([8, 8], 1)
    expect(groupCommit.waitMs(7, 1)).toBe(1)
    expect(groupCommit.waitMs(8, 1)).toBe(0)
    expect(groupCommit.waitMs(7, 2)).toBe(0)
  })

  it('waits at most 3 ms if rounds are slow, and not at all if they are too fast for a timer', () => {
    expect(after([8, 8], 50).waitMs(1, 1)).toBe(2)
    expect(after([8, 8], 0.2).waitMs(1, 0)).toBe(0)
  })

  it('lowers its expectation when writers stop: quickly for a few, gradually for many', () => {
    expect(after([2, 1, 1], 1).waitMs(1, 1)).toBe(0)
    expect(after([100, 50], 1).waitMs(50, 1)).toBe(1)
    expect(after([100, ...Array.from({ length: 7 }, () => 50)], 1).waitMs(50, 1)).toBe(0)
  })

  it('measures an entry by the first apply that reaches it', () => {
    const groupCommit = new GroupCommit()
    groupCommit.closed(4, 10, 0)
    groupCommit.applied(9, 0.5)
    groupCommit.closed(4, 11, 1)
    expect(groupCommit.waitMs(1, 1)).toBe(0)
    groupCommit.applied(12, 1)
    expect(groupCommit.waitMs(1, 1)).toBe(2)
  })
})
