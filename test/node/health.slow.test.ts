// Readiness follows progress: a node that cannot serve is not ready and names the cause, and a slow node stays ready.
import { afterEach, describe, expect, it, vi } from 'vitest'
import { Prng } from '../../src/lib/prng.ts'
import { STALL_MS } from '../../src/node/limits.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { seedsOr } from '../support/seed.ts'

let cluster: MemoryCluster

afterEach(async () => {
  await cluster?.close()
})

const readiness = (name) => cluster.node(name).readiness()
const names = () => [...cluster.nodes.keys()]
const allReady = () => names().every((name) => readiness(name).ok)

async function start(size = 3, options = {}) {
  cluster = await MemoryCluster.started(size, options)
  await cluster.mustPut(cluster.leader, 'k', 'first')
  await cluster.until(allReady)
  return { leader: cluster.leader, follower: cluster.followers[0], other: cluster.followers[1] }
}

/** Waits until the node has stalled, and returns the reason. */
async function stalled(name) {
  await cluster.until(() => readiness(name).checks.progress !== 'ok', STALL_MS + 2_000)
  expect(readiness(name).ok).toBe(false)
  return readiness(name).checks.progress
}

async function expectRecovery() {
  await cluster.until(allReady, 2_000)
  for (const name of names()) {
    await cluster.mustPut(name, 'k', name)
    expect(await cluster.mustGet(name, 'k')).toBe(name)
  }
}

/** Writes five times a second through `writer`, and returns each node's changes of readiness. */
async function changesUnderLoad(writer, ms) {
  const changes = Object.fromEntries(names().map((name) => [name, []]))
  for (let at = 0; at < ms; at += 200) {
    cluster.put(writer, 'k', String(at))
    await cluster.advance(200)
    for (const [name, seen] of Object.entries(changes))
      if (readiness(name).ok !== (seen.at(-1) ?? true)) seen.push(readiness(name).ok)
  }
  return changes
}

/** Each fault returns a function that ends it. */
const FAULTS = {
  log(name) {
    cluster.disk(name).appends.shut()
    return () => cluster.disk(name).appends.open()
  },
  state(name) {
    cluster.disk(name).stateWork.shut()
    // The hang begins with the next batch, which a light load would postpone.
    cluster.clock.after(300, () => void cluster.states.get(name).current.drain())
    return () => cluster.disk(name).stateWork.open()
  },
  apply(name) {
    const gate = Promise.withResolvers()
    const room = vi.spyOn(cluster.states.get(name).current, 'room').mockReturnValue(gate.promise)
    return () => {
      room.mockRestore()
      gate.resolve()
    }
  },
  appends(name) {
    const driver = cluster.node(name).$driver
    const receive = driver.onMessage.bind(driver)
    const spy = vi.spyOn(driver, 'onMessage').mockImplementation((message) => {
      if (message.type !== 'append-entries') receive(message)
    })
    return () => spy.mockRestore()
  },
}

const NO_CHANGES = { n1: [], n2: [], n3: [] }

