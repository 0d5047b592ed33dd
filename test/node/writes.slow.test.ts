// Tests the write path in isolation: the outcome that a caller gets for everything that can happen to its group.
import { beforeEach, describe, expect, it } from 'vitest'
import { type ClientCommand, NO_CONDITION } from '../../src/api/commands.ts'
import { QuorateError } from '../../src/api/errors.ts'
import { takeBatch } from '../../src/node/writes/write-groups.ts'
import { LIMITS } from '../../src/node/limits.ts'
import { WriteFixture, errorOf, LEADER, putResult, SELF, type Outcome, type Sent } from './write-fixture.ts'

const keyOf = (command: ClientCommand): string => ('key' in command ? command.key : command.op)

let fixture: WriteFixture
const appendTo = (key) => ({ op: 'append', key, value: new Uint8Array(1), condition: NO_CONDITION })
const remove = (key) => ({ op: 'delete', key, condition: NO_CONDITION, wantsPrevious: false })
const submit = (command) => fixture.writes.submit(command, 60_000, () => {})
const sentOps = () => (fixture.clock.settle(), fixture.sent.flatMap(({ commands }) => commands.map(({ op }) => op)))

describe('the write path', () => {
  beforeEach(() => {
    fixture = new WriteFixture()
  })

  it('does not group writes that another one has held up with new writes', () => {
    for (const key of ['rejected', 'held up']) fixture.put(key)
    fixture.clock.settle()
    fixture.sent[0]!.answer({ kind: 'not-proposed', code: 'OVERLOADED', detail: 'Full.', positions: [0] })
    fixture.put('new')
    fixture.clock.settle()
    expect(fixture.sent.slice(1).map(({ commands }) => commands.map(keyOf))).toEqual([['held up'], ['new']])
  })

  it('keeps the order of writes when a new leader lacks an earlier one', () => {
    submit(appendTo('a'))
    expect(sentOps()).toEqual(['append'])
    fixture.term = 2
    submit(remove('a'))
    expect(sentOps()).toEqual(['append'])
    fixture.apply({ index: 1, term: 2 }, undefined)
    expect(sentOps()).toEqual(['append', 'append', 'delete'])
  })

  it('limits the values that an entry reads, however small its commands are', () => {
    fixture.isLeader = true
    for (let at = 0; at < 200; at++) {
      const command = { op: 'delete', key: `k${at}`, condition: NO_CONDITION, wantsPrevious: at < 150 } as const
      fixture.writes.submit(command, 5_000, () => {})
    }
    fixture.clock.settle()
    const max = LIMITS.batchValueReadsMax
    expect(fixture.sent.map(({ commands }) => commands.length)).toEqual([max, max, 200 - 2 * max])
    expect(fixture.valueReads).toEqual([max, max, 150 - 2 * max])
  })

  it('accepts keep-alives when other writes have reached the limit, up to the reserve', () => {
    for (let at = 0; at < LIMITS.inflightCommandsMax; at++) fixture.put('a')
    const rejections: unknown[] = []
    for (let at = 0; at <= LIMITS.reservedCommands; at++)
      fixture.writes.submit({ op: 'lease-keep-alive', lease: '0000000000000001' }, 5_000, (one) => rejections.push(one))
    expect(rejections).toMatchObject([{ code: 'OVERLOADED' }])
  })

  it('limits the scans in an entry', () => {
    const txn = {
      op: 'txn',
      compares: [],
      success: [{ op: 'delete-range', range: { from: 'a', to: 'b' } }],
      failure: [],
    }
    const queue = Array.from({ length: 10 }, () => ({ command: txn, sizeBytes: 1 }))
    expect(takeBatch(queue, 0).writes.length).toBeLessThanOrEqual(4)
  })

  it('sends the commands of one turn as one group, in their order', () => {
    fixture.isLeader = true
    const outcomes = ['a', 'b', 'c'].map((key) => fixture.put(key))
    fixture.clock.settle()
    expect(fixture.sent.map(({ to, commands }) => [to, commands.map(keyOf)])).toEqual([['self', ['a', 'b', 'c']]])
    fixture.sent[0]!.answer({ kind: 'proposed', id: { term: 1, index: 2 } })
    expect(outcomes.flatMap(({ heard }) => heard)).toEqual([])
    fixture.apply({ term: 1, index: 2 }, fixture.sent[0])
    expect(outcomes.map(({ heard }) => heard)).toEqual([[putResult(2)], [putResult(3)], [putResult(4)]])
  })

  it('closes a group at its limit, and sends a larger command alone', () => {
    fixture.put('a', { valueBytes: LIMITS.batchBytesMax - 100 })
    fixture.put('b', { valueBytes: 200 })
    fixture.put('c', { valueBytes: LIMITS.batchBytesMax })
    fixture.put('d')
    fixture.clock.settle()
    expect(fixture.sent.map(({ commands }) => commands.map(keyOf))).toEqual([['a'], ['b'], ['c'], ['d']])
  })

  it('a follower responds once it has applied the group, with or without a response from the leader', () => {
    const outcome = fixture.put('a')
    fixture.clock.settle()
    expect(fixture.sent[0]?.to).toBe(LEADER)
    fixture.apply({ term: 1, index: 5 }, fixture.sent[0])
    expect(outcome.heard).toEqual([putResult(2)])
    fixture.sent[0]!.answer({ kind: 'proposed', id: { term: 1, index: 5 } })
    fixture.sent[0]!.answer({ kind: 'lost' })
    fixture.advance(10_000)
    expect(outcome.heard).toEqual([putResult(2)])
  })

  it('a write that an entry of another term overwrote is resent, and completes once', () => {
    const outcome = fixture.put('a')
    fixture.clock.settle()
    fixture.sent[0]!.answer({ kind: 'proposed', id: { term: 1, index: 5 } })
    fixture.apply({ term: 2, index: 5 }, undefined)
    expect(outcome.heard).toEqual([])
    fixture.writes.retry()
    fixture.clock.settle()
    expect(fixture.sent.length).toBe(2)
    expect(fixture.sent[1]!.number).not.toBe(fixture.sent[0]!.number)
    fixture.apply({ term: 2, index: 6 }, fixture.sent[1])
    expect(outcome.heard).toEqual([putResult(2)])
  })

  it('an index applied without the group proves that it was not applied, even if the response comes later', () => {
    const outcome = fixture.put('a')
    fixture.clock.settle()
    fixture.apply({ term: 2, index: 5 }, undefined)
    fixture.sent[0]!.answer({ kind: 'proposed', id: { term: 1, index: 5 } })
    fixture.advance(50)
    expect(outcome.heard).toEqual([])
    expect(fixture.sent.length).toBe(2)
  })

  it('the outcome is unknown when a snapshot replaced the entry', () => {
    const [early, late] = [fixture.put('a'), fixture.put('b', { valueBytes: LIMITS.batchBytesMax })]
    fixture.clock.settle()
    fixture.sent[0]!.answer({ kind: 'proposed', id: { term: 1, index: 5 } })
    fixture.appliedIndex = 9
    fixture.writes.onInstalled(9)
    expect(errorOf(early)).toEqual({ code: 'LEADERSHIP_LOST', outcome: 'unknown' })
    fixture.sent[1]!.answer({ kind: 'proposed', id: { term: 1, index: 6 } })
    expect(errorOf(late)).toEqual({ code: 'LEADERSHIP_LOST', outcome: 'unknown' })
  })

  it('the outcome is unknown when the connection breaks, and the write is never sent again', () => {
    const outcome = fixture.put('a')
    fixture.clock.settle()
    fixture.sent[0]!.answer({ kind: 'lost' })
    fixture.advance(LIMITS.leaderWaitMsMax + 100)
    expect(errorOf(outcome)).toEqual({ code: 'LEADERSHIP_LOST', outcome: 'unknown' })
    expect(fixture.sent.length).toBe(1)
  })

  it('after a lost connection, an entry of the next leader proves that the write was lost, and it is sent again', () => {
    fixture.term = 3
    const outcome = fixture.put('a')
    fixture.clock.settle()
    expect(fixture.sent[0].term).toBe(3)
    fixture.sent[0].answer({ kind: 'lost' })
    fixture.advance(1_500)
    fixture.apply({ term: 3, index: 5 }, undefined)
    expect(outcome.heard).toEqual([])
    expect(fixture.sent.length).toBe(1)
    fixture.term = 4
    fixture.apply({ term: 4, index: 6 }, undefined)
    fixture.clock.settle()
    expect(fixture.sent[1]).toMatchObject({ term: 4 })
    fixture.apply({ term: 4, index: 7 }, fixture.sent[1])
    expect(outcome.heard).toEqual([putResult(2)])
  })

  it('a snapshot may hide a write whose entry is not known: its outcome stays unknown', () => {
    fixture.term = 3
    const outcome = fixture.put('a')
    fixture.clock.settle()
    fixture.writes.onInstalled(9)
    fixture.apply({ term: 4, index: 10 }, undefined)
    fixture.sent[0].answer({ kind: 'lost' })
    fixture.advance(1_500)
    expect(errorOf(outcome)).toEqual({ code: 'LEADERSHIP_LOST', outcome: 'unknown' })
    expect(fixture.sent.length).toBe(1)
  })

  it('proposals of a deposed leader soon fail as unknown, unless its own log reveals their outcome', () => {
    fixture.isLeader = true
    const [lost, kept] = [fixture.put('a'), fixture.put('b', { valueBytes: LIMITS.batchBytesMax })]
    fixture.clock.settle()
    for (const [at, sent] of fixture.sent.entries()) sent.answer({ kind: 'proposed', id: { term: 1, index: 5 + at } })
    fixture.isLeader = false
    fixture.leaderId = undefined
    fixture.writes.onFollowing()
    fixture.advance(500)
    fixture.writes.onFollowing()
    fixture.apply({ term: 1, index: 6 }, fixture.sent[1])
    expect(kept.heard.length).toBe(1)
    expect(lost.heard).toEqual([])
    fixture.advance(600)
    expect(errorOf(lost)).toEqual({ code: 'LEADERSHIP_LOST', outcome: 'unknown' })
    expect(fixture.sent.length).toBe(2)
  })

  it('a group that never reached a socket is sent again', () => {
    const outcome = fixture.put('a')
    fixture.clock.settle()
    fixture.sent[0]!.answer({ kind: 'unsent' })
    fixture.advance(50)
    expect(fixture.sent.length).toBe(2)
    fixture.apply({ term: 1, index: 5 }, fixture.sent[1])
    expect(outcome.heard).toEqual([putResult(2)])
  })

  it('a joining node that knows the leader reports that it has no state', () => {
    Object.assign(fixture, { isBootstrapping: true, canServe: false })
    const held = fixture.put('a')
    fixture.advance(2_100)
    expect(errorOf(held)).toEqual({ code: 'NOT_READY', outcome: 'not-applied' })
  })

  it('without a leader a write waits, then fails as not applied', () => {
    fixture.leaderId = undefined
    const [held, short] = [fixture.put('a'), fixture.put('b', { timeoutMs: 600 })]
    fixture.advance(350)
    expect(errorOf(short)).toEqual({ code: 'NO_LEADER', outcome: 'not-applied' })
    expect(held.heard).toEqual([])
    fixture.advance(1_700)
    expect(errorOf(held)).toEqual({ code: 'NO_LEADER', outcome: 'not-applied' })
    expect(fixture.sent).toEqual([])
  })

  it('a write that waits for a leader is sent as soon as there is one', () => {
    fixture.leaderId = undefined
    fixture.put('a')
    fixture.advance(300)
    fixture.leaderId = LEADER
    fixture.writes.retry()
    fixture.clock.settle()
    expect(fixture.sent.length).toBe(1)
  })

  it('the outcome of an overdue proposed write is unknown', () => {
    const outcome = fixture.put('a', { timeoutMs: 1_000 })
    fixture.clock.settle()
    fixture.advance(1_050)
    expect(errorOf(outcome)).toEqual({ code: 'TIMEOUT', outcome: 'unknown' })
    fixture.apply({ term: 1, index: 5 }, fixture.sent[0])
    expect(outcome.heard.length).toBe(1)
  })

  it.each([
    ['commands', LIMITS.inflightCommandsMax, 1],
    ['bytes', Math.ceil(LIMITS.inflightBytesMax / LIMITS.batchBytesMax), LIMITS.batchBytesMax],
  ])('pending %s are limited, and every kind of completion frees capacity', (_what, count, valueBytes) => {
    const rejection = { kind: 'not-proposed', code: 'OVERLOADED', detail: 'full' } as const
    const ways: ((sent: readonly Sent[]) => void)[] = [
      (sent) => sent.forEach((one, at) => fixture.apply({ term: 1, index: at + 1 }, one)),
      (sent) => sent.forEach((one) => one.answer(rejection)),
      () => fixture.advance(5_050),
    ]
    for (const answerAll of ways) {
      for (let at = 0; at < count; at++) fixture.put('a', { valueBytes })
      expect(errorOf(fixture.put('b'))).toEqual({ code: 'OVERLOADED', outcome: 'not-applied' })
      for (fixture.clock.settle(); fixture.sent.length > 0; fixture.clock.settle()) answerAll(fixture.sent.splice(0))
      expect(fixture.writes.outstandingCount).toBe(0)
    }
    expect(fixture.put('c').heard).toEqual([])
  })

  it('writes that wait for a leader are limited, and free capacity once there is one', () => {
    for (let times = 0; times < 2; times++) {
      fixture.leaderId = undefined
      for (let at = 0; at < LIMITS.heldRequestsMax; at++) fixture.put('a')
      expect(errorOf(fixture.put('b'))).toEqual({ code: 'NO_LEADER', outcome: 'not-applied' })
      fixture.leaderId = LEADER
      fixture.writes.retry()
      for (fixture.clock.settle(); fixture.sent.length > 0; fixture.clock.settle())
        fixture.sent.splice(0).forEach((sent, at) => fixture.apply({ term: 1, index: at + 1 }, sent))
    }
    expect(fixture.writes.outstandingCount).toBe(0)
  })

  it('when the leader lacks space, only writes that add data are rejected', () => {
    const put = fixture.put('a')
    const deleted: Outcome = { heard: [] }
    fixture.writes.submit({ op: 'delete', key: 'b', condition: NO_CONDITION, wantsPrevious: false }, 5_000, (result) =>
      deleted.heard.push(result),
    )
    fixture.clock.settle()
    fixture.sent[0]!.answer({ kind: 'not-proposed', code: 'NO_SPACE', detail: 'full' })
    fixture.advance(50)
    expect(errorOf(put)).toEqual({ code: 'NO_SPACE', outcome: 'not-applied' })
    expect(fixture.sent[1]!.commands.map((command) => command.op)).toEqual(['delete'])
  })

  it('when deletes are rejected too, leases can still be renewed', () => {
    const heard: Record<string, unknown> = {}
    const submit = (command: ClientCommand): void =>
      fixture.writes.submit(command, 5_000, (outcome) => (heard[command.op] = outcome))
    submit({ op: 'delete', key: 'b', condition: NO_CONDITION, wantsPrevious: false })
    submit({ op: 'lease-keep-alive', lease: '0000000000000001' })
    fixture.clock.settle()
    fixture.sent[0]!.answer({ kind: 'not-proposed', code: 'NO_SPACE', detail: 'full' })
    fixture.advance(50)
    expect(heard).toMatchObject({ delete: { code: 'NO_SPACE' } })
    expect(fixture.sent[1]!.commands.map((command) => command.op)).toEqual(['lease-keep-alive'])
  })

  it('before an upgrade is finished, only the newer operation of a group is rejected', () => {
    const put = fixture.put('a')
    const appended: Outcome = { heard: [] }
    fixture.writes.submit({ op: 'append', key: 'b', value: Buffer.of(1), condition: NO_CONDITION }, 5_000, (result) =>
      appended.heard.push(result),
    )
    fixture.clock.settle()
    fixture.sent[0]!.answer({ kind: 'not-proposed', code: 'UPGRADE_PENDING', detail: 'finish it' })
    fixture.advance(50)
    expect(errorOf(appended)).toEqual({ code: 'UPGRADE_PENDING', outcome: 'not-applied' })
    expect(put.heard).toEqual([])
    expect(fixture.sent[1]!.commands.map((command) => command.op)).toEqual(['put'])
  })

  it('writes that waited for a leader are checked against the disk space of this node when it leads', () => {
    const noSpace = new QuorateError('NO_SPACE', 'full')
    const leads = (isLeader: boolean): void => {
      fixture.isLeader = isLeader
      fixture.leaderId = isLeader ? SELF.id : undefined
      fixture.refused = isLeader ? noSpace : undefined
      fixture.advance(50)
    }
    for (let times = 0; times < 2; times++) {
      leads(false)
      const waited = fixture.put('a')
      leads(true)
      expect(errorOf(waited)).toEqual({ code: 'NO_SPACE', outcome: 'not-applied' })
    }
    fixture.refused = undefined
    const returned = fixture.put('b')
    fixture.clock.settle()
    fixture.refused = noSpace
    fixture.sent[0]!.answer({ kind: 'not-proposed', code: 'NO_LEADER', detail: 'handing over' })
    fixture.advance(50)
    expect(errorOf(returned)).toEqual({ code: 'NO_SPACE', outcome: 'not-applied' })
    expect(fixture.sent.length).toBe(1)
  })

  it.each(['rejection', 'revocation'])('a new write waits for the groups that a %s will return', (cause) => {
    fixture.clusterVersion = 7
    for (const key of ['a', 'b']) {
      fixture.put(key)
      fixture.clock.settle()
    }
    const rejection = { kind: 'not-proposed', code: 'NO_LEADER', detail: '' }
    if (cause === 'rejection') fixture.sent[0].answer(rejection)
    else fixture.auth = { mode: 'off', revision: 1, changes: 1 }
    fixture.put('c')
    fixture.advance(50)
    expect(fixture.sent).toHaveLength(2)
    for (const sent of fixture.sent) sent.answer(rejection)
    fixture.advance(50)
    expect(fixture.sent[2]).toMatchObject({ number: 4, commands: [{ key: 'a' }, { key: 'b' }, { key: 'c' }] })
  })

  it('a command that is too large for a peer frame is rejected immediately', () => {
    const value = Buffer.alloc(LIMITS.commandBytesMax / 3)
    const success = ['a', 'b', 'c'].map((key) => ({ op: 'append', key, value, condition: NO_CONDITION }) as const)
    const outcome: Outcome = { heard: [] }
    fixture.writes.submit({ op: 'txn', compares: [], success, failure: [] }, 5_000, (heard) =>
      outcome.heard.push(heard),
    )
    expect(errorOf(outcome)).toEqual({ code: 'VALUE_TOO_LARGE', outcome: 'not-applied' })
  })

  it('after `close` new writes are rejected, and `abort` distinguishes unknown from not applied', () => {
    const proposed = fixture.put('a')
    fixture.clock.settle()
    fixture.leaderId = undefined
    const held = fixture.put('b')
    fixture.writes.close()
    expect(errorOf(fixture.put('c'))).toEqual({ code: 'SHUTTING_DOWN', outcome: 'not-applied' })
    fixture.writes.abort()
    expect(errorOf(proposed)).toEqual({ code: 'SHUTTING_DOWN', outcome: 'unknown' })
    expect(errorOf(held)).toEqual({ code: 'SHUTTING_DOWN', outcome: 'not-applied' })
  })
})
