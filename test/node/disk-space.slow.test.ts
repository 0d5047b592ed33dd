// Low disk space on one or all members: which member leads, which writes are rejected, and with what error.
import { afterEach, describe, expect, it } from 'vitest'
import { QuorateError } from '../../src/api/errors.ts'
import { SINCE } from '../../src/api/replay-rules.ts'
import { SpaceGuard } from '../../src/node/writes/space-guard.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

/** Relative to a reserve of 1,000 bytes. */
const ROOM = 3_000
const LOW = 700
const CRITICAL = 300

const REMOVE = { op: 'delete', key: 'k', condition: { kind: 'none' }, wantsPrevious: false } as const

let cluster: MemoryCluster

afterEach(async () => {
  await cluster?.close()
})

const free = (bytes: number, ...names: string[]): void => {
  for (const name of names) cluster.disk(name).freeBytes = bytes
}
const allNames = (): string[] => [...cluster.nodes.keys()]

it('logs once that the free space cannot be read', async () => {
  const errors: string[] = []
  const disk = { freeBytes: () => Promise.reject(new Error('ENOENT')) }
  const guard = new SpaceGuard(disk, new VirtualClock(), 1_000, { error: (_, message) => errors.push(message) })
  for (let checks = 0; checks < 3; checks++) await guard.start(() => {})
  expect(errors).toEqual(['failed to read the free disk space'])
})

it('gives a warning about space its topic, so that doctor does not report it twice', async () => {
  const topics = []
  const log = { warn: ({ topic }) => topics.push(topic) }
  await new SpaceGuard({ freeBytes: async () => 1 }, new VirtualClock(), 1_000, log).start(() => {})
  expect(topics).toEqual(['disk-space'])
})

describe('a leader that is low on disk space', () => {
  it.each([LOW, CRITICAL])(
    'transfers leadership to a member with enough space, and writes continue (%i bytes)',
    async (bytes) => {
      cluster = await MemoryCluster.started(3)
      const leader = cluster.leader!
      free(bytes, leader)
      await cluster.until(() => ![leader, undefined].includes(cluster.leader), 2_000)
      for (const name of allNames()) await cluster.mustPut(name, 'k', 'v')
      expect(await cluster.must(leader, REMOVE)).toMatchObject({ kind: 'deleted' })
    },
  )

  it('rejects no write during the transfer while more than half of the reserve is free', async () => {
    cluster = await MemoryCluster.started(3)
    const leader = cluster.leader!
    free(LOW, leader)
    for (let at = 0; at < 150; at++) {
      await cluster.mustPut(allNames()[at % 3]!, 'k', `${at}`)
      await cluster.advance(10)
    }
    expect(cluster.leader).not.toBe(leader)
  })

  it('transfers leadership every time, and never to a member that is low on space', async () => {
    cluster = await MemoryCluster.started(5)
    const led = [cluster.leader!]
    for (let times = 0; times < 2; times++) {
      free(LOW, led.at(-1)!)
      await cluster.until(() => cluster.leader !== undefined && !led.includes(cluster.leader), 3_000)
      led.push(cluster.leader!)
    }
    free(ROOM, led[0]!)
    free(LOW, ...allNames().filter((name) => name !== led[0]))
    await cluster.until(() => cluster.leader === led[0], 3_000)
    const { term } = cluster.node(led[0]!).status()
    await cluster.advance(30_000)
    expect(cluster.node(led[0]!).status()).toMatchObject({ role: 'leader', term })
  })

  it('keeps leadership when all members share one disk', async () => {
    cluster = await MemoryCluster.started(3)
    const leader = cluster.leader!
    const { term } = cluster.node(leader).status()
    free(LOW, ...allNames())
    await cluster.advance(30_000)
    expect([cluster.leader, cluster.node(leader).status().term]).toEqual([leader, term])
  })

  it('from the start transfers leadership as soon as another member has enough', async () => {
    cluster = await MemoryCluster.started(3)
    const late = cluster.followers[0]!
    await cluster.stop(late)
    free(CRITICAL, ...cluster.members.map(({ name }) => name))
    await cluster.start(late)
    await cluster.until(() => cluster.leader !== undefined)
    await cluster.advance(1_000)
    // If no disk has enough space, any member may lead.
    await cluster.settled(cluster.node(late).transferLeadership(late))
    await cluster.until(() => cluster.leader === late)
    const [other] = cluster.followers
    free(ROOM, other!)
    await cluster.until(() => cluster.leader === other, 2_000)
  })
})

