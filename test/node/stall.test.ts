// A suspended process resumes in event loop order: late timers, then sockets, then deferred callbacks. Messages that
// arrived meanwhile must be processed before the elapsed time.
import { afterEach, describe, expect, it, vi } from 'vitest'
import type { NodeStatus } from '../../src/api/json/status.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

let cluster: MemoryCluster

afterEach(async () => {
  await cluster?.close()
})

const STALL_MS = 10_000

/** A deterministic cluster with a follower whose sockets are no longer read. */
async function deafFollower(): Promise<{ name: string; status: () => NodeStatus }> {
  cluster = await MemoryCluster.started(3)
  const name = cluster.followers[0]!
  const id = cluster.idOf(name)
  cluster.isHeld = ({ to }) => to === id
  return { name, status: () => cluster.node(name).status() }
}

/** How long from then until the follower would start an election. */
async function patienceMs(): Promise<number> {
  const { status } = await deafFollower()
  const startMs = cluster.clock.now()
  await cluster.until(() => status().role !== 'follower')
  const ms = cluster.clock.now() - startMs
  await cluster.close()
  return ms
}

describe('a follower that was suspended just before its election timeout', () => {
  it('reads the messages of its leader before it counts the late tick', async () => {
    const ms = await patienceMs()
    const { status } = await deafFollower()
    await cluster.advance(ms - 2)
    const { term, leader, role } = status()
    expect(role).toBe('follower')
    cluster.clock.stall(STALL_MS)

    const putOff: (() => void)[] = []
    const soon = vi.spyOn(cluster.clock, 'soon').mockImplementation((callback) => void putOff.push(callback))
    cluster.clock.advance(0)
    soon.mockRestore()
    expect(status().role).toBe('follower')
    expect(cluster.heldCount).toBeGreaterThan(0)
    cluster.release()
    for (const callback of putOff) callback()
    expect(status()).toMatchObject({ role: 'follower', term, leader })

    await cluster.advance(2 * ms)
    expect(status()).toMatchObject({ role: 'follower', term, leader })
  })
})
