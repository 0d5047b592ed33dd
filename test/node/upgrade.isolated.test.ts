// Cluster upgrades, with the other members faked by their hellos: which peers and commands are rejected, and when the
// cluster version is raised. The node pretends to have a version above the minimum, which `append` needs.
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { CLUSTER_VERSION_MAX, CLUSTER_VERSION_MIN } from '../../src/api/cluster-version.ts'
import { NO_CONDITION, type ClientCommand, type Command } from '../../src/api/commands.ts'
import { Upgrade, type UpgradeParts } from '../../src/node/cluster/upgrade.ts'
import type { ForwardResponse, PeerHello } from '../../src/node/ports.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

vi.mock('../../src/api/cluster-version.ts', () => ({ CLUSTER_VERSION_MIN: 9, CLUSTER_VERSION_MAX: 10 }))
vi.mock('../../src/api/replay-rules.ts', async (original) => ({ SINCE: { ...(await original()).SINCE, append: 10 } }))

const OLD = { version: '0.13.0', clusterVersionMax: CLUSTER_VERSION_MIN }
const NEW = { version: '1.0.0', clusterVersionMax: CLUSTER_VERSION_MAX }

class Bench {
  readonly clock = new VirtualClock()
  readonly raft = { isLeader: true, leaderId: 'n1' as string | undefined, term: 3 }
  readonly meta = { clusterVersion: CLUSTER_VERSION_MIN, term: 3 }
  readonly configuration = { confState: { voters: ['n1', 'n2', 'n3'], votersOutgoing: [] } }
  readonly hellos = new Map<string, PeerHello>()
  readonly proposed: Command[] = []
  /** The response to each proposal. */
  readonly answers: ((response: ForwardResponse) => void)[] = []
  readonly requestMinimum = vi.fn(async () => {})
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
      requestMinimum: this.requestMinimum,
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

describe('a requested raise', () => {
  it('needs only a majority of the voters, however many learners are lost', async () => {
    fixture.hellos.delete('n3')
    const upgrade = fixture.upgrade(['n1', 'n2', 'n3', 'learner'])
    const response = upgrade.raise(CLUSTER_VERSION_MAX, ['n3', 'learner'])
    expect(fixture.proposed).toEqual([RAISE])
    fixture.meta.clusterVersion = CLUSTER_VERSION_MAX
    upgrade.sweep()
    expect(await response).toBe(CLUSTER_VERSION_MAX)
  })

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
      /cannot be finished: n2 runs release 0\.13\.0: upgrade it\.$/,
    ],
    [
      'with a member away',
      (b) => b.hellos.delete('n3'),
      [],
      'CONFLICT',
      /n3 cannot be reached: start it .*\(--without n3\)/,
    ],
    ['without a stranger', () => {}, [10, ['n9']], 'MEMBER_NOT_FOUND', /no member named n9\.$/],
    ['without a running member', (b) => b.runs('n2', OLD), [10, ['n2']], 'CONFLICT', /^n2 is running/],
    ['without the leader', () => {}, [10, ['n1']], 'CONFLICT', /^n1 is running/],
    [
      'without a majority',
      (b) => b.hellos.clear(),
      [10, ['n2', 'n3']],
      'CONFLICT',
      /no majority of the voters supports/,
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

  const fresh = { mode: 'manual', foundedVersion: CLUSTER_VERSION_MAX }
  const auto = { mode: 'auto', foundedVersion: 1 }

  it.each([
    ['to the maximum if all data directories are new', 1, fresh, FOUNDED_NEW, [10]],
    ['to the maximum if a member of a new cluster is late', 1, fresh, undefined, [10]],
    ['to the minimum if its own directory is older', 1, { ...fresh, foundedVersion: 9 }, FOUNDED_NEW, [9]],
    ["to the minimum if another member's is older", 1, fresh, NEW, [9]],
    ['to the minimum in an old cluster, although a member is down', 6, fresh, undefined, [9]],
    ['to the minimum with --upgrade auto while a member is down', 6, auto, undefined, [9]],
    ['to the maximum with --upgrade auto', 9, auto, NEW, [10]],
    ['not with --upgrade auto while a member runs the old release', 9, auto, OLD, []],
  ])('%s', (_when, version, options, n3, expected) => {
    fixture.options = options
    fixture.meta.clusterVersion = version
    fixture.runs('n2', FOUNDED_NEW)
    if (n3 === undefined) fixture.hellos.delete('n3')
    else fixture.runs('n3', n3)
    sweep(fixture.upgrade())
    expect(fixture.proposed.map((command) => command.version)).toEqual(expected)
  })

  it('not before it has applied an entry of its term, because the log may have a version already', () => {
    fixture.options = fresh
    Object.assign(fixture.meta, { clusterVersion: 1, term: 2 })
    sweep(fixture.upgrade())
    expect(fixture.proposed).toEqual([])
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
    fixture.raft.term = fixture.meta.term = 5
    sweep(upgrade)
    expect(fixture.proposed).toEqual([RAISE, RAISE])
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

it('bootstrap lasts until the cluster has the minimum version and an instance id', () => {
  const upgrade = fixture.upgrade()
  expect(upgrade.isBootstrapping).toBe(true)
  fixture.configuration.membership = { instanceId: '0'.repeat(16) }
  expect(upgrade.isBootstrapping).toBe(false)
  fixture.meta.clusterVersion = CLUSTER_VERSION_MIN - 1
  expect(upgrade.isBootstrapping).toBe(true)
})

it('a peer below the minimum version is never admitted', () => {
  fixture.meta.clusterVersion = 1
  expect(fixture.upgrade().admits(fixture.runs('n3', { clusterVersionMax: CLUSTER_VERSION_MIN - 1 }))).toBe(false)
})

describe('a follower below the minimum version', () => {
  beforeEach(() => {
    Object.assign(fixture.raft, { isLeader: false, leaderId: 'n2' })
    fixture.meta.clusterVersion = 6
    fixture.runs('n2', OLD)
  })

  it('asks a leader of the previous release once a second, also after failures, until it has that version', async () => {
    const upgrade = fixture.upgrade()
    fixture.requestMinimum.mockRejectedValue(new Error('no'))
    for (let request = 1; request <= 5; request++) {
      sweep(upgrade)
      await new Promise(setImmediate)
      fixture.clock.advance(999)
      sweep(upgrade)
      expect(fixture.requestMinimum).toHaveBeenCalledTimes(request)
      fixture.clock.advance(1)
    }
    fixture.meta.clusterVersion = CLUSTER_VERSION_MIN
    sweep(upgrade)
    expect(fixture.requestMinimum).toHaveBeenCalledTimes(5)
  })

  it.each([
    ['a leader that raises the version itself', () => fixture.runs('n2', NEW)],
    ['while it has no leader', () => (fixture.raft.leaderId = undefined)],
  ])('does not ask %s', (_what, arrange) => {
    arrange()
    sweep(fixture.upgrade())
    expect(fixture.requestMinimum).not.toHaveBeenCalled()
  })
})

it.each([2, 4, 6])('an upgrade of %i members needs more than half of them', async (size) => {
  const names = Array.from({ length: size }, (_, at) => `n${at + 1}`)
  const bench = new Bench()
  bench.configuration.confState.voters = names
  const upgrade = bench.upgrade(names)
  const [last, ...absent] = names.slice(size / 2)
  for (const name of names.slice(1, size / 2)) bench.runs(name, NEW)
  const rejected = upgrade.raise(10, [last, ...absent])
  upgrade.sweep()
  expect(bench.proposed).toEqual([])
  await expect(rejected).rejects.toThrow('no majority')
  bench.runs(last, NEW)
  void upgrade.raise(10, absent)
  upgrade.sweep()
  expect(bench.proposed).toEqual([{ op: 'raise-version', version: 10 }])
})
