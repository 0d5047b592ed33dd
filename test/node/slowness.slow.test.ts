// The services of a node with slow disks, and during a stall under a live leader.
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { QuorateError } from '../../src/api/errors.ts'
import { rangeOfPrefix } from '../../src/api/ranges.ts'
import { MemoryNetwork } from '../../src/testing/memory-network.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

const LEASE = '00000000000000a1'
const SYNC_MS = 1_000

let cluster: MemoryCluster
afterEach(() => cluster?.close())

async function start(): Promise<string> {
  cluster = await MemoryCluster.started(3)
  await cluster.advance(1_000)
  return cluster.leader!
}

function slowDown(names: Iterable<string> = cluster.disks.keys()): void {
  for (const name of names) cluster.disk(name).latencyMs = () => SYNC_MS
}

/** Writes continuously while the condition is false. */
async function writeUntil(name: string, condition: () => boolean): Promise<void> {
  const endMs = cluster.clock.now() + 30_000
  while (!condition()) {
    expect(cluster.clock.now()).toBeLessThan(endMs)
    cluster.put(name, 'busy', 'v')
    await cluster.advance(100)
  }
}

async function writeFor(name: string, ms: number): Promise<void> {
  const endMs = cluster.clock.now() + ms
  await writeUntil(name, () => cluster.clock.now() >= endMs)
}

const clear = (prefix: string) => ({ op: 'delete-range', range: rangeOfPrefix(prefix), wantsPrevious: false })
const hasLease = (name: string): boolean => cluster.node(name).leaseTtlMs(LEASE) !== undefined

describe('cluster time', () => {
  it.each([
    { stuck: 'commit', gates: () => cluster.followers.map((name) => cluster.disk(name).appends) },
    { stuck: 'every log', gates: () => [...cluster.disks.values()].map(({ appends }) => appends) },
  ])('stops while $stuck is stuck, and runs again afterwards', async ({ gates }) => {
    const leader = await start()
    await cluster.must(leader, { op: 'lease-grant', lease: LEASE, ttlMs: 2_000 })
    const shut = gates()
    for (const gate of shut) gate.shut()
    cluster.put(leader, 'k', 'v')
    await cluster.advance(6_000)
    for (const gate of shut) gate.open()
    await cluster.advance(1_000)
    expect([cluster.leader, hasLease(leader)]).toEqual([leader, true])
    await cluster.advance(1_000)
    expect(hasLease(leader)).toBe(false)
  })

  it('does not catch up on a stall under the next leader', async () => {
    const leader = await start()
    await cluster.must(leader, { op: 'lease-grant', lease: LEASE, ttlMs: 2_000 })
    const { followers } = cluster
    for (const name of followers) cluster.disk(name).appends.shut()
    cluster.put(leader, 'k', 'v')
    await cluster.advance(6_000)
    cluster.crash(leader)
    for (const name of followers) cluster.disk(name).appends.open()
    await cluster.until(() => cluster.leader !== undefined)
    await cluster.advance(1_000)
    expect(hasLease(cluster.leader!)).toBe(true)
  })

  it('stops on the followers while entries do not reach them', async () => {
    const transports = vi.spyOn(MemoryNetwork.prototype, 'transport')
    onTestFinished(() => transports.mockRestore())
    const leader = await start()
    await cluster.must(leader, { op: 'lease-grant', lease: LEASE, ttlMs: 2_000 })
    const transport = transports.mock.results[[...cluster.nodes.keys()].indexOf(leader)]!.value
    const send = transport.send.bind(transport)
    transport.send = (messages) => send(messages.filter(({ type }) => type !== 'append-entries'))
    cluster.put(leader, 'k', 'v')
    await cluster.advance(6_000)
    cluster.crash(leader)
    await cluster.until(() => cluster.leader !== undefined)
    await cluster.advance(1_000)
    expect(hasLease(cluster.leader!)).toBe(true)
  })

  it('stops while a transfer to a hung disk rejects renewals', async () => {
    const leader = await start()
    const [hung, other] = cluster.followers
    await cluster.must(leader, { op: 'lease-grant', lease: LEASE, ttlMs: 2_000 })
    cluster.disk(hung!).appends.shut()
    await expect(cluster.settled(cluster.node(leader).transferLeadership(hung))).rejects.toThrow('No other member')
    await cluster.advance(200)
    for (const name of [leader, other!]) expect(cluster.node(name).leaseTtlMs(LEASE)).toBeGreaterThan(500)
  })

  it('runs at full speed while slow disks keep storing entries', async () => {
    const leader = await start()
    slowDown()
    await writeFor(leader, 5_000)
    const grantedAtMs = cluster.clock.now()
    await cluster.must(leader, { op: 'lease-grant', lease: LEASE, ttlMs: 6_000 })
    await writeUntil(leader, () => !hasLease(leader))
    expect(cluster.clock.now() - grantedAtMs).toBeGreaterThan(6_000)
    expect(cluster.clock.now() - grantedAtMs).toBeLessThan(6_000 + 2 * SYNC_MS + 300)
  })
})

describe('with slow disks', () => {
  it('concurrent scans are not reduced to one at a time', async () => {
    const leader = await start()
    slowDown()
    await writeFor(leader, 11_000)
    const writes = Array.from({ length: 20 }, (_, at) =>
      cluster.write(leader, { op: 'txn', compares: [], success: [clear(`queue/${at}/`)], failure: [] }, 8_000),
    )
    for (const write of writes) expect(await cluster.answer(write)).not.toBeInstanceOf(QuorateError)
  })

  it('leadership can be transferred under load', async () => {
    const leader = await start()
    const [next] = cluster.followers
    slowDown()
    await writeFor(leader, 2_500)
    await cluster.settled(cluster.node(leader).transferLeadership(next))
    expect(cluster.node(next!).status().role).toBe('leader')
  })

  it('voters can be demoted and promoted under load', async () => {
    const leader = await start()
    const names = cluster.followers
    slowDown(names)
    await writeFor(leader, 3_000)
    for (const [action, voters] of [
      ['demote', 2],
      ['promote', 3],
    ] as const) {
      let outcome: unknown
      const note = (value: unknown) => (outcome = value)
      cluster
        .node(leader)
        .changeMembers({ action, names: [names[0]!] }, 20_000)
        .then(note, note)
      await writeUntil(leader, () => outcome !== undefined)
      expect(outcome).toMatchObject({ voters })
    }
  })
})
