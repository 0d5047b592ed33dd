// Readiness follows progress: a node that cannot serve is not ready and names the cause, and a slow node stays ready.
import { afterEach, describe, expect, it } from 'vitest'
import { STALL_MS } from '../../src/node/health/stall.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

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
    cluster.disk(follower).stateWork.shut()
    cluster.put(leader, 'k', 'second')
    expect(await stalled(follower)).toMatch(/state database has been waiting for the disk/)
    cluster.disk(follower).stateWork.open()
    await expectRecovery()
  })

  it('if the disks of a majority hang', async () => {
    const { leader, follower, other } = await start()
    for (const name of [follower, other]) cluster.disk(name).appends.shut()
    cluster.put(leader, 'k', 'second')
    expect(await stalled(leader)).toMatch(/no write has been committed/)
    for (const name of [follower, other]) cluster.disk(name).appends.open()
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
