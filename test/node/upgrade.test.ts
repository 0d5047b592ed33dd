// The upgrade of a cluster, with other members that are only hellos: who is refused what, and when the cluster version is raised.
import { beforeEach, describe, expect, it } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../src/api/cluster-version.ts'
import { NO_CONDITION } from '../../src/api/commands.ts'
import type { ClientCommand, Command } from '../../src/api/commands.ts'
import { Upgrade } from '../../src/node/cluster/upgrade.ts'
import type { UpgradeParts } from '../../src/node/cluster/upgrade.ts'
import type { ForwardAnswer, PeerHello } from '../../src/node/ports.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

const OLD = { version: '0.1.0' }
const NEW = { version: '0.2.0', clusterVersionMax: CLUSTER_VERSION_MAX }

class Bench {
  readonly clock = new VirtualClock()
  readonly raft = { isLeader: true, leaderId: 'n1' as string | undefined, term: 3 }
  readonly meta = { clusterVersion: 1, term: 3 }
  readonly hellos = new Map<string, PeerHello>()
  readonly proposed: Command[] = []
  /** What the log says of each proposal. */
  readonly answers: ((answer: ForwardAnswer) => void)[] = []
  options: UpgradeParts['options'] = { mode: 'manual', foundedVersion: 1 }

  upgrade(): Upgrade {
    const members = ['n1', 'n2', 'n3'].map((name) => ({ id: name, name, peer: '' }))
    return new Upgrade({
      roster: { self: members[0]!, members },
      options: this.options,
      raft: this.raft as UpgradeParts['raft'],
      states: { current: { meta: this.meta } } as UpgradeParts['states'],
      transport: { hello: (id) => this.hellos.get(id) },
      clock: this.clock,
      logger: { debug() {}, info() {}, warn() {}, error() {} },
      propose: (command, answer) => {
        this.proposed.push(command)
        this.answers.push(answer)
      },
    })
  }

  runs(name: string, release: Partial<PeerHello>): PeerHello {
    const hello = { id: name, name, boot: 1, incarnation: '', url: '', version: '', ...release }
    this.hellos.set(name, hello)
    return hello
  }
}

let bench: Bench
beforeEach(() => {
  bench = new Bench()
  for (const name of ['n2', 'n3']) bench.runs(name, NEW)
})

const RAISE = { op: 'raise-version', version: CLUSTER_VERSION_MAX }
const sweep = (upgrade: Upgrade, times = 20): void => {
  for (let time = 0; time < times; time++) upgrade.sweep()
}

it('the older release is refused as soon as a change of members is in the log', () => {
  const upgrade = bench.upgrade()
  const old = bench.runs('n3', OLD)
  expect(upgrade.admits(old)).toBe(true)
  Object.assign(bench.raft, { hasConfigurationEntry: true })
  expect(upgrade.admits(old)).toBe(false)
})

describe('a raise by order', () => {
  it('is answered when the entry is applied, and then there is nothing left to raise', async () => {
    const upgrade = bench.upgrade()
    const answer = upgrade.raise()
    expect(bench.proposed).toEqual([RAISE])
    bench.meta.clusterVersion = CLUSTER_VERSION_MAX
    upgrade.sweep()
    expect(await answer).toBe(CLUSTER_VERSION_MAX)
    expect(await upgrade.raise(1)).toBe(CLUSTER_VERSION_MAX)
    expect(bench.proposed).toHaveLength(1)
  })

  it('leaves out a member that is gone for good', async () => {
    bench.hellos.delete('n3')
    const upgrade = bench.upgrade()
    void upgrade.raise(undefined, ['n3'])
    expect(bench.proposed).toEqual([RAISE])
    bench.meta.clusterVersion = CLUSTER_VERSION_MAX
    upgrade.sweep()
  })

  it.each<[string, (bench: Bench) => void, [to?: number, without?: string[]], string, RegExp]>([
    ['on a follower', ({ raft }) => (raft.isLeader = false), [], 'NO_LEADER', /./],
    ['to an unknown version', () => {}, [99], 'BAD_PARAMETER', /supports cluster versions up to \d+, not 99\.$/],
    [
      'with an old member',
      (b) => b.runs('n2', OLD),
      [],
      'CONFLICT',
      /cannot be finished: n2 runs release 0\.1\.0: upgrade it\.$/,
    ],
    [
      'with a member away',
      (b) => b.hellos.delete('n3'),
      [],
      'CONFLICT',
      /n3 cannot be reached: start it .*\(--without n3\)/,
    ],
    ['without a stranger', () => {}, [2, ['n9']], 'MEMBER_NOT_FOUND', /no member named n9\.$/],
    ['without a running member', (b) => b.runs('n2', OLD), [2, ['n2']], 'CONFLICT', /^n2 is running/],
    ['without the leader', () => {}, [2, ['n1']], 'CONFLICT', /^n1 is running/],
    [
      'without a majority',
      (b) => b.hellos.clear(),
      [2, ['n2', 'n3']],
      'CONFLICT',
      /no majority of the members supports/,
    ],
  ])('%s is refused', async (_what, arrange, request, code, message) => {
    arrange(bench)
    const upgrade = bench.upgrade()
    const refusal = expect(upgrade.raise(...request)).rejects.toMatchObject({
      code,
      outcome: 'not-applied',
      message: expect.stringMatching(message) as string,
    })
    upgrade.sweep()
    expect(bench.proposed).toEqual([])
    await refusal
  })

  it.each<[string, (upgrade: Upgrade) => void]>([
    ['leadership is lost', () => (bench.raft.isLeader = false)],
    ['it is not applied within 5 s', () => bench.clock.advance(5_000)],
    ['the node stops', (upgrade) => upgrade.stop()],
  ])('has an unknown outcome when %s', async (_when, happen) => {
    const upgrade = bench.upgrade()
    const answer = upgrade.raise()
    upgrade.sweep()
    happen(upgrade)
    upgrade.sweep()
    await expect(answer).rejects.toMatchObject({ code: 'LEADERSHIP_LOST', outcome: 'unknown' })
  })
})

