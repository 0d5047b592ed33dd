// A member that responds but is behind adds no failure tolerance, takes no requested transfer, and ends its streams.
import { afterEach, describe, expect, it, vi } from 'vitest'
import { STALL_MS } from '../../src/node/limits.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

let cluster: MemoryCluster
let writes

afterEach(() => cluster.close())

async function start(options = {}) {
  cluster = await MemoryCluster.started(3, options)
  await cluster.mustPut(cluster.leader, 'k', 'first')
  await cluster.advance(1_000)
  writes = []
  return { leader: cluster.leader, far: cluster.followers[0], other: cluster.followers[1] }
}

const commitIndex = () => Math.max(...[...cluster.nodes.values()].map((node) => node.status().commitIndex))
const leading = () => [...cluster.nodes].find(([, node]) => node.status().role === 'leader')?.[0]

/** Writes ten times a second. Resolves with the longest time without a commit. */
async function write(ms, isDone = () => false) {
  let [pauseMs, longestMs] = [0, 0]
  for (let at = 0; at < ms && !isDone(); at += 100) {
    const before = commitIndex()
    writes.push(cluster.put(leading() ?? 'n1', 'k', String(at)))
    await cluster.advance(100)
    pauseMs = commitIndex() > before ? 0 : pauseMs + 100
    longestMs = Math.max(longestMs, pauseMs)
  }
  return longestMs
}

/** Appends reach the member this much later, as on a link with a backlog. Heartbeats pass. */
function delayAppends(name, ms) {
  const driver = cluster.node(name).$driver
  const receive = driver.onMessage.bind(driver)
  const spy = vi.spyOn(driver, 'onMessage').mockImplementation((message) => {
    if (message.type === 'append-entries') cluster.clock.after(ms, () => receive(message))
    else receive(message)
  })
  return () => spy.mockRestore()
}

/** Applying an entry takes three times as long as `write` needs for one. */
function slowApply(name) {
  const store = cluster.states.get(name).current
  let paidIndex = 0
  vi.spyOn(store, 'room').mockImplementation(() => {
    if (paidIndex === store.meta.index) return undefined
    paidIndex = store.meta.index
    return new Promise((resolve) => cluster.clock.after(300, resolve))
  })
}

async function view() {
  const { tolerance, members } = await cluster.settled(cluster.node(cluster.leader).cluster())
  return [tolerance, members.filter(({ behind }) => behind).map(({ name }) => name)]
}

async function transfer(through, to) {
  let result
  const request = cluster.node(through).transferLeadership(to)
  request.then(
    () => (result = 'done'),
    ({ code, outcome, message }) => (result = `${code} ${outcome} ${message}`),
  )
  const pauseMs = await write(12_000, () => result !== undefined)
  return { result, pauseMs }
}

describe('the failure tolerance', () => {
  it.each([
    [STALL_MS - 400, false],
    [STALL_MS + 400, true],
  ])('with a voter that stores entries %i ms late (behind: %s)', async (ms, isBehind) => {
    const { leader, far } = await start()
    const end = delayAppends(far, ms)
    await write(2 * STALL_MS + 2_000)
    expect(await view()).toEqual(isBehind ? [0, [far]] : [1, []])
    const unchanged = cluster.node(leader).changeMembers({ action: 'promote', names: [far] }, 5_000)
    expect(await cluster.settled(unchanged)).toEqual({ voters: 3, tolerance: isBehind ? 0 : 1 })
    end()
    await cluster.advance(ms + 1_000)
    expect(await view()).toEqual([1, []])
  })

  it('omits a voter as soon as it needs a snapshot, which also rules out a transfer', async () => {
    const { leader, far } = await start({ logRetention: { retainBytes: 4_000, retainEntries: 20 } })
    cluster.isolate(far)
    for (let at = 0; at < 60; at++) await cluster.mustPut(leader, 'k', `value ${at}`)
    await cluster.advance(500)
    const spy = vi.spyOn(cluster.node(far).$driver, 'onSnapshot').mockReturnValue(new Promise(() => {}))
    cluster.rejoin(far)
    await cluster.until(() => spy.mock.calls.length > 0)
    await cluster.advance(100)
    expect(await view()).toEqual([0, [far]])
    expect(await transfer(leader, far)).toEqual({ result: expect.stringContaining('needs a snapshot'), pauseMs: 0 })
  })

  it('omits a voter that lags as soon as it has responded to a new leader', async () => {
    const { leader, far, other } = await start()
    const driver = cluster.node(far).$driver
    const receive = driver.onMessage.bind(driver)
    // As on a thin link, empty appends arrive and entries do not.
    vi.spyOn(driver, 'onMessage').mockImplementation((message) => {
      if (message.from === cluster.idOf(leader) ? message.type !== 'append-entries' : !message.entries?.length)
        receive(message)
    })
    await write(STALL_MS + 1_000)
    await transfer(leader, other)
    await cluster.advance(300)
    expect(await view()).toEqual([0, [far]])
  })

  it('counts every voter that a new leader has heard from', async () => {
    const { leader, far, other } = await start()
    delayAppends(other, 2_000)
    await write(STALL_MS + 1_000)
    await transfer(leader, far)
    await cluster.advance(200)
    expect(await view()).toEqual([1, []])
  })
})

