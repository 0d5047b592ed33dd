// The leadership policy and the fitness of voters, for a scripted leader n1 with the voters n2 and n3.
import { describe, expect, it } from 'vitest'
import { LeaderFitness } from '../../src/node/cluster/leader-fitness.ts'
import { LeadershipPolicy } from '../../src/node/cluster/leadership-policy.ts'
import { PeerHealth } from '../../src/node/members/peer-health.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

const SWEEP_MS = 50
const PEER = { kind: 'replicate', matchIndex: 9, nextIndex: 10, isActive: true, isSpaceLow: false, silentTicks: 0 }
const REPORT = { isProgressing: true, syncMs: 1, couldLead: ['n1', 'n2', 'n3'] }

class Leader {
  readonly clock = new VirtualClock()
  readonly space = { level: 'enough', sinceMs: -Infinity }
  readonly health = { isProgressing: true, isSlow: false, isStateStalled: false }
  readonly driver = { isActive: true, requestTurn() {} }
  readonly peers = { n2: { id: 'n2', ...PEER }, n3: { id: 'n3', ...PEER } }
  /** Without a report, a request times out. */
  readonly reports = { n2: { ...REPORT }, n3: { ...REPORT } }
  readonly ranks = { n2: 0, n3: 1 }
  readonly offers: { to: string; atMs: number }[] = []
  readonly warnings: string[] = []
  isStopping = false
  pendingProbes = 0
  /** No transfer succeeds unless the test elects its target. */
  readonly raft = {
    id: 'n1',
    term: 1,
    leaderId: 'n1',
    commitIndex: 9,
    lastIndex: 9,
    timeoutTicks: 30,
    isTransferring: false,
    hasQuorumSpace: true,
    confState: { voters: ['n1', 'n2', 'n3'], votersOutgoing: [] },
    get isLeader() {
      return this.leaderId === 'n1'
    },
    status: () => ({ peers: this.raft.isLeader ? Object.values(this.peers) : [] }),
    transferLeadership: (to) => {
      this.offers.push({ to, atMs: this.clock.now() })
      this.raft.isTransferring = true
      this.clock.after(300, () => (this.raft.isTransferring = false))
      return { kind: 'accepted', to }
    },
  }
  readonly #peerHealth = new PeerHealth(this.raft, this.clock, { tickMs: 10, electionTimeoutMs: 300 })
  readonly fitness: LeaderFitness
  readonly policy: LeadershipPolicy

  constructor(rank?: number) {
    const parts = {
      // oxlint-disable-next-line no-misused-spread -- only the fields are needed
      ...this,
      peers: this.#peerHealth,
      transport: {
        control: (...request) => this.#control(...request),
        hello: (id) => ({ leaderRank: this.ranks[id] }),
      },
      roster: { nameOf: (id) => id },
      logger: { info() {}, warn: (_, message) => this.warnings.push(message) },
      isStopping: () => this.isStopping,
    }
    this.fitness = new LeaderFitness(parts)
    this.policy = new LeadershipPolicy(Object.assign(parts, { fitness: this.fitness, rank }))
    this.policy.onRoleChange()
  }

  /** The report describes the member at the time of the request. */
  #control(id, _kind, _body, timeoutMs): Promise<unknown> {
    const report = structuredClone(this.reports[id])
    this.pendingProbes++
    return new Promise((resolve, reject) =>
      this.clock.after(report === undefined ? timeoutMs : 2 * SWEEP_MS, () => {
        this.pendingProbes--
        if (report === undefined) reject(new Error('timed out'))
        else resolve(report)
      }),
    )
  }

  get targets(): string[] {
    return this.offers.map(({ to }) => to)
  }

  setSpace(level: string): void {
    Object.assign(this.space, { level, sinceMs: this.clock.now() })
  }

  elect(leaderId: string): void {
    Object.assign(this.raft, { leaderId, term: this.raft.term + 1, isTransferring: false })
    this.policy.onRoleChange()
  }

  async advance(ms: number, isDone = () => false): Promise<void> {
    for (let passedMs = 0; passedMs < ms && !isDone(); passedMs += SWEEP_MS) {
      this.clock.advance(SWEEP_MS)
      await this.clock.drain()
      this.#peerHealth.observe()
      void this.policy.check()
    }
  }

  /** Resolves with the time until the next offer. */
  async nextOffer(withinMs: number): Promise<number> {
    const count = this.offers.length
    const startMs = this.clock.now()
    await this.advance(withinMs, () => this.offers.length > count)
    expect(this.offers).toHaveLength(count + 1)
    return this.clock.now() - startMs
  }
}

