// The oracle reports a response that the log does not explain, a change that no command made, a retry that is executed
// again, and a lease that expires early.
import { describe, expect, it } from 'vitest'
import { encodeCommand, encodeEntry } from '../../../src/api/codec/command-codec.ts'
import { NO_CONDITION, type Command, type PutCommand } from '../../../src/api/commands.ts'
import type { CommandResult } from '../../../src/api/command-results.ts'
import { rangeOfKey } from '../../../src/api/ranges.ts'
import { initialMeta } from '../../../src/kv/index.ts'
import type { KvMeta } from '../../../src/kv/types.ts'
import { ByteWriter } from '../../../src/lib/bytes.ts'
import { Oracle } from './oracle.ts'
import { Situations } from './situations.ts'
import { World } from './world.ts'

const put = (key: string, value: string): PutCommand => ({
  op: 'put',
  key,
  value: Buffer.from(value),
  contentType: '',
  condition: NO_CONDITION,
  wantsPrevious: false,
})

function observed() {
  const world = new World()
  const situations = new Situations()
  const oracle = new Oracle(world, situations)
  let index = 0
  /** One entry, of which the node that applies it says what the model says, or something else. */
  const apply = (commands: readonly Command[], clusterTimeMs = 0, said: Partial<KvMeta> = {}): void => {
    const body = new ByteWriter()
    for (const command of commands) encodeCommand(body, command)
    const tag = { member: '0000000000000001', boot: 1, number: 0 }
    const data = encodeEntry({ clusterTimeMs, groups: [{ tag, body: body.finish() }] })
    index++
    oracle.onEntry({ index, term: 1, kind: 'normal', data })
    const { revision, lastToken, live } = new Twin(oracle, commands, clusterTimeMs)
    const meta = { ...initialMeta(), term: 1, index, clusterTimeMs, revision, lastToken, liveKeys: live, ...said }
    oracle.onFirstApplied('n1', meta, undefined)
  }
  return { world, situations, oracle, apply }
}

/** What the state will be, found out on a copy. */
class Twin {
  readonly revision: number
  readonly lastToken: number
  readonly live: number

  constructor(oracle: Oracle, commands: readonly Command[], clusterTimeMs: number) {
    const { model } = oracle
    const before = { ...model.state }
    // The model replaces what it changes, so that what it was can be put back.
    model.entry(commands, clusterTimeMs)
    this.revision = model.revision
    this.lastToken = model.state.lastToken
    this.live = model.live.size
    model.state = before
  }
}

const created = (revision: number): CommandResult => ({ kind: 'put', revision, isCreated: true, previous: undefined })

describe('the oracle', () => {
  it('accepts responses that match the log', () => {
    const { world, oracle, apply } = observed()
    apply([put('a', 'v1')])
    oracle.onResult(put('a', 'v1'), created(2), 0)
    oracle.onRead('n1', 'a', oracle.model.live.get('a'), 2)
    expect(oracle.changesOf(2).map(({ key }) => key)).toEqual(['a'])
    expect(world.violation).toBe(undefined)
  })

  it('evaluates the comparisons of a read-only transaction in each state', () => {
    const { oracle, apply } = observed()
    const before = { ...oracle.model.state }
    apply([put('a', 'v1')])
    const exists = { range: rangeOfKey('a'), target: 'version', operator: '>', operand: 0 }
    const txn = { op: 'txn', compares: [exists], success: [], failure: [] }
    const results = [before, oracle.model.state].map((state) => oracle.model.readIn(state, txn, Infinity))
    expect(results).toMatchObject([{ succeeded: false }, { succeeded: true }])
  })

  it('detects a response with the wrong revision, and one from before the call', () => {
    for (const [revision, after] of [
      [3, 0],
      [2, 1],
    ] as const) {
      const { world, oracle, apply } = observed()
      apply([put('a', 'v1')])
      oracle.onResult(put('a', 'v1'), created(revision), after)
      expect(world.violation?.message).toContain('the log has 1:')
    }
  })

  it('detects an applied write that is reported as not applied, in either order', () => {
    const early = observed()
    early.apply([put('a', 'v1')])
    early.oracle.onRejected(put('a', 'v1'), 'NO_LEADER')
    expect(early.world.violation?.message).toContain('told that it is not applied')
    const late = observed()
    late.oracle.onRejected(put('a', 'v1'), 'NO_LEADER')
    late.apply([put('a', 'v1')])
    expect(late.world.violation?.message).toContain('told that it is not')
  })

  it('detects a write that is applied twice, and recognises a retry', () => {
    const session = '00000000000000aa'
    const once = { kind: 'session', session, sequence: 1, acknowledgedBelow: 1 } as const
    const good = observed()
    good.apply([{ op: 'session-open', session, ttlMs: 1_000 }])
    good.apply([
      { ...put('a', 'v1'), dedup: once },
      { ...put('a', 'v1'), dedup: once },
    ])
    expect(good.world.violation).toBe(undefined)
    expect(good.situations.counts.replay).toBe(1)
    const bad = observed()
    bad.apply([put('a', 'v1'), put('a', 'v1')])
    expect(bad.world.violation?.message).toContain('applied before')
  })

  it('detects a node whose revision, tokens or keys differ from the log', () => {
    for (const said of [{ revision: 3 }, { lastToken: 1 }, { liveKeys: 0 }]) {
      const { world, apply } = observed()
      apply([put('a', 'v1')], 0, said)
      expect(world.violation?.message).toContain('and the model at')
    }
  })

  it('detects a read of a value that did not exist', () => {
    const { world, oracle, apply } = observed()
    apply([put('a', 'v1')])
    oracle.onRead('n1', 'a', undefined, 2)
    expect(world.violation?.message).toContain('reads a at revision 2 as absent')
  })

  it('detects cluster time that runs ahead of all clocks', () => {
    const { world, apply } = observed()
    apply([put('a', 'v1')], 60_000)
    expect(world.violation?.message).toContain('overtaken')
  })

  it('detects a lock that is reported as held but never was', () => {
    const { world, oracle, apply } = observed()
    const lock = {
      op: 'lock',
      kind: 'lock',
      name: 'l',
      ttlMs: 1_000,
      waitMs: 0,
      owner: '',
      value: new Uint8Array(0),
    } as const
    apply([{ ...lock, lease: '0000000000000001' }])
    oracle.onHeld(1)
    expect(world.violation).toBe(undefined)
    oracle.onHeld(2)
    expect(world.violation?.message).toContain('never did')
  })
})