describe('a node is not ready until the cause ends', () => {
  it.each([
    ['a follower', 3, 'follower'],
    ['a leader', 3, 'leader'],
    ['a single node', 1, 'leader'],
  ])('if the log of %s hangs', async (_, size, role) => {
    const nodes = await start(size)
    const hung = nodes[role]
    cluster.disk(hung).appends.shut()
    cluster.put(nodes.leader, 'k', 'second')
    expect(await stalled(hung)).toMatch(/log has been waiting for the disk/)
    expect(names().filter((name) => !readiness(name).ok)).toEqual([hung])
    cluster.disk(hung).appends.open()
    await expectRecovery()
  })

  it('if its state database hangs', async () => {
    const { leader, follower } = await start()
    FAULTS.state(follower)
    cluster.put(leader, 'k', 'second')
    expect(await stalled(follower)).toMatch(/state database has been waiting for the disk/)
    cluster.disk(follower).stateWork.open()
    await expectRecovery()
  })

  it.each([
    ['apply is stuck', 'apply', /applying one entry has taken/],
    ['it receives heartbeats but no entries', 'appends', /behind the cluster, because entries reach its log/],
  ])('if %s, and reports that it is behind instead of leaderless', async (_, fault, reason) => {
    const { leader, follower } = await start()
    const end = FAULTS[fault](follower)
    await cluster.mustPut(leader, 'k', 'second')
    const read = cluster.read(follower, 'k')
    expect(await stalled(follower)).toMatch(reason)
    expect(read.answer).toMatchObject({ code: 'TIMEOUT', message: expect.stringContaining('behind the leader') })
    expect(cluster.node(follower).nodeInfo()).toMatchObject({ lacksLeader: false, isBehind: true })
    end()
    await expectRecovery()
    expect(cluster.node(follower).nodeInfo().isBehind).toBe(false)
  })

  it('if the disks of a majority hang', async () => {
    const { leader, follower, other } = await start()
    for (const name of [follower, other]) cluster.disk(name).appends.shut()
    cluster.put(leader, 'k', 'second')
    expect(await stalled(leader)).toMatch(/no write has been committed/)
    for (const name of [follower, other]) cluster.disk(name).appends.open()
    await expectRecovery()
  })

  it('if its snapshot is slow, and does not blame the voters for the entries that it replaces', async () => {
    const {
      leader: behind,
      follower,
      other,
    } = await start(3, { logRetention: { retainBytes: 4_000, retainEntries: 20 } })
    cluster.isolate(behind)
    cluster.put(behind, 'k', 'never committed')
    const leader = () => [follower, other].find((name) => cluster.node(name).status().role === 'leader')
    await cluster.until(() => leader() !== undefined)
    for (let at = 0; at < 60; at++) await cluster.mustPut(leader(), 'k', `value ${at}`)
    await cluster.advance(500)
    await cluster.stop(behind)
    await cluster.start(behind)
    const gate = Promise.withResolvers()
    const driver = cluster.node(behind).$driver
    const receive = driver.onSnapshot.bind(driver)
    const slowly = async function* (chunks) {
      await gate.promise
      yield* chunks
    }
    const spy = vi
      .spyOn(driver, 'onSnapshot')
      .mockImplementation((from, term, chunks) => receive(from, term, slowly(chunks)))
    cluster.rejoin(behind)
    await cluster.until(() => spy.mock.calls.length > 0)
    await cluster.advance(STALL_MS + 1_000)
    expect(readiness(behind).ok).toBe(false)
    expect(driver.raft.lastIndex).toBeGreaterThan(driver.raft.commitIndex)
    expect(readiness(behind).checks.progress).toBe('ok')
    gate.resolve()
    await expectRecovery()
  })

  it('if it hears the leader but cannot reach it', async () => {
    const { follower } = await start()
    cluster.isHeld = ({ from }) => from === cluster.idOf(follower)
    expect(await stalled(follower)).toMatch(/confirmed no read/)
    cluster.release()
    await expectRecovery()
  })

  it('and does not flap if every sync takes longer than the limit', async () => {
    const { leader, follower } = await start()
    cluster.disk(follower).latencyMs = () => STALL_MS + 1_000
    expect(await changesUnderLoad(leader, 30_000)).toEqual({ ...NO_CHANGES, [follower]: [false] })
  })
})

describe('every node stays ready', () => {
  it('while all disks pause for five seconds', async () => {
    const { leader } = await start()
    for (const name of names()) cluster.disk(name).appends.shut()
    cluster.put(leader, 'k', 'second')
    await cluster.advance(5_000)
    expect(names().map((name) => readiness(name).checks.progress)).toEqual(['ok', 'ok', 'ok'])
  })

  it('with syncs of 1 s and round trips of 150 ms', async () => {
    const { follower } = await start()
    for (const name of names()) cluster.disk(name).latencyMs = () => 1_000
    cluster.latencyMs = 75
    expect(await changesUnderLoad(follower, 20_000)).toEqual(NO_CHANGES)
  })

  it('while apply falls several seconds behind on all nodes', async () => {
    const { leader } = await start()
    for (const name of names()) {
      const store = cluster.states.get(name).current
      let paidIndex = 0
      vi.spyOn(store, 'room').mockImplementation(() => {
        if (paidIndex === store.meta.index) return undefined
        paidIndex = store.meta.index
        return new Promise((resolve) => cluster.clock.after(300, resolve))
      })
    }
    expect(await changesUnderLoad(leader, 15_000)).toEqual(NO_CHANGES)
    expect(cluster.node(leader).status().slow).toMatchObject([{ part: 'apply' }])
    // Under lasting overload, the leader stays in service.
    expect(await changesUnderLoad(leader, 15_000)).toEqual({ n1: [false], n2: [false], n3: [false], [leader]: [] })
  })

  it('after all processes were suspended during a write', async () => {
    const { leader } = await start()
    for (const name of names()) cluster.disk(name).appends.shut()
    cluster.put(leader, 'k', 'second')
    await cluster.advance(200)
    cluster.clock.stall(60_000)
    await cluster.advance(200)
    expect(names().map((name) => readiness(name).checks.progress)).toEqual(['ok', 'ok', 'ok'])
  })
})