describe.each(['leader', 'other'])('a transfer that is requested through the %s node', (through) => {
  it.each([
    ['lags by more than the', (name) => delayAppends(name, 600)],
    ['has not applied recent entries', slowApply],
    ['is unreachable', (name) => cluster.isolate(name)],
  ])('blocks no write if its target %s', async (reason, fault) => {
    const members = await start()
    fault(members.far)
    await write(8_000)
    const { result, pauseMs } = await transfer(members[through], members.far)
    expect(result).toMatch(new RegExp(`^CONFLICT not-applied .*${members.far} .*${reason}`))
    expect([pauseMs, leading()]).toEqual([0, members.leader])
  })

  it('starts once its target has caught up', async () => {
    const members = await start()
    const end = delayAppends(members.far, 2_000)
    await write(4_000)
    cluster.clock.after(1_000, end)
    const { result, pauseMs } = await transfer(members[through], members.far)
    expect([result, cluster.leader]).toEqual(['done', members.far])
    expect(pauseMs).toBeLessThanOrEqual(100)
  })

  it.each([1, 1_000])('reaches a distant target with syncs of %i ms, and no write fails', async (syncMs) => {
    const members = await start()
    const far = cluster.idOf(members.far)
    cluster.delayOf = ({ from, to }) => (from === far || to === far ? 75 : 0)
    cluster.disk(members.far).latencyMs = () => syncMs
    await write(10_000)
    expect([(await transfer(members[through], members.far)).result, cluster.leader]).toEqual(['done', members.far])
    await cluster.until(() => writes.every(({ answer }) => answer !== undefined))
    expect(writes.filter(({ answer }) => answer instanceof Error)).toEqual([])
  })
})

it('a new leader does not hand over to a member that lagged before', async () => {
  const { leader, far, other } = await start()
  delayAppends(far, 6_000)
  await write(7_000)
  await transfer(leader, other)
  expect(await transfer(other, far)).toEqual({ result: expect.stringContaining('lags by'), pauseMs: 0 })
})

it('a waiting transfer can be retried if another one overtakes it', async () => {
  const { leader, far, other } = await start()
  delayAppends(far, 2_000)
  await write(3_000)
  cluster.clock.after(500, () => void cluster.node(leader).transferLeadership(other))
  expect((await transfer(leader, far)).result).toMatch(/^NO_LEADER not-applied/)
})

it('a leader whose apply is slow too hands over on request', async () => {
  const { leader, far } = await start()
  for (const name of cluster.nodes.keys()) slowApply(name)
  await write(8_000)
  expect((await transfer(leader, far)).result).toBe('done')
})

it('a leader that is removed hands over to the best voter, even if that one lags', async () => {
  const { leader, far, other } = await start()
  for (const name of [far, other]) slowApply(name)
  await write(7_000)
  cluster
    .node(leader)
    .changeMembers({ action: 'demote', names: [leader] }, 5_000)
    .catch(() => {})
  await cluster.until(() => [far, other].includes(cluster.leader), 1_000)
})

it('only a follower lags, and only once its state is 8 s old', async () => {
  const { leader, far, other } = await start()
  for (const name of [leader, far]) slowApply(name)
  const lagging = () => [leader, far, other].map((name) => cluster.node(name).nodeInfo().isLagging)
  await write(10_000)
  expect(lagging()).toEqual([false, false, false])
  await write(4_000)
  expect(lagging()).toEqual([false, true, false])
})
