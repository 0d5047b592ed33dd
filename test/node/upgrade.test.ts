// Cluster upgrades, with the other members faked by their hellos: which peers and commands are rejected, and when the
// cluster version is raised.
import { beforeEach, describe, expect, it } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../src/api/cluster-version.ts'
import { NO_CONDITION, type ClientCommand, type Command } from '../../src/api/commands.ts'
import { Upgrade, type UpgradeParts } from '../../src/node/cluster/upgrade.ts'
import type { ForwardResponse, PeerHello } from '../../src/node/ports.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

const OLD = { version: '0.1.0' }
const NEW = { version: '0.2.0', clusterVersionMax: CLUSTER_VERSION_MAX }

class Bench {
  readonly clock = new VirtualClock()
  readonly raft = { isLeader: true, leaderId: 'n1' as string | undefined, term: 3 }
  readonly meta = { clusterVersion: 1, term: 3 }
  readonly configuration = {}
  readonly hellos = new Map<string, PeerHello>()
  readonly proposed: Command[] = []
  /** The response to each proposal. */
  readonly answers: ((response: ForwardResponse) => void)[] = []
  options: UpgradeParts['options'] = { mode: 'manual', foundedVersion: 1 }

  upgrade(names = ['n1', 'n2', 'n3']): Upgrade {
    const members = names.map((name) => ({ id: name, name, peer: '' }))
    return new Upgrade({
      roster: { self: members[0]!, members, configuration: this.configuration },
      options: this.options,
      raft: this.raft as UpgradeParts['raft'],
      states: { current: { meta: this.meta } } as UpgradeParts['states'],
      transport: { hello: (id) => this.hellos.get(id) },
      clock: this.clock,
      logger: { debug() {}, info() {}, warn() {}, error() {} },
      propose: (command, response) => {
        this.proposed.push(command)
        this.answers.push(response)
      },
    })
  }

  runs(name: string, release: Partial<PeerHello>): PeerHello {
    const hello = { id: name, name, boot: 1, incarnation: '', url: '', version: '', ...release }
    this.hellos.set(name, hello)
    return hello
  }
}

let fixture: Bench
beforeEach(() => {
  fixture = new Bench()
  for (const name of ['n2', 'n3']) fixture.runs(name, NEW)
})

const RAISE = { op: 'raise-version', version: CLUSTER_VERSION_MAX }
const sweep = (upgrade: Upgrade, times = 20): void => {
  for (let time = 0; time < times; time++) upgrade.sweep()
}

it('the older release is rejected as soon as a membership change is in the log', () => {
  const upgrade = fixture.upgrade()
  const old = fixture.runs('n3', OLD)
  expect(upgrade.admits(old)).toBe(true)
  Object.assign(fixture.raft, { hasConfigurationEntry: true })
  expect(upgrade.admits(old)).toBe(false)
})

describe('a requested raise', () => {
  it('completes when the entry is applied, after which there is nothing left to raise', async () => {
    const upgrade = fixture.upgrade()
    const response = upgrade.raise()
    expect(fixture.proposed).toEqual([RAISE])
    fixture.meta.clusterVersion = CLUSTER_VERSION_MAX
    upgrade.sweep()
    expect(await response).toBe(CLUSTER_VERSION_MAX)
    expect(await upgrade.raise(1)).toBe(CLUSTER_VERSION_MAX)
    expect(fixture.proposed).toHaveLength(1)
  })

  it('can exclude a member that is permanently gone', async () => {
    fixture.hellos.delete('n3')
    const upgrade = fixture.upgrade()
    void upgrade.raise(undefined, ['n3'])
    expect(fixture.proposed).toEqual([RAISE])
    fixture.meta.clusterVersion = CLUSTER_VERSION_MAX
    upgrade.sweep()
  })

  it.each<[string, (fixture: Bench) => void, [to?: number, without?: string[]], string, RegExp]>([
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
  ])('%s is rejected', async (_what, arrange, request, code, message) => {
    arrange(fixture)
    const upgrade = fixture.upgrade()
    const rejection = expect(upgrade.raise(...request)).rejects.toMatchObject({
      code,
      outcome: 'not-applied',
      message: expect.stringMatching(message) as string,
    })
    upgrade.sweep()
    expect(fixture.proposed).toEqual([])
    await rejection
  })

  it.each<[string, (upgrade: Upgrade) => void]>([
    ['leadership is lost', () => (fixture.raft.isLeader = false)],
    ['it is not applied within 5 s', () => fixture.clock.advance(5_000)],
    ['the node stops', (upgrade) => upgrade.stop()],
  ])('has an unknown outcome when %s', async (_when, happen) => {
    const upgrade = fixture.upgrade()
    const response = upgrade.raise()
    upgrade.sweep()
    happen(upgrade)
    upgrade.sweep()
    await expect(response).rejects.toMatchObject({ code: 'LEADERSHIP_LOST', outcome: 'unknown' })
  })
})

