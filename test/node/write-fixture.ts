// The write path in isolation, with a transport and a proposer that only record what they receive.
import { expect } from 'vitest'
import { decodeClientCommands } from '../../src/api/codec/command-codec.ts'
import { type ClientCommand, NO_CONDITION } from '../../src/api/commands.ts'
import type { CommandResult } from '../../src/api/command-results.ts'
import { QuorateError } from '../../src/api/errors.ts'
import type { EntryId, NodeId, Term } from '../../src/raft/index.ts'
import type { ForwardResponse } from '../../src/node/ports.ts'
import { type WritePort, Writes } from '../../src/node/writes/writes.ts'
import { TurnScheduler } from '../../src/node/driver/turn-scheduler.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

export const SELF = { id: '0000000000000001', boot: 7 }
export const LEADER = '0000000000000002'

export interface Sent {
  readonly number: number
  readonly commands: readonly ClientCommand[]
  readonly to: NodeId
  readonly answer: (response: ForwardResponse) => void
  readonly term: Term | undefined
}

export class WriteFixture implements WritePort {
  readonly clock = new VirtualClock()
  isLeader = false
  leaderId: NodeId | undefined = LEADER
  appliedIndex = 0
  backlogIndex = 0
  isBootstrapping = false
  canServe = true
  term = 1
  auth = { mode: 'off', revision: 0, changes: 0 }
  coordination: WritePort['coordination'] = {
    lease: () => undefined,
    lock: () => ({ holder: undefined, queue: [] }),
    timerOf: () => undefined,
  }
  store: WritePort['store'] = { measure: () => ({ keys: 0, nameBytes: 0, valueBytes: 0 }) }
  refused: QuorateError | undefined
  readonly sent: Sent[] = []
  readonly valueReads: number[] = []
  readonly #turn = new TurnScheduler(
    this.clock,
    () => this.writes.flush(),
    () => {},
  )
  readonly writes: Writes = new Writes(
    this.clock,
    SELF,
    this,
    {
      add: ({ number }, { body, valueReads }, response) => {
        this.valueReads.push(valueReads)
        this.forward('self', number, body, response)
      },
    },
    { accepts: () => false, read: async () => undefined },
  )

  requestTurn(): void {
    this.#turn.request()
  }

  forward(to: NodeId, number: number, body: Uint8Array, response: Sent['answer'], term?: Term): void {
    this.sent.push({ to, number, answer: response, commands: decodeClientCommands(body), term })
  }

  rejection(): QuorateError | undefined {
    return this.refused
  }

  resultOfPurgedRetry(): undefined {
    return undefined
  }

  put(key: string, options: { timeoutMs?: number; valueBytes?: number } = {}): Outcome {
    const outcome: Outcome = { heard: [] }
    const value = new Uint8Array(options.valueBytes ?? 1)
    this.writes.submit(
      { op: 'put', key, value, contentType: '', condition: NO_CONDITION, wantsPrevious: false },
      options.timeoutMs ?? 5_000,
      (result) => outcome.heard.push(result),
    )
    return outcome
  }

  /** Applies an entry that contains the group. */
  apply(id: EntryId, sent: Sent | undefined): void {
    this.appliedIndex = id.index
    const groups =
      sent === undefined
        ? []
        : [{ tag: { member: SELF.id, boot: SELF.boot, number: sent.number }, commands: sent.commands }]
    const results = sent === undefined ? [] : [sent.commands.map((_, at): CommandResult => putResult(at + 2))]
    this.writes.onApplied(id, { clusterTimeMs: 0, groups }, results)
  }

  advance(ms: number): void {
    for (let passed = 0; passed < ms; passed += 50) {
      this.clock.advance(50)
      this.writes.sweep()
      this.clock.settle()
    }
  }
}

export interface Outcome {
  readonly heard: (CommandResult | QuorateError)[]
}

export const putResult = (revision: number): CommandResult => ({
  kind: 'put',
  revision,
  isCreated: true,
  previous: undefined,
})

export function errorOf(outcome: Outcome): Pick<QuorateError, 'code' | 'outcome'> | undefined {
  expect(outcome.heard.length).toBe(1)
  const [heard] = outcome.heard
  return heard instanceof QuorateError ? { code: heard.code, outcome: heard.outcome } : undefined
}
