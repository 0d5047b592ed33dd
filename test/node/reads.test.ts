// Tests the read path in isolation: which reads share a round, when they complete, and with which errors.
import { beforeEach, describe, expect, it } from 'vitest'
import { QuorateError } from '../../src/api/errors.ts'
import type { KeyRecord } from '../../src/kv/types.ts'
import type { KeyString } from '../../src/lib/bytes.ts'
import type { NodeReadResult, NodeReadOptions } from '../../src/node/facade.ts'
import { LIMITS } from '../../src/node/limits.ts'
import type { LatestRecord } from '../../src/node/ports.ts'
import { type ReadPort, Reads } from '../../src/node/reads/reads.ts'
import { TurnScheduler } from '../../src/node/driver/turn-scheduler.ts'
import type { ReadId } from '../../src/raft/index.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

interface Outcome {
  readonly heard: (NodeReadResult | QuorateError)[]
}

class Bench implements ReadPort {
  readonly clock = new VirtualClock()
  readonly asked: number[] = []
  hasLeader = true
  appliedIndex = 0
  revision = 1
  canServe = true
  staleness: number | undefined
  found: LatestRecord | Error
  /** Key reads that are waiting for the disk. */
  onDisk: ((outcome: LatestRecord | Error) => void)[] | undefined
  readonly failures: unknown[] = []
  readonly #turn = new TurnScheduler(
    this.clock,
    () => this.reads.flush(),
    () => {},
  )
  readonly reads: Reads = new Reads(this.clock, this)

  requestReadIndex(id: ReadId): boolean {
    if (this.hasLeader) this.asked.push(id)
    return this.hasLeader
  }

  requestTurn(): void {
    this.#turn.request()
  }

  stalenessMs(): number | undefined {
    return this.staleness
  }

  find(_key: KeyString, done: (outcome: LatestRecord | Error) => void): void {
    if (this.onDisk === undefined) done(this.found)
    else this.onDisk.push(done)
  }

  isInMemory(): boolean {
    return this.onDisk === undefined
  }

  fail(error: unknown): void {
    this.failures.push(error)
  }

  read(options: Partial<NodeReadOptions> = {}): Outcome {
    const outcome: Outcome = { heard: [] }
    const all = {
      consistency: 'linearizable',
      maxStaleMs: undefined,
      minRevision: undefined,
      timeoutMs: 5_000,
      ...options,
    } as const
    this.reads.read('k', all, (response) => outcome.heard.push(response))
    return outcome
  }

  probe(): void {
    this.reads.probe()
    this.clock.settle()
  }

  apply(index: number, revision = index): void {
    this.appliedIndex = index
    this.revision = revision
    this.reads.onApplied()
  }

  advance(ms: number): void {
    for (let passed = 0; passed < ms; passed += 50) {
      this.clock.advance(50)
      this.reads.sweep()
      this.clock.settle()
    }
  }
}

const record = (revision: number): KeyRecord => ({
  at: { revision, sub: 0 },
  key: 'k',
  value: new Uint8Array([revision]),
  contentType: '',
  createRevision: revision,
  version: 1,
  lease: '',
  predecessor: undefined,
  skip: undefined,
})

const codeOf = (outcome: Outcome): string | undefined => {
  const [heard] = outcome.heard
  return heard instanceof QuorateError ? `${heard.code} ${heard.outcome}` : undefined
}

