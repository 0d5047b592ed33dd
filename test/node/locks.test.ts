// Waiting for locks, with a queue that the test controls: who is answered when, and whose place is released.
import { beforeEach, describe, expect, it } from 'vitest'
import { type ClientCommand, type LockCommand } from '../../src/api/commands.ts'
import { type CommandResult } from '../../src/api/command-results.ts'
import { QuorateError } from '../../src/api/errors.ts'
import type { CoordinationState } from '../../src/kv/index.ts'
import type { LockPlace } from '../../src/node/facade.ts'
import { LIMITS } from '../../src/node/limits.ts'
import { type LockPort, Locks } from '../../src/node/locks.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

type Outcome = CommandResult | QuorateError

interface Submitted {
  readonly command: ClientCommand
  readonly done: (outcome: Outcome) => void
}

const LOCK: LockCommand = {
  op: 'lock',
  kind: 'lock',
  name: 'l',
  lease: '0000000000000001',
  ttlMs: 15_000,
  waitMs: 10_000,
  owner: 'me',
  value: new Uint8Array(0),
}

class Bench implements LockPort {
  readonly clock = new VirtualClock()
  readonly submitted: Submitted[] = []
  queue: LockPlace[] = []
  revision = 7
  clusterVersion = 5
  /** Callbacks that wait while an entry is applied in part; undefined between entries. */
  looking: ((isWhole: boolean) => void)[] | undefined
  readonly coordination = {
    lock: () => ({ holder: this.queue[0], queue: this.queue.slice(1) }),
  } as Pick<CoordinationState, 'lock'> as CoordinationState
  readonly locks = new Locks(this.clock, this, {
    submit: (command, _timeoutMs, done) => void this.submitted.push({ command, done }),
  })

  betweenEntries(look: (isWhole: boolean) => void): void {
    if (this.looking === undefined) look(true)
    else this.looking.push(look)
  }

  acquire(command: Partial<LockCommand> = {}): { heard: Outcome[]; abandon: () => void } {
    const heard: Outcome[] = []
    const acquiring = this.locks.acquire({ ...LOCK, ...command }, 5_000, (outcome) => heard.push(outcome))
    return { heard, abandon: () => acquiring.abandon() }
  }

  /** Applies an entry that sets the queue to these tokens. */
  move(...tokens: number[]): void {
    this.queue = tokens.map((token) => ({ token, lease: LOCK.lease, owner: 'x', value: new Uint8Array(0) }))
    this.locks.onApplied([{ kind: 'lock', name: 'l' }])
  }

  /** Answers the last command submitted. */
  answer(outcome: Outcome): void {
    this.submitted.at(-1)!.done(outcome)
  }

  place(token: number, isHeld: boolean): void {
    this.answer({ kind: 'lock', revision: 7, token, lease: LOCK.lease, isHeld })
  }
}

const unlockOf = (token: number) => ({ op: 'unlock', kind: 'lock', name: 'l', token })
const leaveOf = (token: number) => ({ ...unlockOf(token), onlyWaiting: true })