describe('the leader raises the version by itself', () => {
  const FOUNDED_NEW = { ...NEW, foundedVersion: CLUSTER_VERSION_MAX }

  it.each<[string, boolean, UpgradeParts['options'], Partial<PeerHello>]>([
    [
      'if all data directories were made by the new release',
      true,
      { mode: 'manual', foundedVersion: CLUSTER_VERSION_MAX },
      FOUNDED_NEW,
    ],
    ['not if its own is older', false, { mode: 'manual', foundedVersion: 1 }, FOUNDED_NEW],
    ["not if another member's is older", false, { mode: 'manual', foundedVersion: CLUSTER_VERSION_MAX }, NEW],
    ['with --upgrade auto, whatever made them', true, { mode: 'auto', foundedVersion: 1 }, NEW],
    ['not while a member runs the old release', false, { mode: 'auto', foundedVersion: CLUSTER_VERSION_MAX }, OLD],
  ])('%s', (_when, isRaised, options, n3) => {
    bench.options = options
    bench.runs('n2', FOUNDED_NEW)
    bench.runs('n3', n3)
    sweep(bench.upgrade())
    expect(bench.proposed).toEqual(isRaised ? [RAISE] : [])
  })

  it('once more if the log did not take the proposal', () => {
    bench.options = { mode: 'auto', foundedVersion: 1 }
    const upgrade = bench.upgrade()
    sweep(upgrade)
    bench.answers[0]!({ kind: 'not-proposed', code: 'OVERLOADED', detail: '' })
    sweep(upgrade)
    expect(bench.proposed).toEqual([RAISE, RAISE])
  })

  it('once more if it leads again in a later term', () => {
    bench.options = { mode: 'auto', foundedVersion: 1 }
    const upgrade = bench.upgrade()
    sweep(upgrade)
    bench.answers[0]!({ kind: 'proposed', id: { index: 9, term: 3 } })
    sweep(upgrade)
    expect(bench.proposed).toEqual([RAISE])
    bench.raft.term = 5
    sweep(upgrade)
    expect(bench.proposed).toEqual([RAISE, RAISE])
  })

  it('without a member that was there with a new directory, and is lost', () => {
    bench.options = { mode: 'manual', foundedVersion: CLUSTER_VERSION_MAX }
    const upgrade = bench.upgrade()
    for (const name of ['n2', 'n3']) upgrade.admits(bench.runs(name, FOUNDED_NEW))
    bench.hellos.delete('n3')
    sweep(upgrade)
    expect(bench.proposed).toEqual([RAISE])
  })

  it('not while a member is away, nor on a follower', () => {
    bench.options = { mode: 'auto', foundedVersion: CLUSTER_VERSION_MAX }
    const upgrade = bench.upgrade()
    bench.hellos.delete('n3')
    sweep(upgrade)
    bench.runs('n3', NEW)
    bench.raft.isLeader = false
    sweep(upgrade)
    expect(bench.proposed).toEqual([])
    bench.raft.isLeader = true
    sweep(upgrade)
    expect(bench.proposed).toEqual([RAISE])
  })
})