describe('a requested leadership transfer', () => {
  it('to a member that is low on space is rejected with an error that names it', async () => {
    cluster = await MemoryCluster.started(3)
    const leader = cluster.leader!
    const [low, other] = cluster.followers as [string, string]
    free(LOW, low)
    await cluster.advance(600)
    for (const name of allNames()) {
      const asked = cluster.node(name).transferLeadership(low)
      const rejection: unknown = await cluster.settled(asked.catch((error: unknown) => error))
      expect(rejection).toBeInstanceOf(QuorateError)
      expect(rejection).toMatchObject({ code: 'CONFLICT', message: expect.stringContaining(`The disk of ${low} `) })
    }
    expect(cluster.leader).toBe(leader)
    await cluster.settled(cluster.node(low).transferLeadership(undefined))
    await cluster.until(() => cluster.leader !== undefined)
    expect(cluster.leader).toBe(other)
  })

  it('goes to a member with enough space when the leader closes', async () => {
    cluster = await MemoryCluster.started(3)
    const [low, other] = cluster.followers as [string, string]
    free(LOW, low)
    await cluster.advance(600)
    await cluster.stop(cluster.leader!)
    await cluster.until(() => cluster.leader !== undefined)
    expect(cluster.leader).toBe(other)
  })
})

describe('a cluster in which too many members are low on disk space', () => {
  it('rejects writes that add data, accepts deletes down to half of the reserve, and recovers', async () => {
    cluster = await MemoryCluster.started(3)
    await cluster.mustPut('n1', 'k', 'v')
    const low = [cluster.leader!, cluster.followers[0]!].sort()
    const last = allNames().find((name) => !low.includes(name))!
    free(LOW, ...low)
    await cluster.advance(3_000)
    const whose = `The disks of ${low.join(' and ')} have less`
    for (const name of allNames()) {
      const { members } = await cluster.settled(cluster.node(name).cluster())
      expect(members.filter(({ lowSpace }) => lowSpace).map((member) => member.name)).toEqual(low)
      const refused = await cluster.answer(cluster.put(name, 'more', 'v'))
      expect(refused).toMatchObject({ code: 'NO_SPACE', message: expect.stringContaining(whose) })
      expect(refused).toMatchObject({ message: expect.stringContaining('Deletes are still accepted') })
      // A new client opens a session before it deletes.
      const open = { op: 'session-open', session: name.slice(1).repeat(16), ttlMs: 10_000 }
      expect(await cluster.answer(cluster.write(name, open))).toMatchObject({ kind: 'session' })
      expect(await cluster.answer(cluster.write(name, REMOVE))).toMatchObject({ kind: 'deleted' })
    }
    free(CRITICAL, ...low, last)
    await cluster.advance(600)
    for (const name of allNames()) {
      for (const command of [cluster.put(name, 'more', 'v'), cluster.write(name, REMOVE)]) {
        const refused = await cluster.answer(command)
        expect(refused).toMatchObject({ code: 'NO_SPACE', message: expect.stringContaining('deletes are rejected') })
      }
    }
    free(ROOM, ...low)
    await cluster.advance(3_000)
    for (const name of allNames()) await cluster.mustPut(name, 'more', 'v')
  })

  it.each([20_000, 300_000])(
    'a key with a TTL of %i ms is gone on time, although its deletion waits',
    async (ttlMs) => {
      cluster = await MemoryCluster.started(3)
      await cluster.advance(1_000)
      await cluster.settled(cluster.node('n1').raiseClusterVersion(SINCE.overdueKeys, []))
      const put = { op: 'put', key: 'k', value: Buffer.from('v'), contentType: '', ttlMs, wantsPrevious: false }
      const { revision } = await cluster.must('n1', { ...put, condition: REMOVE.condition })
      free(CRITICAL, ...allNames())
      await cluster.advance(ttlMs - 1_000)
      for (const name of allNames()) expect(await cluster.mustGet(name, 'k')).toBe('v')
      await cluster.advance(6_000)
      for (const name of allNames())
        expect(await cluster.answer(cluster.read(name, 'k'))).toMatchObject({ entry: undefined, revision })
      const touch = { op: 'touch', key: 'k', condition: REMOVE.condition }
      expect(await cluster.must('n1', touch)).toEqual({ kind: 'touched', revision, isFound: false })
      free(ROOM, ...allNames())
      await cluster.until(() => cluster.node('n1').nodeInfo().revision === revision + 1)
    },
  )

  it('accepts deletes below half of the reserve while one member has enough space to lead', async () => {
    cluster = await MemoryCluster.started(3)
    const [, other] = cluster.followers as [string, string]
    free(CRITICAL, ...allNames().filter((name) => name !== other))
    await cluster.until(() => cluster.leader === other, 3_000)
    expect(await cluster.must(other, REMOVE)).toMatchObject({ kind: 'deleted' })
    expect(await cluster.answer(cluster.put(other, 'more', 'v'))).toMatchObject({ code: 'NO_SPACE' })
  })
})