/** How each reason begins and ends, and the time within which a fit voter then gets an offer. */
const REASONS = {
  'stalled-state': {
    begin: (leader) => (leader.health.isStateStalled = true),
    end: (leader) => (leader.health.isStateStalled = false),
    offerMs: 1_000,
  },
  'low-space': {
    begin: (leader) => leader.setSpace('low'),
    end: (leader) => leader.setSpace('enough'),
    offerMs: 2_000,
  },
  zone: {
    rank: 1,
    begin: (leader) => (leader.isStopping = false),
    end: (leader) => (leader.isStopping = true),
    offerMs: 32_000,
  },
}

function leaderWith(reason: string): Leader {
  const leader = new Leader(REASONS[reason].rank)
  REASONS[reason].begin(leader)
  return leader
}

const setPeers = (leader, facts): void => Object.values(leader.peers).forEach((peer) => Object.assign(peer, facts))
const setReports = (leader, report): void => void Object.assign(leader.reports, { n2: report, n3: report })

describe.each(Object.keys(REASONS))('a search for the reason %s', (reason) => {
  const { begin, end, offerMs } = REASONS[reason]

  /** Stops while the check that would make the first offer waits for its responses. */
  async function atLastProbe(): Promise<Leader> {
    const untilOfferMs = await leaderWith(reason).nextOffer(offerMs)
    const leader = leaderWith(reason)
    await leader.advance(untilOfferMs - SWEEP_MS)
    expect([leader.pendingProbes > 0, leader.offers]).toEqual([true, []])
    return leader
  }

  it.each([
    ['the reason ends', end, begin],
    ['another member is elected', (leader) => leader.elect('n3'), (leader) => leader.elect('n1')],
    ['the node fails', ({ driver }) => (driver.isActive = false), ({ driver }) => (driver.isActive = true)],
    ['a transfer starts', ({ raft }) => (raft.isTransferring = true), ({ raft }) => (raft.isTransferring = false)],
    ['the voters fail', (leader) => setPeers(leader, { silentTicks: 99 }), (leader) => setPeers(leader, PEER)],
    [
      'the voters lose their states',
      (leader) => setPeers(leader, { isStateless: true }),
      (leader) => setPeers(leader, { isStateless: false }),
    ],
    [
      'the voters are demoted',
      ({ raft }) => raft.confState.voters.splice(1),
      ({ raft }) => raft.confState.voters.push('n2', 'n3'),
    ],
  ])('makes no offer if %s during a probe, and continues afterwards', async (_, interrupt, resume) => {
    const leader = await atLastProbe()
    interrupt(leader)
    await leader.advance(5_000)
    expect(leader.offers).toEqual([])
    resume(leader)
    await leader.nextOffer(offerMs)
  })

  it('does not use a report from an earlier term', async () => {
    const leader = await atLastProbe()
    leader.elect('n1')
    setReports(leader, { ...REPORT, isProgressing: false, couldLead: [] })
    await leader.advance(2 * offerMs)
    expect(leader.offers).toEqual([])
  })

  it.each([
    ['do not respond', undefined],
    ['send invalid reports', { isProgressing: 'yes' }],
    ['make no progress', { ...REPORT, isProgressing: false, couldLead: [] }],
  ])('continues for as long as the voters %s, with one round of probes at a time', async (_, report) => {
    const leader = leaderWith(reason)
    setReports(leader, report)
    await leader.advance(120_000, () => leader.pendingProbes > 2)
    expect([leader.pendingProbes <= 2, leader.offers]).toEqual([true, []])
    setReports(leader, REPORT)
    await leader.nextOffer(offerMs + 2_000)
  })
})

