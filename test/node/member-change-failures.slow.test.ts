// Membership changes just after a member has failed, while it still counts as alive. They are rejected or withdrawn,
// and writes continue.
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { MemoryCluster } from '../support/memory-cluster.ts'

const ELECTION_TIMEOUT_MS = 300

let cluster: MemoryCluster
let leader: string
/** The follower that fails and the one that stays up. */
let [failing, other]: string[] = []
let lines: string[]

beforeEach(async () => {
  lines = []
  const note = (_fields: object, message: string) => void lines.push(message)
  const logger = { debug() {}, info: note, warn: note, error: note }
  cluster = await MemoryCluster.started(3, { logger })
  await cluster.advance(1_000)
  leader = cluster.leader!
  ;[failing, other] = cluster.followers
})
afterEach(() => cluster?.close())

const given = (change, timeoutMs = 5_000) =>
  cluster
    .node(leader)
    .changeMembers(change, timeoutMs)
    .catch((error: unknown) => error)
const order = (change) => cluster.settled(given(change))
const statusOf = () => cluster.settled(cluster.node(leader).cluster())
const votersOf = async () => {
  const { members } = await statusOf()
  return members.filter(({ kind }) => kind === 'voter').map(({ name }) => name)
}
const mustWrite = () => cluster.mustPut(leader, 'k', 'v')

/** Its disk hangs but it still answers heartbeats, so the change is proposed and then waits for it. */
const beginHopeless = async () => {
  cluster.disk(failing!).appends.shut()
  const response = given({ action: 'remove', names: [other] })
  await cluster.until(() => cluster.node(leader).status().change !== undefined)
  return { answer: response }
}

describe('a member has crashed, and the leader does not know yet', () => {
  it('another member cannot be removed, and the error names the unresponsive one and the remedy', async () => {
    cluster.crash(failing!)
    expect(await order({ action: 'remove', names: [other] })).toMatchObject({
      code: 'WOULD_LOSE_QUORUM',
      outcome: 'not-applied',
      isRetryable: true,
      message: expect.stringMatching(new RegExp(`Not responding: ${failing} .*Start it and retry`)),
    })
    await mustWrite()
    expect(await votersOf()).toEqual(['n1', 'n2', 'n3'])
  })

  it('the leader does not transfer leadership for its own removal, which would be rejected', async () => {
    cluster.crash(failing!)
    expect(await order({ action: 'remove', names: [leader] })).toMatchObject({ code: 'WOULD_LOSE_QUORUM' })
    expect(cluster.node(leader).status()).toMatchObject({ role: 'leader' })
  })

  it('it can be replaced immediately, without being reported as responsive', async () => {
    cluster.crash(failing!)
    expect(await order({ action: 'replace', names: [failing], by: 'n9' })).toMatchObject({ voters: 3 })
  })

  it('it can be removed immediately', async () => {
    cluster.crash(failing!)
    expect(await order({ action: 'remove', names: [failing] })).toEqual({ voters: 2, tolerance: 0 })
    await mustWrite()
  })

  it('a crashed standby is not promoted', async () => {
    await order({ action: 'demote', names: [failing] })
    cluster.crash(failing!)
    expect(await order({ action: 'promote', names: [failing] })).toMatchObject({ code: 'NOT_CAUGHT_UP' })
    await mustWrite()
  })
})