describe('the leader raises the version automatically', () => {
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
    fixture.options = options
    fixture.runs('n2', FOUNDED_NEW)
    fixture.runs('n3', n3)
    sweep(fixture.upgrade())
    expect(fixture.proposed).toEqual(isRaised ? [RAISE] : [])
  })

  it('not in an existing cluster whose members were all replaced during an upgrade', () => {
    fixture.options = { mode: 'manual', foundedVersion: CLUSTER_VERSION_MAX }
    fixture.meta.clusterVersion = CLUSTER_VERSION_MAX - 1
    for (const name of ['n2', 'n3']) fixture.runs(name, FOUNDED_NEW)
    sweep(fixture.upgrade())
    expect(fixture.proposed).toEqual([])
  })

  it('again if the proposal was not appended', () => {
    fixture.options = { mode: 'auto', foundedVersion: 1 }
    const upgrade = fixture.upgrade()
    sweep(upgrade)
    fixture.answers[0]!({ kind: 'not-proposed', code: 'OVERLOADED', detail: '' })
    sweep(upgrade)
    expect(fixture.proposed).toEqual([RAISE, RAISE])
  })

  it('again if it is reelected in a later term', () => {
    fixture.options = { mode: 'auto', foundedVersion: 1 }
    const upgrade = fixture.upgrade()
    sweep(upgrade)
    fixture.answers[0]!({ kind: 'proposed', id: { index: 9, term: 3 } })
    sweep(upgrade)
    expect(fixture.proposed).toEqual([RAISE])
    fixture.raft.term = 5
    sweep(upgrade)
    expect(fixture.proposed).toEqual([RAISE, RAISE])
  })

  it('without a lost member that had a new data directory', () => {
    fixture.options = { mode: 'manual', foundedVersion: CLUSTER_VERSION_MAX }
    const upgrade = fixture.upgrade()
    for (const name of ['n2', 'n3']) upgrade.admits(fixture.runs(name, FOUNDED_NEW))
    fixture.hellos.delete('n3')
    sweep(upgrade)
    expect(fixture.proposed).toEqual([RAISE])
  })

  it('but not while a member is unreachable, and not on a follower', () => {
    fixture.options = { mode: 'auto', foundedVersion: CLUSTER_VERSION_MAX }
    const upgrade = fixture.upgrade()
    fixture.hellos.delete('n3')
    sweep(upgrade)
    fixture.runs('n3', NEW)
    fixture.raft.isLeader = false
    sweep(upgrade)
    expect(fixture.proposed).toEqual([])
    fixture.raft.isLeader = true
    sweep(upgrade)
    expect(fixture.proposed).toEqual([RAISE])
  })
})

it('members on the old release are admitted until the raise is proposed, and again if the leader is deposed first', () => {
  const old = fixture.runs('n3', OLD)
  const upgrade = fixture.upgrade()
  expect(upgrade.admits(old)).toBe(true)
  fixture.hellos.delete('n3')
  upgrade.raise(undefined, ['n3']).catch(() => {})
  expect([upgrade.admits(old), upgrade.admits(fixture.runs('n3', NEW))]).toEqual([false, true])
  fixture.raft.isLeader = false
  upgrade.sweep()
  expect(upgrade.admits(old)).toBe(true)
  fixture.meta.clusterVersion = CLUSTER_VERSION_MAX
  expect(upgrade.admits(old)).toBe(false)
})