describe('a leader with a fault', () => {
  it.each(['stalled-state', 'low-space'])('tries the voters in turn while its transfers fail (%s)', async (reason) => {
    const leader = leaderWith(reason)
    await leader.nextOffer(2_000)
    for (let retry = 0; retry < 9; retry++) expect(await leader.nextOffer(11_000)).toBeGreaterThanOrEqual(10_000)
    expect(leader.targets.join('')).toBe('n2n3'.repeat(5))
    leader.elect('n1')
    await leader.nextOffer(500)
  })

  it('waits until members on the same disk have had time to report the shortage', async () => {
    expect(await leaderWith('low-space').nextOffer(1_200)).toBeGreaterThanOrEqual(1_000)
  })

  it('prefers a voter with space if it is stalled, but also accepts one without', async () => {
    const leader = leaderWith('stalled-state')
    leader.peers.n2.isSpaceLow = true
    await leader.nextOffer(1_000)
    leader.peers.n3.silentTicks = 99
    await leader.nextOffer(11_000)
    expect(leader.targets).toEqual(['n3', 'n2'])
  })

  it('ignores the zones', async () => {
    const leader = new Leader(1)
    await leader.advance(5_000)
    leader.peers.n2.isSpaceLow = true
    leader.setSpace('low')
    await leader.nextOffer(2_000)
    expect(leader.targets).toEqual(['n3'])
  })

  it('expects a transfer for only a few seconds in each term, even if it also stalls', async () => {
    const leader = new Leader(1)
    await leader.advance(5_000)
    leader.setSpace('low')
    await leader.advance(2_950)
    expect(leader.policy.isTransferExpected).toBe(true)
    leader.health.isStateStalled = true
    await leader.advance(SWEEP_MS)
    expect(leader.policy.isTransferExpected).toBe(false)
    leader.elect('n1')
    expect(leader.policy.isTransferExpected).toBe(true)
  })
})

describe('a leader outside the preferred zone', () => {
  it('doubles its wait after each failed transfer, up to 32 minutes, and never gives up', async () => {
    const leader = leaderWith('zone')
    const minutes = []
    for (let offer = 0; offer < 8; offer++) minutes.push(Math.round((await leader.nextOffer(2_000_000)) / 30_000) / 2)
    expect(minutes).toEqual([0.5, 1, 2, 4, 8, 16, 32, 32])
    expect(leader.warnings).toHaveLength(7)
  })

  it.each([
    ['n2', 0],
    ['n3', 1],
  ])('counts the offer to n2 by its outcome if %s is elected', async (winner, failures) => {
    const leader = leaderWith('zone')
    await leader.nextOffer(32_000)
    leader.elect(undefined)
    await leader.advance(1_000)
    leader.elect(winner)
    await leader.advance(1_000)
    expect(leader.warnings).toHaveLength(failures)
  })

  it('starts the wait again after a single failed check', async () => {
    const leader = leaderWith('zone')
    await leader.advance(25_000)
    leader.peers.n2.isSpaceLow = true
    await leader.advance(1_500)
    leader.peers.n2.isSpaceLow = false
    expect(await leader.nextOffer(32_000)).toBeGreaterThanOrEqual(30_000)
  })

  it('waits without a penalty while a transfer would block writes', async () => {
    const leader = leaderWith('zone')
    for (let step = 0; step < 800; step++) {
      leader.peers.n2.matchIndex = Math.max(9, ++leader.raft.commitIndex - 10)
      await leader.advance(SWEEP_MS)
    }
    expect([leader.offers, leader.policy.zoneObstacles().n2]).toEqual([[], expect.stringContaining('lags by')])
    leader.peers.n2.matchIndex = leader.raft.commitIndex
    await leader.nextOffer(1_500)
  })

  it.each([
    ['must stay healthy for another 26 s', 5_000, () => {}],
    ['is unreachable', 5_000, ({ peers }) => (peers.n2.silentTicks = 99)],
    ['is behind: it needs a snapshot', 5_000, ({ peers }) => (peers.n2.kind = 'snapshot')],
    ['is low on disk space', 5_000, ({ peers }) => (peers.n2.isSpaceLow = true)],
    ['has not caught up: it lags by more than the 1000 ms', 5_000, ({ peers }) => (peers.n2.matchIndex = 8)],
    ['responds too slowly', 5_000, ({ reports }) => delete reports.n2],
    ['is slow or about to stop', 5_000, ({ reports }) => (reports.n2.couldLead = [])],
    ['does not reach n3', 5_000, ({ reports }) => (reports.n2.couldLead = ['n1'])],
    ['has no better rank', 5_000, ({ ranks }) => delete ranks.n2],
    ['must wait until the leader has sent a snapshot', 35_000, ({ peers }) => (peers.n3.kind = 'snapshot')],
    ['must wait until the voters have changed', 35_000, ({ raft }) => raft.confState.votersOutgoing.push('n1')],
  ])('explains that the voter %s', async (obstacle, ms, change) => {
    const leader = leaderWith('zone')
    change(leader)
    await leader.advance(ms)
    expect([leader.offers, leader.policy.zoneObstacles().n2]).toEqual([[], expect.stringContaining(obstacle)])
  })

  it.each([0, undefined])('is not one with the rank %s', async (rank) => {
    const leader = new Leader(rank)
    await leader.advance(35_000)
    expect([leader.offers, leader.policy.zoneObstacles()]).toEqual([[], undefined])
  })
})