describe('a new voter fails after responding to the probe', () => {
  it('the change is withdrawn, the request reports that, and the next one succeeds', async () => {
    const { answer: response } = await beginHopeless()
    expect((await statusOf()).change).toMatch(new RegExp(`${failing} has not\\. .*quorate member cancel`))
    const write = cluster.put(leader, 'k', 'v')
    const startedMs = cluster.clock.now()
    expect(await cluster.settled(response)).toMatchObject({
      code: 'WOULD_LOSE_QUORUM',
      outcome: 'not-applied',
      message: expect.stringContaining(`${failing} did not store it in time`),
    })
    expect(cluster.clock.now() - startedMs).toBeLessThan(3 * ELECTION_TIMEOUT_MS)
    expect(await cluster.answer(write)).toMatchObject({ kind: 'put' })
    expect(lines.filter((line) => line.startsWith('the membership change was withdrawn'))).toHaveLength(1)
    expect(cluster.node(leader).status()).not.toHaveProperty('change')
    expect(await votersOf()).toEqual(['n1', 'n2', 'n3'])

    cluster.disk(failing!).appends.open()
    await cluster.advance(ELECTION_TIMEOUT_MS)
    expect(await order({ action: 'remove', names: [other] })).toEqual({ voters: 2, tolerance: 0 })
  })

  it('an operator can cancel it immediately, and repeatedly', async () => {
    const { answer: response } = await beginHopeless()
    const startedMs = cluster.clock.now()
    expect(await order({ action: 'cancel', names: [] })).toMatchObject({ voters: 3 })
    expect(cluster.clock.now() - startedMs).toBeLessThan(ELECTION_TIMEOUT_MS)
    expect(await cluster.settled(response)).toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining('an operator cancelled it'),
    })
    expect(await order({ action: 'cancel', names: [] })).toMatchObject({ voters: 3 })
    await mustWrite()
  })

  it('a committed change cannot be cancelled', async () => {
    const response = given({ action: 'remove', names: [other] })
    // Both majorities have persisted it, and it is about to take effect.
    await cluster.until(() => / to n\d, n\d$/.test(cluster.node(leader).status().change ?? ''))
    expect(await order({ action: 'cancel', names: [] })).toMatchObject({ code: 'CONFLICT', outcome: 'not-applied' })
    expect(await cluster.settled(response)).toEqual({ voters: 2, tolerance: 0 })
  })

  it('cancelling does not affect requests that have not started', async () => {
    const responses = [given({ action: 'remove', names: [other] }), given({ action: 'cancel', names: [] })]
    expect(await cluster.settled(Promise.all(responses))).toMatchObject([{ voters: 2 }, { voters: 3 }])
  })
})

it('a member can be demoted, promoted and demoted again', async () => {
  const found = []
  for (const action of ['demote', 'promote', 'demote', 'promote']) {
    expect(await order({ action, names: [other] })).toMatchObject({ voters: action === 'demote' ? 2 : 3 })
    // A demoted member is never promoted automatically.
    await cluster.advance(12_000)
    const { members } = await statusOf()
    const { kind, standby } = members.find(({ name }) => name === other)!
    found.push([kind, standby])
  }
  expect(found).toEqual([
    ['learner', true],
    ['voter', false],
    ['learner', true],
    ['voter', false],
  ])
})

it('no change is made while round trips exceed the election timeout, and the error names the remedy', async () => {
  const remove = { action: 'remove', names: [other] }
  // A gradual increase leaves no gap between heartbeats, so the leader stays in place.
  for (; 2 * cluster.latencyMs <= ELECTION_TIMEOUT_MS + 20; cluster.latencyMs += 10) await cluster.advance(500)
  const { term } = cluster.node(leader).status()
  expect(await cluster.settled(given(remove, 20_000))).toMatchObject({
    code: 'CHANGE_IN_PROGRESS',
    message: expect.stringContaining('--election-timeout-ms'),
  })
  expect(cluster.node(leader).status()).toMatchObject({ role: 'leader', term })
  await cluster.mustPut(leader, 'key', 'writes continue')
  for (; cluster.latencyMs > 10; cluster.latencyMs -= 10) await cluster.advance(500)
  expect(await order(remove)).toMatchObject({ voters: 2 })
})

it('a learner whose promotion was overwritten leads briefly if no voter can win, and no write is lost', async () => {
  await cluster.close()
  cluster = await MemoryCluster.started(4)
  leader = cluster.leader!
  const [learner] = cluster.followers
  await order({ action: 'demote', names: [learner] })
  await mustWrite()

  // Only the first leader stores the promotion, and only the learner receives the no-op of the second.
  const isPromoting = () => cluster.nodes.get(leader)?.status().change !== undefined
  cluster.isHeld = ({ from }) => from === cluster.idOf(leader) && isPromoting()
  void given({ action: 'promote', names: [learner] })
  await cluster.until(isPromoting)
  await cluster.advance(50)
  cluster.crash(leader)
  const leading = () => [...cluster.nodes.values()].map((node) => node.status()).find(({ role }) => role === 'leader')
  cluster.isHeld = ({ from, to }) => from === leading()?.id && to !== cluster.idOf(learner)
  await cluster.until(() => leading() !== undefined)
  await cluster.advance(50)
  cluster.crash(leading()!.name)

  const leaders = new Set()
  cluster.isHeld = () => (leaders.add(leading()?.name), false)
  await cluster.start(leader)
  await cluster.until(() => cluster.leader !== undefined && cluster.leader !== learner)
  expect(leaders).toContain(learner)
  expect(await cluster.mustGet(learner, 'k')).toBe('v')
  await cluster.mustPut(learner, 'k', 'later')
  expect([cluster.node(learner).status().role, cluster.failures.size]).toEqual(['learner', 0])
})
