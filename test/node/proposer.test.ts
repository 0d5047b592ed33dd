// Tests the proposer in isolation: which groups form an entry, and what response each group gets.
import { describe, expect, it } from 'vitest'
import { decodeEntry, encodeCommand } from '../../src/api/codec/command-codec.ts'
import { NO_CONDITION } from '../../src/api/commands.ts'
import { ByteWriter } from '../../src/lib/bytes.ts'
import { LIMITS } from '../../src/node/limits.ts'
import type { ForwardResponse } from '../../src/node/ports.ts'
import { Proposer, type ProposerPort } from '../../src/node/writes/proposer.ts'
import { TurnScheduler } from '../../src/node/driver/turn-scheduler.ts'
import type { ProposeOutcome, Term } from '../../src/raft/index.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

class Bench implements ProposerPort {
  readonly clock = new VirtualClock()
  readonly entries: number[][] = []
  readonly answers: (readonly [number, ForwardResponse])[] = []
  turns = 0
  rejection: ProposeOutcome | undefined
  isPersisting = false
  term = 1
  readonly clusterTimeMs = 7
  readonly #turn = new TurnScheduler(
    this.clock,
    () => this.proposer.close(),
    () => this.turns++,
  )
  readonly proposer: Proposer = new Proposer(this.clock, { id: '0000000000000001', boot: 7 }, this)

  propose(data: Uint8Array): ProposeOutcome {
    if (this.rejection !== undefined) return this.rejection
    this.entries.push(decodeEntry(data).groups.map((group) => group.tag.number))
    return { kind: 'accepted', id: { term: 1, index: this.entries.length } }
  }

  requestTurn(): void {
    this.#turn.request()
  }

  add(number: number, valueBytes = 1, valueReads = 0, term?: Term): void {
    const body = new ByteWriter()
    const value = new Uint8Array(valueBytes)
    encodeCommand(body, { op: 'put', key: 'k', value, contentType: '', condition: NO_CONDITION, wantsPrevious: false })
    const tag = { member: '0000000000000002', boot: 1, number }
    const group = { body: body.finish(), commands: 1, valueReads, term }
    this.proposer.add(tag, group, (response) => this.answers.push([number, response]))
  }

  /** Adds groups for one entry, and applies it after `roundMs`. */
  addAndApply(numbers: readonly number[], roundMs: number): void {
    for (const number of numbers) this.add(number)
    this.clock.settle()
    this.clock.advance(roundMs)
    this.proposer.onApplied(this.entries.length)
  }
}

describe('the proposer', () => {
  it('combines the groups of a turn into one entry, in order, and reports its id to each', () => {
    const fixture = new Bench()
    for (const number of [1, 2, 3]) fixture.add(number)
    expect(fixture.entries).toEqual([])
    fixture.clock.settle()
    expect(fixture.entries).toEqual([[1, 2, 3]])
    const id = { term: 1, index: 1 }
    expect(fixture.answers).toEqual([1, 2, 3].map((number) => [number, { kind: 'proposed', id }]))
    expect(fixture.turns).toBe(1)
  })

  it('keeps the entry open while the log is being written', () => {
    const fixture = new Bench()
    fixture.isPersisting = true
    fixture.add(1)
    fixture.clock.settle()
    fixture.add(2)
    fixture.clock.settle()
    expect(fixture.entries).toEqual([])
    fixture.isPersisting = false
    fixture.add(3)
    fixture.clock.settle()
    expect(fixture.entries).toEqual([[1, 2, 3]])
  })

  it('rejects a group that waited until this node led again in a later term', () => {
    const fixture = new Bench()
    fixture.isPersisting = true
    fixture.add(1, 1, 0, 1)
    fixture.add(2)
    fixture.clock.settle()
    fixture.term = 3
    fixture.isPersisting = false
    fixture.add(3, 1, 0, 3)
    fixture.clock.settle()
    expect(fixture.entries).toEqual([[2, 3]])
    expect(fixture.answers[0]).toMatchObject([1, { kind: 'not-proposed', code: 'NO_LEADER' }])
  })

  it('does not wait for the log once an entry is full', () => {
    const fixture = new Bench()
    fixture.isPersisting = true
    fixture.add(1, LIMITS.batchBytesMax)
    fixture.clock.settle()
    expect(fixture.entries).toEqual([[1]])
  })

  it('waits for as many commands as the last entry had, and no longer', () => {
    const fixture = new Bench()
    fixture.addAndApply([1, 2, 3], 2)
    fixture.add(4)
    fixture.clock.settle()
    fixture.add(5)
    fixture.clock.advance(0.5)
    expect(fixture.entries).toEqual([[1, 2, 3]])
    fixture.add(6)
    fixture.clock.settle()
    expect(fixture.entries).toEqual([
      [1, 2, 3],
      [4, 5, 6],
    ])
    expect(fixture.clock.timerCount).toBe(0)
  })

  it('closes an entry when the expected writers do not arrive', () => {
    const fixture = new Bench()
    fixture.addAndApply([1, 2, 3], 2)
    fixture.add(4)
    fixture.clock.advance(0.9)
    expect(fixture.entries).toEqual([[1, 2, 3]])
    fixture.clock.advance(0.1)
    expect(fixture.entries).toEqual([[1, 2, 3], [4]])
  })

  it('closes a full entry immediately', () => {
    const fixture = new Bench()
    fixture.addAndApply([1, 2, 3], 2)
    fixture.add(4, LIMITS.batchBytesMax)
    fixture.clock.settle()
    expect(fixture.entries).toEqual([[1, 2, 3], [4]])
  })

  it('closes an entry at its size limit without splitting a group, and gives an oversized group its own', () => {
    const fixture = new Bench()
    fixture.add(1, LIMITS.batchBytesMax / 2)
    fixture.add(2, LIMITS.batchBytesMax / 2)
    fixture.add(3, LIMITS.batchBytesMax)
    fixture.add(4)
    fixture.clock.settle()
    expect(fixture.entries).toEqual([[1], [2], [3], [4]])
  })

  it('closes an entry when its groups would read too many values', () => {
    const fixture = new Bench()
    const max = LIMITS.batchValueReadsMax
    for (const [number, reads] of [max / 2, max / 2, 1, max + 1, 0].entries()) fixture.add(number, 1, reads)
    fixture.clock.settle()
    expect(fixture.entries).toEqual([[0, 1], [2], [3], [4]])
  })

  it('proposes a group once when `close` is called twice in a turn', () => {
    const fixture = new Bench()
    fixture.add(1)
    fixture.proposer.close()
    fixture.clock.settle()
    expect(fixture.entries).toEqual([[1]])
    expect(fixture.turns).toBe(1)
  })

  it('reports definitively that nothing was proposed', () => {
    const fixture = new Bench()
    const heard = (reason: 'not-leader' | 'transferring' | 'overloaded'): string | undefined => {
      fixture.rejection = { kind: 'dropped', reason }
      fixture.add(1)
      fixture.clock.settle()
      const [, response] = fixture.answers.pop()!
      return response.kind === 'not-proposed' ? response.code : undefined
    }
    expect([heard('not-leader'), heard('transferring'), heard('overloaded')]).toEqual([
      'NO_LEADER',
      'NO_LEADER',
      'OVERLOADED',
    ])
  })
})