describe('an operation that needs the next version', () => {
  const append = { op: 'append', key: 'k', value: Buffer.of(1), condition: NO_CONDITION } as const
  const inside = { op: 'txn', compares: [], success: [], failure: [append] } as const
  const put: ClientCommand = { ...append, op: 'put', contentType: '', wantsPrevious: false }

  it('is rejected by the leader, also inside a transaction, until the version is raised', () => {
    const upgrade = fixture.upgrade()
    const codes = (): unknown[] => [append, inside, put].map((command) => upgrade.rejection(command)?.code)
    expect(codes()).toEqual(['UPGRADE_PENDING', 'UPGRADE_PENDING', undefined])
    fixture.meta.clusterVersion = CLUSTER_VERSION_MAX
    expect(codes()).toEqual([undefined, undefined, undefined])
  })

  it('waits for a new leader that may have an unapplied raise in its log', () => {
    fixture.meta.term = 2
    expect(fixture.upgrade().rejection(append)).toMatchObject({ code: 'NO_LEADER', isRetryable: true })
  })

  it('waits for a leader that is about to raise the version', () => {
    fixture.options = { mode: 'auto', foundedVersion: 1 }
    const upgrade = fixture.upgrade()
    expect(upgrade.rejection(append)).toMatchObject({ code: 'NO_LEADER', isRetryable: true })
    fixture.runs('n3', OLD)
    expect(upgrade.rejection(append)).toMatchObject({ code: 'UPGRADE_PENDING' })
  })

  it('is rejected by a follower only if the leader cannot decode it', () => {
    Object.assign(fixture.raft, { isLeader: false, leaderId: 'n2' })
    const upgrade = fixture.upgrade()
    expect(upgrade.rejection(append)).toBeUndefined()
    fixture.runs('n2', OLD)
    expect(upgrade.rejection(append)).toMatchObject({ code: 'UPGRADE_PENDING' })
    fixture.raft.leaderId = undefined
    expect(upgrade.rejection(append)).toBeUndefined()
  })
})

describe('bootstrap', () => {
  const FRESH = { ...NEW, foundedVersion: CLUSTER_VERSION_MAX }
  beforeEach(() => {
    fixture.options = { mode: 'manual', foundedVersion: CLUSTER_VERSION_MAX }
    for (const name of ['n2', 'n3']) fixture.runs(name, FRESH)
  })

  it('lasts until the version is raised and the cluster has an instance id', () => {
    const upgrade = fixture.upgrade()
    expect(upgrade.isBootstrapping).toBe(true)
    fixture.meta.clusterVersion = CLUSTER_VERSION_MAX
    expect(upgrade.isBootstrapping).toBe(true)
    fixture.configuration.membership = { instanceId: '0'.repeat(16) }
    expect(upgrade.isBootstrapping).toBe(false)
  })

  it('does not apply to a cluster with an unfinished upgrade', () => {
    fixture.runs('n3', NEW)
    expect(fixture.upgrade().isBootstrapping).toBe(false)
  })

  it('does not wait indefinitely for a missing member', () => {
    fixture.hellos.delete('n3')
    Object.assign(fixture.raft, { leaderId: 'n1' })
    const upgrade = fixture.upgrade()
    upgrade.sweep()
    expect(upgrade.isBootstrapping).toBe(true)
    fixture.clock.advance(60_000)
    expect(upgrade.isBootstrapping).toBe(false)
  })
})

it('a value above 1 MiB needs cluster version 6', () => {
  const append = { op: 'append', key: 'a', value: Buffer.alloc(1_048_577), condition: { kind: 'none' } } as const
  const upgrade = fixture.upgrade()
  fixture.meta.clusterVersion = 5
  for (const command of [append, { op: 'txn', compares: [], success: [], failure: [append] } as const])
    expect(upgrade.rejection(command)?.code).toBe('VALUE_TOO_LARGE')
  fixture.meta.clusterVersion = 6
  expect(upgrade.rejection(append)).toBeUndefined()
})

it.each([2, 4, 6])('an upgrade of %i members needs more than half of them', async (size) => {
  const names = Array.from({ length: size }, (_, at) => `n${at + 1}`)
  const bench = new Bench()
  const upgrade = bench.upgrade(names)
  const [last, ...absent] = names.slice(size / 2)
  for (const name of names.slice(1, size / 2)) bench.runs(name, NEW)
  const rejected = upgrade.raise(2, [last, ...absent])
  upgrade.sweep()
  expect(bench.proposed).toEqual([])
  await expect(rejected).rejects.toThrow('no majority')
  bench.runs(last, NEW)
  void upgrade.raise(2, absent)
  upgrade.sweep()
  expect(bench.proposed).toEqual([{ op: 'raise-version', version: 2 }])
})