it('members of the old release are admitted until the raise is proposed, and again if the leader is deposed before it holds', () => {
  const old = bench.runs('n3', OLD)
  const upgrade = bench.upgrade()
  expect(upgrade.admits(old)).toBe(true)
  bench.hellos.delete('n3')
  upgrade.raise(undefined, ['n3']).catch(() => {})
  expect([upgrade.admits(old), upgrade.admits(bench.runs('n3', NEW))]).toEqual([false, true])
  bench.raft.isLeader = false
  upgrade.sweep()
  expect(upgrade.admits(old)).toBe(true)
  bench.meta.clusterVersion = CLUSTER_VERSION_MAX
  expect(upgrade.admits(old)).toBe(false)
})

describe('an operation that needs the next version', () => {
  const append = { op: 'append', key: 'k', value: Buffer.of(1), condition: NO_CONDITION } as const
  const inside = { op: 'txn', compares: [], success: [], failure: [append] } as const
  const put: ClientCommand = { ...append, op: 'put', contentType: '', wantsPrevious: false }

  it('is refused by the leader, also inside a transaction, until the version is raised', () => {
    const upgrade = bench.upgrade()
    const codes = (): unknown[] => [append, inside, put].map((command) => upgrade.refusal(command)?.code)
    expect(codes()).toEqual(['UPGRADE_PENDING', 'UPGRADE_PENDING', undefined])
    bench.meta.clusterVersion = CLUSTER_VERSION_MAX
    expect(codes()).toEqual([undefined, undefined, undefined])
  })

  it('waits for a new leader that may have the raise in its log, and not yet applied it', () => {
    bench.meta.term = 2
    expect(bench.upgrade().refusal(append)).toMatchObject({ code: 'NO_LEADER', isRetryable: true })
  })

  it('waits for a leader that is about to raise the version', () => {
    bench.options = { mode: 'auto', foundedVersion: 1 }
    const upgrade = bench.upgrade()
    expect(upgrade.refusal(append)).toMatchObject({ code: 'NO_LEADER', isRetryable: true })
    bench.runs('n3', OLD)
    expect(upgrade.refusal(append)).toMatchObject({ code: 'UPGRADE_PENDING' })
  })

  it('is refused by a follower only if the leader cannot read it', () => {
    Object.assign(bench.raft, { isLeader: false, leaderId: 'n2' })
    const upgrade = bench.upgrade()
    expect(upgrade.refusal(append)).toBeUndefined()
    bench.runs('n2', OLD)
    expect(upgrade.refusal(append)).toMatchObject({ code: 'UPGRADE_PENDING' })
    bench.raft.leaderId = undefined
    expect(upgrade.refusal(append)).toBeUndefined()
  })
})

describe('bootstrap', () => {
  const FRESH = { ...NEW, foundedVersion: CLUSTER_VERSION_MAX }
  beforeEach(() => {
    bench.options = { mode: 'manual', foundedVersion: CLUSTER_VERSION_MAX }
    for (const name of ['n2', 'n3']) bench.runs(name, FRESH)
  })

  it('lasts until the version is raised', () => {
    const upgrade = bench.upgrade()
    expect(upgrade.isBootstrapping).toBe(true)
    bench.meta.clusterVersion = CLUSTER_VERSION_MAX
    expect(upgrade.isBootstrapping).toBe(false)
  })

  it('does not apply to a cluster with an unfinished upgrade', () => {
    bench.runs('n3', NEW)
    expect(bench.upgrade().isBootstrapping).toBe(false)
  })

  it('does not wait indefinitely for a missing member', () => {
    bench.hellos.delete('n3')
    Object.assign(bench.raft, { leaderId: 'n1' })
    const upgrade = bench.upgrade()
    upgrade.sweep()
    expect(upgrade.isBootstrapping).toBe(true)
    bench.clock.advance(60_000)
    expect(upgrade.isBootstrapping).toBe(false)
  })
})

it('a value above 1 MiB needs cluster version 6', () => {
  const append = { op: 'append', key: 'a', value: Buffer.alloc(1_048_577), condition: { kind: 'none' } } as const
  const upgrade = bench.upgrade()
  bench.meta.clusterVersion = 5
  for (const command of [append, { op: 'txn', compares: [], success: [], failure: [append] } as const])
    expect(upgrade.refusal(command)?.code).toBe('VALUE_TOO_LARGE')
  bench.meta.clusterVersion = 6
  expect(upgrade.refusal(append)).toBeUndefined()
})