describe('the read path', () => {
  let fixture: Bench
  beforeEach(() => {
    fixture = new Bench()
  })

  it('returns NOT_READY immediately without a usable state, at every consistency level', () => {
    fixture.canServe = false
    expect(codeOf(fixture.read())).toBe('NOT_READY not-applied')
    expect(codeOf(fixture.read({ consistency: 'stale' }))).toBe('NOT_READY not-applied')
    expect(fixture.asked).toEqual([])
  })

  it('learns the age of the state from rounds that were confirmed while apply was blocked', () => {
    for (let probe = 0; probe < 500; probe++) {
      fixture.probe()
      fixture.reads.onConfirmed([{ id: fixture.asked.at(-1)!, index: 5 + probe }])
      fixture.advance(50)
    }
    expect(fixture.reads.freshAtMs).toBe(undefined)
    fixture.apply(5)
    expect(fixture.reads.freshAtMs).toBe(0)
    fixture.apply(1_000)
    // The oldest rounds were kept and the others dropped, so the next probe has the same result.
    expect(fixture.reads.freshAtMs).toBeLessThan(4_000)
    fixture.probe()
    fixture.reads.onConfirmed([{ id: fixture.asked.at(-1)!, index: 600 }])
    expect(fixture.reads.freshAtMs).toBe(25_000)
  })

  it('counts a read until it completes', () => {
    const read = fixture.read()
    expect(fixture.reads.waitingCount).toBe(1)
    fixture.advance(5_000)
    expect(codeOf(read)).toBe('TIMEOUT not-applied')
    expect(fixture.reads.waitingCount).toBe(0)
  })

  it('all reads of a turn share one read index', () => {
    const outcomes = [fixture.read(), fixture.read(), fixture.read()]
    fixture.clock.settle()
    expect(fixture.asked).toEqual([1])
    fixture.reads.onConfirmed([{ id: 1, index: 0 }])
    expect(outcomes.map(({ heard }) => heard.length)).toEqual([1, 1, 1])
  })

  it('a read of the next turn gets a new round', () => {
    fixture.read()
    fixture.clock.settle()
    const late = fixture.read()
    fixture.reads.onConfirmed([{ id: 1, index: 0 }])
    expect(late.heard).toEqual([])
    fixture.clock.settle()
    expect(fixture.asked).toEqual([1, 2])
  })

  it.each([1, 4, 100, 5_000])('a read is not confirmed by any of %i rounds that were requested before it', (rounds) => {
    const inNewTurn = () => {
      const outcome = fixture.read()
      fixture.clock.settle()
      return outcome
    }
    const earlier = Array.from({ length: rounds }, inNewTurn)
    const requested = fixture.asked.splice(0)
    const last = inNewTurn()
    fixture.reads.onConfirmed(requested.map((id) => ({ id, index: 0 })))
    expect(earlier[0].heard).toHaveLength(1)
    expect(last.heard).toEqual([])
    fixture.clock.settle()
    fixture.reads.onConfirmed(fixture.asked.map((id) => ({ id, index: 0 })))
    expect(last.heard).toHaveLength(1)
  })

  it('a confirmed read waits until its index is applied', () => {
    const outcome = fixture.read()
    fixture.clock.settle()
    fixture.reads.onConfirmed([{ id: 1, index: 7 }])
    fixture.apply(6)
    expect(outcome.heard).toEqual([])
    fixture.found = record(7)
    fixture.apply(7)
    expect(outcome.heard).toMatchObject([{ entry: { modRevision: 7 }, revision: 7 }])
  })

  it('the reads of an aborted round, and no others, join the next one', () => {
    const first = fixture.read()
    fixture.clock.settle()
    const other = fixture.read()
    fixture.clock.settle()
    fixture.reads.onAborted([1])
    fixture.reads.onConfirmed([{ id: 2, index: 0 }])
    expect([first.heard.length, other.heard.length]).toEqual([0, 1])
    fixture.clock.settle()
    fixture.reads.onConfirmed([{ id: 3, index: 0 }])
    expect(first.heard.length).toBe(1)
  })

  it('a response to an abandoned request is ignored', () => {
    const outcome = fixture.read()
    fixture.clock.settle()
    fixture.reads.onAborted([1])
    fixture.reads.onConfirmed([{ id: 1, index: 0 }])
    expect(outcome.heard).toEqual([])
  })

  it('sends an overdue read index request again, less and less often, and accepts a late response', () => {
    const outcome = fixture.read()
    fixture.clock.settle()
    fixture.advance(600)
    expect(fixture.asked).toEqual([1, 1])
    fixture.advance(3_000)
    expect(fixture.asked).toEqual([1, 1, 1, 1])
    fixture.reads.onConfirmed([{ id: 1, index: 0 }])
    expect(outcome.heard).toMatchObject([{ revision: 1 }])
  })

  it('keeps only one overdue round without readers', () => {
    for (let count = 0; count < 3; count++) {
      fixture.read({ timeoutMs: 100 })
      fixture.clock.settle()
    }
    fixture.advance(600)
    expect(fixture.asked).toEqual([1, 2, 3, 3])
  })

  it('without a leader a read waits, then fails', () => {
    fixture.hasLeader = false
    const outcome = fixture.read()
    fixture.advance(1_900)
    expect(outcome.heard).toEqual([])
    fixture.advance(200)
    expect(codeOf(outcome)).toBe('NO_LEADER not-applied')
  })

  it('an overdue read fails, and never falls back to a weaker consistency', () => {
    const outcome = fixture.read({ timeoutMs: 1_000 })
    fixture.clock.settle()
    fixture.advance(1_050)
    expect(codeOf(outcome)).toBe('TIMEOUT not-applied')
    fixture.reads.onConfirmed([{ id: 1, index: 0 }])
    expect(outcome.heard.length).toBe(1)
  })

  it('a stale read is served immediately, with the maximum age of the state', () => {
    fixture.staleness = 12
    expect(fixture.read({ consistency: 'stale' }).heard).toEqual([{ entry: undefined, revision: 1, stalenessMs: 12 }])
    expect(fixture.asked).toEqual([])
  })

  it('a limit on staleness is enforced, and an unknown staleness exceeds it', () => {
    expect(codeOf(fixture.read({ consistency: 'stale', maxStaleMs: 10 }))).toBe('TOO_STALE not-applied')
    fixture.staleness = 11
    expect(codeOf(fixture.read({ consistency: 'stale', maxStaleMs: 10 }))).toBe('TOO_STALE not-applied')
    fixture.staleness = 10
    expect(fixture.read({ consistency: 'stale', maxStaleMs: 10 }).heard).toMatchObject([{ stalenessMs: 10 }])
  })

  it('a read with a minimum revision waits for it', () => {
    const outcome = fixture.read({ consistency: 'stale', minRevision: 5 })
    expect(outcome.heard).toEqual([])
    fixture.apply(4, 5)
    expect(outcome.heard).toMatchObject([{ revision: 5 }])
  })

  it('a linearizable read with a later minimum revision waits for it as well', () => {
    const outcome = fixture.read({ minRevision: 5 })
    fixture.clock.settle()
    fixture.reads.onConfirmed([{ id: 1, index: 0 }])
    expect(outcome.heard).toEqual([])
    fixture.apply(3, 5)
    expect(outcome.heard.length).toBe(1)
  })

  it.each([
    ['was current when the read arrived', 0, true, 'future-revision'],
    ['was last current before that', 50, true, undefined],
    ['has never been current', 0, false, undefined],
  ])('a revision is known not to exist only as follows: the node %s', (_, ageMs, isConfirmed, reason) => {
    fixture.advance(1_000)
    fixture.probe()
    if (isConfirmed) fixture.reads.onConfirmed([{ id: fixture.asked[0], index: 0 }])
    fixture.advance(ageMs)
    const outcomes = [fixture.read({ consistency: 'stale', minRevision: 2 }), fixture.read({ minRevision: 1 })]
    fixture.advance(5_000)
    expect(outcomes.map(({ heard: [error] }) => [error.code, error.details.reason])).toEqual([
      ['TIMEOUT', reason],
      ['TIMEOUT', undefined],
    ])
  })

  it('the revision of a result is never below that of its entry', () => {
    fixture.onDisk = []
    const outcome = fixture.read({ consistency: 'stale' })
    expect(outcome.heard).toEqual([])
    fixture.onDisk[0]!(record(9))
    expect(outcome.heard).toMatchObject([{ revision: 9, entry: { modRevision: 9 } }])
  })

  it('few large values are read from disk concurrently, and reads from memory do not wait for them', () => {
    const large = { ...record(3), value: new Uint8Array(1_048_576) }
    fixture.found = large
    fixture.read({ consistency: 'stale' })
    const onDisk = (fixture.onDisk = [])
    const outcomes = Array.from({ length: 20 }, () => fixture.read({ consistency: 'stale' }))
    expect(onDisk.length).toBe(4)
    fixture.onDisk = undefined
    expect(fixture.read({ consistency: 'stale' }).heard.length).toBe(1)
    fixture.onDisk = onDisk
    for (const finish of fixture.onDisk) finish(large)
    expect(outcomes.map(({ heard }) => heard.length)).toEqual(Array(20).fill(1))
  })

  it('a tombstone reads as no entry', () => {
    fixture.found = { ...record(3), value: undefined }
    expect(fixture.read({ consistency: 'stale' }).heard).toMatchObject([{ entry: undefined }])
  })

  it('a node without a usable state serves no reads', () => {
    fixture.canServe = false
    expect(codeOf(fixture.read({ consistency: 'stale' }))).toBe('NOT_READY not-applied')
  })

  it('a read that is waiting for the disk when the node stops completes exactly once', () => {
    fixture.onDisk = []
    const outcome = fixture.read({ consistency: 'stale' })
    expect(fixture.reads.waitingCount).toBe(1)
    fixture.reads.abort()
    fixture.onDisk[0]!(record(3))
    expect(outcome.heard.length).toBe(1)
    expect(codeOf(outcome)).toBe('SHUTTING_DOWN not-applied')
    expect(fixture.reads.waitingCount).toBe(0)
  })

  it('a failed read of the state stops the node', () => {
    fixture.found = new Error('checksum')
    const outcome = fixture.read({ consistency: 'stale' })
    expect(codeOf(outcome)).toBe('INTERNAL not-applied')
    expect(fixture.failures.length).toBe(1)
  })

  it('a probe determines when the state was last current', () => {
    fixture.advance(100)
    fixture.probe()
    fixture.advance(50)
    fixture.reads.onConfirmed([{ id: 1, index: 4 }])
    expect(fixture.reads.freshAtMs).toBe(undefined)
    fixture.apply(4)
    expect(fixture.reads.freshAtMs).toBe(100)
  })

  it('waiting reads are limited, and each completion frees a slot', () => {
    const ways: (() => void)[] = [
      () => fixture.reads.onConfirmed(fixture.asked.map((id) => ({ id, index: 0 }))),
      () => fixture.advance(10_000),
    ]
    for (const answerAll of ways) {
      for (let count = 0; count < LIMITS.waitingReadsMax; count++) fixture.read()
      expect(codeOf(fixture.read())).toBe('OVERLOADED not-applied')
      fixture.clock.settle()
      answerAll()
      expect(fixture.reads.waitingCount).toBe(0)
    }
  })
})

it('a node that has its probes confirmed, but does not apply them, becomes stale until it does', () => {
  const lagging = new Bench()
  const { reads, asked } = lagging
  for (let probes = 1; probes <= 14; probes++) {
    lagging.probe()
    reads.onConfirmed([{ id: asked.at(-1), index: 1 }])
    expect([reads.isUnconfirmed, reads.isStale]).toEqual([false, probes > 12])
  }
  lagging.appliedIndex = 1
  reads.onApplied()
  expect(reads.isStale).toBe(false)
})