it.each([
  ['the best zone', {}, { matchIndex: 12 }, 'n2'],
  ['enough space', { isSpaceLow: true }, {}, 'n3'],
  ['a state', { isStateless: true }, {}, 'n3'],
  ['all committed entries', { matchIndex: 8 }, {}, 'n3'],
  ['a recent response', { silentTicks: 99 }, { silentTicks: 99 }, undefined],
])('the successor of a leader that stops has %s', (_, n2, n3, successor) => {
  const { peers, fitness } = new Leader()
  Object.assign(peers.n2, n2)
  Object.assign(peers.n3, n3)
  expect(fitness.successor()).toBe(successor)
})

it('a voter that has acknowledged nothing in this term is no successor, even if nothing is committed', () => {
  const leader = new Leader()
  leader.raft.commitIndex = 0
  setPeers(leader, { matchIndex: 0 })
  expect(leader.fitness.successor()).toBeUndefined()
})

function start(report) {
  const leader = new Leader()
  leader.reports.n2 = report
  const wait = { leader, isWanted: true, outcome: 'pending' }
  void leader.fitness.awaitTarget('n2', () => wait.isWanted).then((obstacle) => (wait.outcome = obstacle))
  return wait
}

describe('the wait for the target of a request', () => {
  const BEHIND = { ...REPORT, isProgressing: false }

  // A round consists of a probe of two sweeps and a pause of one.
  it.each([1, 2, 3, 4, 5, 6])('ends if it is no longer wanted after %i sweeps', async (sweeps) => {
    const wait = start(BEHIND)
    await wait.leader.advance(sweeps * SWEEP_MS)
    wait.isWanted = false
    await wait.leader.advance(3 * SWEEP_MS)
    expect(wait.outcome).toBeUndefined()
  })

  it('judges the target after its response', async () => {
    const wait = start(REPORT)
    await wait.leader.advance(SWEEP_MS)
    wait.leader.peers.n2.silentTicks = 99
    await wait.leader.advance(4_200)
    expect(wait.outcome).toBe('is unreachable')
  })

  it('outlasts many rounds in which the target is behind', async () => {
    const wait = start(BEHIND)
    await wait.leader.advance(3_500)
    expect(wait.outcome).toBe('pending')
    wait.leader.reports.n2 = REPORT
    await wait.leader.advance(300)
    expect(wait.outcome).toBeUndefined()
  })

  it.each([
    [undefined, 'responds too slowly'],
    [BEHIND, 'has not caught up: it has not applied recent entries'],
  ])('names the obstacle if the first report is %j, and no other follows', async (report, obstacle) => {
    const wait = start(report)
    delete wait.leader.reports.n2
    await wait.leader.advance(4_200)
    expect(wait.outcome).toBe(obstacle)
  })
})