const termOf = (name) => cluster.node(name).status().term

describe('leadership', () => {
  it.each(['state', 'apply'])('moves once if only the leader hangs (%s), and leases expire again', async (fault) => {
    const { leader, follower } = await start(3)
    const term = termOf(leader)
    const lease = '00000000000000a1'
    await cluster.must(follower, { op: 'lease-grant', lease, ttlMs: 3_000 })
    expect(cluster.node(follower).leaseTtlMs(lease)).toBeGreaterThan(0)
    const end = FAULTS[fault](leader)
    await changesUnderLoad(follower, STALL_MS - 500)
    expect(cluster.leader).toBe(leader)
    await changesUnderLoad(follower, 2_000)
    expect(cluster.followers).toContain(leader)
    await cluster.until(() => cluster.node(follower).leaseTtlMs(lease) === undefined, 4_000)
    await cluster.mustPut(follower, 'k', 'second')
    end()
    await expectRecovery()
    expect(termOf(leader)).toBe(term + 1)
  })

  it.each(['state', 'apply'])('stays if all nodes hang within a few seconds (%s)', async (fault) => {
    const { leader, follower, other } = await start()
    const term = termOf(leader)
    const ends = []
    for (const name of [leader, follower, other]) {
      ends.push(FAULTS[fault](name))
      await changesUnderLoad(follower, 1_500)
    }
    await changesUnderLoad(follower, 2 * STALL_MS)
    expect(names().map(termOf)).toEqual([term, term, term])
    for (const end of ends) end()
  })

  it('stays with a leader whose state database only pauses', async () => {
    const { leader, follower } = await start()
    const term = termOf(leader)
    for (let pause = 0; pause < 2; pause++) {
      const end = FAULTS.state(leader)
      await changesUnderLoad(follower, STALL_MS - 2_000)
      end()
      await cluster.advance(500)
    }
    expect([cluster.leader, termOf(leader)]).toEqual([leader, term])
  })

  it('passes over a follower that hangs too', async () => {
    const { leader } = await start(5)
    const term = termOf(leader)
    const [hung, ...healthy] = cluster.followers
    for (const name of [leader, hung]) FAULTS.state(name)
    await changesUnderLoad(healthy[0], STALL_MS + 2_000)
    expect(healthy).toContain(cluster.leader)
    expect(termOf(leader)).toBe(term + 1)
  })

  it('leaves a stalled follower immediately if it becomes the leader', async () => {
    const { leader, follower, other } = await start()
    FAULTS.state(follower)
    await changesUnderLoad(leader, STALL_MS + 1_000)
    const term = termOf(leader)
    await expect(cluster.settled(cluster.node(leader).transferLeadership(follower))).rejects.toThrow('not caught up')
    // An election can still choose it.
    cluster.node(leader).$driver.raft.transferLeadership(cluster.idOf(follower))
    await cluster.until(() => [leader, other].includes(cluster.leader) && termOf(leader) === term + 2, 1_000)
  })

  it('does not alternate between a stalled node and nodes that are low on disk space', async () => {
    const { leader, follower, other } = await start()
    const term = termOf(leader)
    FAULTS.state(leader)
    for (const name of [follower, other]) cluster.disk(name).freeBytes = 700
    cluster.put(leader, 'k', 'second')
    await cluster.advance(2 * STALL_MS)
    expect([follower, other]).toContain(cluster.leader)
    expect(termOf(leader)).toBe(term + 1)
  })
})