describe('acquiring a lock', () => {
  let bench: Bench
  beforeEach(() => {
    bench = new Bench()
  })

  it('that is free is answered at once', () => {
    const { heard } = bench.acquire()
    bench.move(1)
    bench.place(1, true)
    expect(heard).toMatchObject([{ kind: 'lock', token: 1, isHeld: true }])
    expect(bench.locks.waitingCount).toBe(0)
  })

  it('waits until its place comes first', () => {
    bench.move(1)
    const { heard } = bench.acquire()
    bench.move(1, 2)
    bench.place(2, false)
    expect(heard).toEqual([])
    bench.revision = 9
    bench.move(2)
    expect(heard).toMatchObject([{ kind: 'lock', token: 2, isHeld: true, revision: 9 }])
    bench.clock.advance(20_000)
    expect([bench.submitted.length, heard.length]).toEqual([1, 1])
  })

  it('releases its place when the wait ends, and answers `locked`', () => {
    const { heard } = bench.acquire()
    bench.move(1, 2)
    bench.place(2, false)
    bench.clock.advance(9_999)
    expect(bench.submitted.length).toBe(1)
    bench.clock.advance(1)
    expect(bench.submitted.at(-1)!.command).toEqual(leaveOf(2))
    bench.move(1)
    expect(heard).toEqual([])
    bench.answer({ kind: 'unlocked', revision: 8, wasHeld: false })
    expect(heard).toEqual([{ kind: 'refused', revision: 8, reason: 'locked' }])
  })

  it('succeeds when its place came first just as the wait ended', () => {
    const once = { kind: 'key', key: 'k', fingerprint: '0'.repeat(16) } as const
    const impatient = bench.acquire({ once, waitMs: 1_000 })
    bench.move(1, 2)
    bench.place(2, false)
    bench.clock.advance(1_000)
    expect(bench.submitted.at(-1)!.command).toEqual(leaveOf(2))
    bench.move(2)
    const leaving = bench.submitted.at(-1)!
    const repeat = bench.acquire({ once, waitMs: 1_000 })
    const result = { kind: 'lock', revision: 7, token: 2, lease: LOCK.lease, isHeld: false } as const
    bench.answer({ kind: 'replayed', revision: 8, result })
    expect(repeat.heard).toMatchObject([{ kind: 'replayed', result: { token: 2, isHeld: true } }])
    leaving.done({ kind: 'refused', revision: 9, reason: 'held' })
    expect(impatient.heard).toMatchObject([{ kind: 'lock', token: 2, isHeld: true }])
    expect([bench.submitted.length, bench.locks.waitingCount]).toEqual([3, 0])
  })

  it('releases a place that came first just as the wait ended if its caller has gone', () => {
    const { heard, abandon } = bench.acquire()
    bench.move(1, 2)
    bench.place(2, false)
    bench.clock.advance(10_000)
    abandon()
    bench.move(2)
    bench.answer({ kind: 'refused', revision: 9, reason: 'held' })
    expect(bench.submitted.at(-1)!.command).toEqual(unlockOf(2))
    bench.answer({ kind: 'unlocked', revision: 9, wasHeld: true })
    expect([heard, bench.locks.waitingCount]).toEqual([[], 0])
  })

  it('is refused to a repeat whose place has ended since the first answer', () => {
    bench.move(5)
    const { heard } = bench.acquire()
    const result = { kind: 'lock', revision: 3, token: 2, lease: LOCK.lease, isHeld: true } as const
    bench.answer({ kind: 'replayed', revision: 7, result })
    expect(heard).toMatchObject([{ kind: 'replayed', result: { kind: 'refused', reason: 'locked' } }])
    expect([bench.submitted.length, bench.locks.waitingCount]).toEqual([1, 0])
  })

  it('keeps the place of a repeatable request when its caller goes, because a repeat may hold the lock through another node', () => {
    const once = { kind: 'key', key: 'k', fingerprint: '0'.repeat(16) } as const
    const waiting = bench.acquire({ once })
    bench.move(1, 2)
    bench.place(2, false)
    waiting.abandon()
    const asking = bench.acquire({ once })
    asking.abandon()
    bench.place(2, false)
    const closing = bench.acquire({ once })
    bench.place(2, false)
    bench.locks.close()
    expect(bench.submitted.map(({ command }) => command.op)).toEqual(['lock', 'lock', 'lock'])
    expect([waiting.heard, asking.heard, bench.locks.waitingCount]).toEqual([[], [], 0])
    expect(closing.heard).toMatchObject([{ code: 'SHUTTING_DOWN', outcome: 'unknown' }])
  })

  it('answers a repeat at once when its place is gone', () => {
    bench.move(5)
    const { heard } = bench.acquire()
    const result = { kind: 'lock', revision: 3, token: 2, lease: LOCK.lease, isHeld: false } as const
    bench.answer({ kind: 'replayed', revision: 7, result })
    expect(heard).toMatchObject([{ kind: 'replayed', result: { kind: 'refused', reason: 'locked' } }])
    expect([bench.submitted.length, bench.locks.waitingCount]).toEqual([1, 0])
  })

  it('succeeds when releasing the place certainly failed and it came first', () => {
    const { heard } = bench.acquire()
    bench.move(1, 2)
    bench.place(2, false)
    bench.clock.advance(10_000)
    bench.move(2)
    bench.answer(new QuorateError('NO_LEADER', 'none'))
    expect(heard).toMatchObject([{ kind: 'lock', token: 2, isHeld: true }])
  })

  it('ignores a holder in an entry that is applied in part', () => {
    const { heard } = bench.acquire()
    bench.move(1, 2)
    bench.place(2, false)
    bench.clock.advance(10_000)
    bench.looking = []
    bench.queue = bench.queue.slice(1)
    bench.answer(new QuorateError('NO_LEADER', 'none'))
    expect(heard).toEqual([])
    bench.queue = []
    for (const look of bench.looking) look(true)
    expect(heard).toMatchObject([{ code: 'NO_LEADER', outcome: 'unknown' }])
  })

  it('answers `unknown` when the place may not have been released', () => {
    const { heard } = bench.acquire()
    bench.move(1, 2)
    bench.place(2, false)
    bench.clock.advance(10_000)
    bench.answer(new QuorateError('LEADERSHIP_LOST', 'lost'))
    expect(heard).toMatchObject([{ code: 'LEADERSHIP_LOST', outcome: 'unknown' }])
  })

  it('passes on refusals of the state machine and errors of the write', () => {
    const refused = bench.acquire()
    bench.answer({ kind: 'refused', revision: 7, reason: 'locked' })
    const lost = bench.acquire()
    bench.answer(new QuorateError('LEADERSHIP_LOST', 'lost'))
    expect([refused.heard, lost.heard]).toMatchObject([[{ reason: 'locked' }], [{ code: 'LEADERSHIP_LOST' }]])
    expect(bench.locks.waitingCount).toBe(0)
  })

  it('a repeated request waits in the same place', () => {
    const { heard } = bench.acquire()
    bench.move(1, 2)
    bench.answer({
      kind: 'replayed',
      revision: 7,
      result: { kind: 'lock', revision: 5, token: 2, lease: LOCK.lease, isHeld: false },
    })
    bench.move(2)
    expect(heard).toMatchObject([{ kind: 'replayed', result: { token: 2, isHeld: true } }])
  })

  it('releases the place of a caller that has gone, in every stage', () => {
    const waiting = bench.acquire()
    bench.move(1, 2)
    bench.place(2, false)
    waiting.abandon()
    expect(bench.submitted.at(-1)!.command).toEqual(unlockOf(2))
    bench.answer({ kind: 'unlocked', revision: 8, wasHeld: false })
    const asking = bench.acquire()
    asking.abandon()
    bench.move(3)
    bench.place(3, true)
    expect(bench.submitted.at(-1)!.command).toEqual(unlockOf(3))
    bench.answer({ kind: 'unlocked', revision: 9, wasHeld: true })
    expect([waiting.heard, asking.heard, bench.locks.waitingCount]).toEqual([[], [], 0])
  })

  it('is not undone when the caller goes after the answer', () => {
    const { abandon } = bench.acquire()
    bench.move(1)
    bench.place(1, true)
    abandon()
    expect(bench.submitted.length).toBe(1)
  })

  it('ends when the node stops, after releasing the place', () => {
    const { heard } = bench.acquire()
    bench.move(1, 2)
    bench.place(2, false)
    bench.locks.close()
    expect(heard).toEqual([])
    bench.answer({ kind: 'unlocked', revision: 8, wasHeld: false })
    expect(heard).toMatchObject([{ code: 'SHUTTING_DOWN', outcome: 'not-applied' }])
    expect(bench.acquire().heard).toMatchObject([{ code: 'SHUTTING_DOWN' }])
  })

  it('is checked again when a snapshot is installed', () => {
    const { heard } = bench.acquire()
    bench.move(1, 2)
    bench.place(2, false)
    bench.queue = bench.queue.slice(1)
    bench.locks.onInstalled()
    expect(heard).toMatchObject([{ token: 2, isHeld: true }])
  })

  it('is accepted for other locks when one has too many waiters, up to the reserve', () => {
    for (let at = 0; at < LIMITS.waitingLocksMax; at++) bench.acquire()
    for (let at = 0; at < LIMITS.reservedWaitingLocks; at++) expect(bench.acquire({ name: `o${at}` }).heard).toEqual([])
    expect(bench.acquire({ name: 'one more' }).heard).toMatchObject([{ code: 'OVERLOADED' }])
  })

  it('is refused when there are too many waiters', () => {
    for (let at = 0; at < LIMITS.waitingLocksMax; at++) bench.acquire()
    expect(bench.acquire().heard).toMatchObject([{ code: 'OVERLOADED' }])
    // One caller got the lock, another released its place; each makes room for one.
    bench.move(1, 2)
    bench.place(1, true)
    expect([bench.acquire().heard, bench.acquire().heard]).toMatchObject([[], [{ code: 'OVERLOADED' }]])
    bench.place(2, false)
    bench.clock.advance(10_000)
    bench.answer({ kind: 'unlocked', revision: 8, wasHeld: false })
    expect([bench.acquire().heard, bench.acquire().heard]).toMatchObject([[], [{ code: 'OVERLOADED' }]])
  })
})

