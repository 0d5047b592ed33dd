// Waiting for locks, with a queue that the test controls: when each caller gets its result, and which queue entries are
// released.
import { beforeEach, describe, expect, it } from 'vitest'
import type { ClientCommand, LockCommand } from '../../src/api/commands.ts'
import type { CommandResult } from '../../src/api/command-results.ts'
import { QuorateError } from '../../src/api/errors.ts'
import type { CoordinationState } from '../../src/kv/index.ts'
import type { LockQueueEntry } from '../../src/node/facade.ts'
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
  queue: LockQueueEntry[] = []
  revision = 7
  clusterVersion = 5
  /** Callbacks that wait while an entry is partly applied. Undefined between entries. */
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

  /** Completes the most recently submitted command. */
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
  let fixture: Bench
  beforeEach(() => {
    fixture = new Bench()
  })

  it('that is free succeeds immediately', () => {
    const { heard } = fixture.acquire()
    fixture.move(1)
    fixture.place(1, true)
    expect(heard).toMatchObject([{ kind: 'lock', token: 1, isHeld: true }])
    expect(fixture.locks.waitingCount).toBe(0)
  })

  it('waits until it reaches the front of the queue', () => {
    fixture.move(1)
    const { heard } = fixture.acquire()
    fixture.move(1, 2)
    fixture.place(2, false)
    expect(heard).toEqual([])
    fixture.revision = 9
    fixture.move(2)
    expect(heard).toMatchObject([{ kind: 'lock', token: 2, isHeld: true, revision: 9 }])
    fixture.clock.advance(20_000)
    expect([fixture.submitted.length, heard.length]).toEqual([1, 1])
  })

  it('leaves the queue on timeout, and returns `locked`', () => {
    const { heard } = fixture.acquire()
    fixture.move(1, 2)
    fixture.place(2, false)
    fixture.clock.advance(9_999)
    expect(fixture.submitted.length).toBe(1)
    fixture.clock.advance(1)
    expect(fixture.submitted.at(-1)!.command).toEqual(leaveOf(2))
    fixture.move(1)
    expect(heard).toEqual([])
    fixture.answer({ kind: 'unlocked', revision: 8, wasHeld: false })
    expect(heard).toEqual([{ kind: 'refused', revision: 8, reason: 'locked' }])
  })

  it('succeeds if it reached the front just as the wait timed out', () => {
    const dedup = { kind: 'key', key: 'k', fingerprint: '0'.repeat(16) } as const
    const impatient = fixture.acquire({ dedup, waitMs: 1_000 })
    fixture.move(1, 2)
    fixture.place(2, false)
    fixture.clock.advance(1_000)
    expect(fixture.submitted.at(-1)!.command).toEqual(leaveOf(2))
    fixture.move(2)
    const leaving = fixture.submitted.at(-1)!
    const repeat = fixture.acquire({ dedup, waitMs: 1_000 })
    const result = { kind: 'lock', revision: 7, token: 2, lease: LOCK.lease, isHeld: false } as const
    fixture.answer({ kind: 'replayed', revision: 8, result })
    expect(repeat.heard).toMatchObject([{ kind: 'replayed', result: { token: 2, isHeld: true } }])
    leaving.done({ kind: 'refused', revision: 9, reason: 'held' })
    expect(impatient.heard).toMatchObject([{ kind: 'lock', token: 2, isHeld: true }])
    expect([fixture.submitted.length, fixture.locks.waitingCount]).toEqual([3, 0])
  })

  it('releases a lock acquired just at the timeout if its caller has disconnected', () => {
    const { heard, abandon } = fixture.acquire()
    fixture.move(1, 2)
    fixture.place(2, false)
    fixture.clock.advance(10_000)
    abandon()
    fixture.move(2)
    fixture.answer({ kind: 'refused', revision: 9, reason: 'held' })
    expect(fixture.submitted.at(-1)!.command).toEqual(unlockOf(2))
    fixture.answer({ kind: 'unlocked', revision: 9, wasHeld: true })
    expect([heard, fixture.locks.waitingCount]).toEqual([[], 0])
  })

  it('fails for a retry whose queue entry was removed after the first result', () => {
    fixture.move(5)
    const { heard } = fixture.acquire()
    const result = { kind: 'lock', revision: 3, token: 2, lease: LOCK.lease, isHeld: true } as const
    fixture.answer({ kind: 'replayed', revision: 7, result })
    expect(heard).toMatchObject([{ kind: 'replayed', result: { kind: 'refused', reason: 'locked' } }])
    expect([fixture.submitted.length, fixture.locks.waitingCount]).toEqual([1, 0])
  })

  it('keeps the queue entry of a deduplicated request on disconnect, because a retry may hold the lock', () => {
    const dedup = { kind: 'key', key: 'k', fingerprint: '0'.repeat(16) } as const
    const waiting = fixture.acquire({ dedup })
    fixture.move(1, 2)
    fixture.place(2, false)
    waiting.abandon()
    const asking = fixture.acquire({ dedup })
    asking.abandon()
    fixture.place(2, false)
    const closing = fixture.acquire({ dedup })
    fixture.place(2, false)
    fixture.locks.close()
    expect(fixture.submitted.map(({ command }) => command.op)).toEqual(['lock', 'lock', 'lock'])
    expect([waiting.heard, asking.heard, fixture.locks.waitingCount]).toEqual([[], [], 0])
    expect(closing.heard).toMatchObject([{ code: 'SHUTTING_DOWN', outcome: 'unknown' }])
  })

  it('fails a retry immediately if its queue entry is gone', () => {
    fixture.move(5)
    const { heard } = fixture.acquire()
    const result = { kind: 'lock', revision: 3, token: 2, lease: LOCK.lease, isHeld: false } as const
    fixture.answer({ kind: 'replayed', revision: 7, result })
    expect(heard).toMatchObject([{ kind: 'replayed', result: { kind: 'refused', reason: 'locked' } }])
    expect([fixture.submitted.length, fixture.locks.waitingCount]).toEqual([1, 0])
  })

  it('succeeds if the release certainly failed and it reached the front', () => {
    const { heard } = fixture.acquire()
    fixture.move(1, 2)
    fixture.place(2, false)
    fixture.clock.advance(10_000)
    fixture.move(2)
    fixture.answer(new QuorateError('NO_LEADER', 'none'))
    expect(heard).toMatchObject([{ kind: 'lock', token: 2, isHeld: true }])
  })

  it('ignores a holder in a partly applied entry', () => {
    const { heard } = fixture.acquire()
    fixture.move(1, 2)
    fixture.place(2, false)
    fixture.clock.advance(10_000)
    fixture.looking = []
    fixture.queue = fixture.queue.slice(1)
    fixture.answer(new QuorateError('NO_LEADER', 'none'))
    expect(heard).toEqual([])
    fixture.queue = []
    for (const look of fixture.looking) look(true)
    expect(heard).toMatchObject([{ code: 'NO_LEADER', outcome: 'unknown' }])
  })

  it('returns `unknown` if the queue entry may not have been released', () => {
    const { heard } = fixture.acquire()
    fixture.move(1, 2)
    fixture.place(2, false)
    fixture.clock.advance(10_000)
    fixture.answer(new QuorateError('LEADERSHIP_LOST', 'lost'))
    expect(heard).toMatchObject([{ code: 'LEADERSHIP_LOST', outcome: 'unknown' }])
  })

  it('passes on state machine rejections and write errors', () => {
    const refused = fixture.acquire()
    fixture.answer({ kind: 'refused', revision: 7, reason: 'locked' })
    const lost = fixture.acquire()
    fixture.answer(new QuorateError('LEADERSHIP_LOST', 'lost'))
    expect([refused.heard, lost.heard]).toMatchObject([[{ reason: 'locked' }], [{ code: 'LEADERSHIP_LOST' }]])
    expect(fixture.locks.waitingCount).toBe(0)
  })

  it('keeps its queue position when retried', () => {
    const { heard } = fixture.acquire()
    fixture.move(1, 2)
    fixture.answer({
      kind: 'replayed',
      revision: 7,
      result: { kind: 'lock', revision: 5, token: 2, lease: LOCK.lease, isHeld: false },
    })
    fixture.move(2)
    expect(heard).toMatchObject([{ kind: 'replayed', result: { token: 2, isHeld: true } }])
  })

  it('releases the queue entry of a disconnected caller, in every stage', () => {
    const waiting = fixture.acquire()
    fixture.move(1, 2)
    fixture.place(2, false)
    waiting.abandon()
    expect(fixture.submitted.at(-1)!.command).toEqual(unlockOf(2))
    fixture.answer({ kind: 'unlocked', revision: 8, wasHeld: false })
    const asking = fixture.acquire()
    asking.abandon()
    fixture.move(3)
    fixture.place(3, true)
    expect(fixture.submitted.at(-1)!.command).toEqual(unlockOf(3))
    fixture.answer({ kind: 'unlocked', revision: 9, wasHeld: true })
    expect([waiting.heard, asking.heard, fixture.locks.waitingCount]).toEqual([[], [], 0])
  })

  it('is not undone if the caller disconnects after the result', () => {
    const { abandon } = fixture.acquire()
    fixture.move(1)
    fixture.place(1, true)
    abandon()
    expect(fixture.submitted.length).toBe(1)
  })

  it('fails when the node stops, after releasing the queue entry', () => {
    const { heard } = fixture.acquire()
    fixture.move(1, 2)
    fixture.place(2, false)
    fixture.locks.close()
    expect(heard).toEqual([])
    fixture.answer({ kind: 'unlocked', revision: 8, wasHeld: false })
    expect(heard).toMatchObject([{ code: 'SHUTTING_DOWN', outcome: 'not-applied' }])
    expect(fixture.acquire().heard).toMatchObject([{ code: 'SHUTTING_DOWN' }])
  })

  it('is checked again when a snapshot is installed', () => {
    const { heard } = fixture.acquire()
    fixture.move(1, 2)
    fixture.place(2, false)
    fixture.queue = fixture.queue.slice(1)
    fixture.locks.onInstalled()
    expect(heard).toMatchObject([{ token: 2, isHeld: true }])
  })

  it('is accepted for other locks when one has too many waiters, up to the reserve', () => {
    for (let at = 0; at < LIMITS.waitingLocksMax; at++) fixture.acquire()
    for (let at = 0; at < LIMITS.reservedWaitingLocks; at++)
      expect(fixture.acquire({ name: `o${at}` }).heard).toEqual([])
    expect(fixture.acquire({ name: 'one more' }).heard).toMatchObject([{ code: 'OVERLOADED' }])
  })

  it('is rejected when there are too many waiters', () => {
    for (let at = 0; at < LIMITS.waitingLocksMax; at++) fixture.acquire()
    expect(fixture.acquire().heard).toMatchObject([{ code: 'OVERLOADED' }])
    // One caller acquired the lock and another left the queue. Each frees one slot.
    fixture.move(1, 2)
    fixture.place(1, true)
    expect([fixture.acquire().heard, fixture.acquire().heard]).toMatchObject([[], [{ code: 'OVERLOADED' }]])
    fixture.place(2, false)
    fixture.clock.advance(10_000)
    fixture.answer({ kind: 'unlocked', revision: 8, wasHeld: false })
    expect([fixture.acquire().heard, fixture.acquire().heard]).toMatchObject([[], [{ code: 'OVERLOADED' }]])
  })
})