it('a node that has stopped after a failure is not ready', async () => {
  const { leader } = await start(1)
  cluster.node(leader).fail(new Error('the disk is gone'))
  await cluster.settled(cluster.node(leader).failed)
  expect(readiness(leader)).toMatchObject({ ok: false, checks: { shutdown: 'this node has stopped after a failure' } })
})

it('a write that waits for earlier ones on a node that is behind does not fail with NO_LEADER', async () => {
  const { leader, follower, other } = await start(3)
  const end = FAULTS.apply(follower)
  cluster.put(follower, 'k', 'second')
  await cluster.advance(100)
  await cluster.settled(cluster.node(leader).transferLeadership(other))
  await cluster.until(() => cluster.leader === other)
  expect(await cluster.answer(cluster.put(follower, 'k', 'third'))).toMatchObject({
    code: 'NOT_READY',
    outcome: 'not-applied',
  })
  end()
})

it('a member with a hung disk adds nothing to the failure tolerance', async () => {
  const { leader, follower, other } = await start()
  const view = () => cluster.settled(cluster.node(other).cluster())
  const end = FAULTS.log(follower)
  await cluster.mustPut(leader, 'k', 'second')
  await cluster.advance(STALL_MS / 2)
  expect((await view()).tolerance).toBe(1)
  await cluster.advance(STALL_MS)
  const { tolerance, members } = await view()
  expect([tolerance, members.filter((member) => member.stalled).map(({ name }) => name)]).toEqual([0, [follower]])
  end()
  await expectRecovery()
  // The leader samples the progress of its peers periodically.
  await cluster.advance(500)
  expect((await view()).tolerance).toBe(1)
})

it('a burst of reads that wait for a revision does not look like the loss of the leader', async () => {
  const { follower } = await start()
  for (let at = 0; at < 100; at++) cluster.read(follower, 'k', { consistency: 'stale', minRevision: 1_000 })
  expect(cluster.node(follower).nodeInfo()).toMatchObject({ lacksLeader: false, isBehind: false })
})

it('the log names a hung disk once while the sync is pending, and reports its recovery', async () => {
  const lines = []
  const topics = new Set()
  const note = (_, message) => void (/slow|stalled/.test(message) && lines.push(message))
  const warn = (fields, message) => {
    if (/slow|stalled/.test(message)) topics.add(fields.topic)
    note(fields, message)
  }
  const { leader, follower } = await start(3, { logger: { debug() {}, info: note, warn, error: warn } })
  const end = FAULTS.log(follower)
  cluster.put(leader, 'k', 'second')
  await cluster.advance(15_000)
  expect(lines.splice(0)).toEqual([
    'the disk of this node is slow: a write to the log has been waiting for the disk for 2 s',
    `replication to ${follower} is slow: it responds, but has stored no entry for 4 s, probably because of its disk, or a link that drops large packets`,
    expect.stringMatching(/^this node is stalled: a write to the log has been waiting for the disk for [78] s$/),
  ])
  expect([...topics]).toEqual(['slowness'])
  end()
  await cluster.advance(11_000)
  expect(lines.sort((a, b) => a.localeCompare(b))).toEqual([
    `replication to ${follower} is no longer slow`,
    'the disk of this node is no longer slow',
    'this node is no longer stalled',
  ])
  expect(names().map((name) => cluster.node(name).status().slow)).toEqual([undefined, undefined, undefined])
})

it.each(seedsOr(5))('after random faults, every ready node serves, and all recover (SEED=%i)', async (seed) => {
  const prng = new Prng(`health ${seed}`)
  await start(3, { seed })
  const kinds = Object.keys(FAULTS)
  const ends = names().flatMap((name) => (prng.chance(1, 2) ? [FAULTS[prng.pick(kinds)](name)] : []))
  for (let at = 0; at < 3 * STALL_MS; at += 1_000) {
    for (const name of names()) cluster.put(name, `k${at}`, 'x')
    await cluster.advance(1_000)
  }
  for (const name of names().filter((one) => readiness(one).ok)) {
    await cluster.mustPut(name, 'k', name)
    expect(await cluster.mustGet(name, 'k')).toBe(name)
  }
  for (const end of ends) end()
  await cluster.until(allReady, 15_000)
  await expectRecovery()
})