describe('observing a lock', () => {
  it('reports the holder at the start and after each change', () => {
    const bench = new Bench()
    bench.move(1)
    const seen: string[] = []
    const observer = bench.locks.observe('lock', 'l', (holder, revision) =>
      seen.push(`${holder?.token ?? 'nobody'} at ${revision}`),
    )
    expect(seen).toEqual([])
    bench.clock.settle()
    bench.revision = 8
    bench.move(1, 2)
    bench.move(2)
    bench.move()
    bench.locks.onInstalled()
    observer.cancel()
    bench.move(3)
    expect(seen).toEqual(['1 at 7', '2 at 8', 'nobody at 8'])
  })

  it('reports no holder from an entry that is applied in part', () => {
    const bench = new Bench()
    const seen: unknown[] = []
    bench.locks.observe('lock', 'l', (holder, revision) => seen.push([holder?.token, revision]))
    bench.looking = []
    bench.queue = [{ token: 1, lease: LOCK.lease, owner: 'x', value: Buffer.alloc(0) }]
    bench.clock.settle()
    expect(seen).toEqual([])
    bench.revision = 8
    for (const look of bench.looking) look(true)
    expect(seen).toEqual([[1, 8]])
  })

  it('reports a new value of the holder', () => {
    const bench = new Bench()
    const seen: string[] = []
    bench.locks.observe('lock', 'l', (holder) => seen.push(Buffer.from(holder?.value ?? []).toString()))
    bench.clock.settle()
    for (const value of ['a', 'a', 'b']) {
      bench.queue = [{ token: 1, lease: LOCK.lease, owner: 'x', value: Buffer.from(value) }]
      bench.locks.onApplied([{ kind: 'lock', name: 'l' }])
    }
    expect(seen).toEqual(['', 'a', 'b'])
  })

  it('is refused when there are too many, until one ends', () => {
    const bench = new Bench()
    const observe = (name: string) => bench.locks.observe('lock', name, () => {})
    const observers = Array.from({ length: LIMITS.lockObserversMax }, (_, at) => observe(`l${at}`))
    for (const observer of observers.slice(0, 2)) {
      expect(() => observe('l')).toThrow('too many')
      observer.cancel()
      observer.cancel()
      observe('l')
    }
    expect(() => observe('l')).toThrow('too many')
  })
})