describe('observing a lock', () => {
  it('reports the holder at the start and after each change', () => {
    const fixture = new Bench()
    fixture.move(1)
    const seen: string[] = []
    const observer = fixture.locks.observe('lock', 'l', (holder, revision) =>
      seen.push(`${holder?.token ?? 'nobody'} at ${revision}`),
    )
    expect(seen).toEqual([])
    fixture.clock.settle()
    fixture.revision = 8
    fixture.move(1, 2)
    fixture.move(2)
    fixture.move()
    fixture.locks.onInstalled()
    observer.cancel()
    fixture.move(3)
    expect(seen).toEqual(['1 at 7', '2 at 8', 'nobody at 8'])
  })

  it('reports no holder from a partly applied entry', () => {
    const fixture = new Bench()
    const seen: unknown[] = []
    fixture.locks.observe('lock', 'l', (holder, revision) => seen.push([holder?.token, revision]))
    fixture.looking = []
    fixture.queue = [{ token: 1, lease: LOCK.lease, owner: 'x', value: Buffer.alloc(0) }]
    fixture.clock.settle()
    expect(seen).toEqual([])
    fixture.revision = 8
    for (const look of fixture.looking) look(true)
    expect(seen).toEqual([[1, 8]])
  })

  it('reports a new value of the holder', () => {
    const fixture = new Bench()
    const seen: string[] = []
    fixture.locks.observe('lock', 'l', (holder) => seen.push(Buffer.from(holder?.value ?? []).toString()))
    fixture.clock.settle()
    for (const value of ['a', 'a', 'b']) {
      fixture.queue = [{ token: 1, lease: LOCK.lease, owner: 'x', value: Buffer.from(value) }]
      fixture.locks.onApplied([{ kind: 'lock', name: 'l' }])
    }
    expect(seen).toEqual(['', 'a', 'b'])
  })

  it('is rejected when there are too many observers, until one ends', () => {
    const fixture = new Bench()
    const observe = (name: string) => fixture.locks.observe('lock', name, () => {})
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
