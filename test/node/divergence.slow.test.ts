// A member's committed entries contradict those of the others, because one member was started from an older copy of its
// disk. The member in the minority stops, whichever node leads, and no read exposes both histories.
import { afterEach, describe, expect, it } from 'vitest'
import { MemoryStore } from '../../src/testing/memory-engine.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

let cluster: MemoryCluster

afterEach(async () => {
  await cluster?.close()
})

/** Copies the disk of a stopped member, and restores it later. */
function copyDisk(name: string): () => void {
  const disk = cluster.disk(name)
  const { hardState, marker } = disk.log
  const entries = [...disk.log.entries]
  const store = new MemoryStore({ from: disk.store })
  return () => {
    Object.assign(disk.log, { hardState, marker, entries })
    disk.store = store
  }
}

/** Restarts the leader's process; the running members elect a new leader. */
async function electAnew(): Promise<void> {
  const leader = cluster.leader!
  cluster.crash(leader)
  await cluster.start(leader)
  await cluster.until(() => cluster.leader !== undefined)
}

/**
 * n1 and n3 write without n2. Then the disk of n3 is restored to its earlier copy, and n3 continues with n2. Each
 * further election between n1 and n3 raises the term of n1, which is then below, equal to or above the term of the
 * other two.
 */
async function diverge({ elections = 0, later = 1 }): Promise<void> {
  cluster = await MemoryCluster.started(3)
  await cluster.mustPut('n1', 'old', 'x')
  await cluster.stop('n3')
  const setBack = copyDisk('n3')
  await cluster.start('n3')
  await cluster.until(() => cluster.leader !== undefined)
  cluster.crash('n2')
  await cluster.until(() => cluster.leader !== undefined)
  for (let at = 0; at < elections; at++) await electAnew()
  for (let at = 0; at < 20; at++) await cluster.mustPut('n1', `new-${at}`, 'x')
  await cluster.stop('n3')
  await cluster.stop('n1')
  setBack()
  await cluster.start('n3')
  await cluster.start('n2')
  await cluster.until(() => cluster.leader !== undefined)
  for (let at = 0; at < later; at++) await cluster.mustPut('n2', `later-${at}`, 'x')
}

describe('a member whose history differs from that of the others', () => {
  it.each([0, 1, 2, 3])('stops with an explanation, after %i elections that the others missed', async (elections) => {
    await diverge({ elections })
    await cluster.start('n1')
    const read = cluster.read('n1', 'new-1', { timeoutMs: 30_000 })
    await cluster.until(() => cluster.failures.size > 0)
    const failure = cluster.failures.get('n1')
    expect(failure).toMatchObject({ code: 'DIVERGED' })
    expect(failure?.message).toMatch(/different histories.* is committed, but .*Most members agree with n[23]/)
    expect(read.answers.filter((outcome) => !(outcome instanceof Error))).toEqual([])
    await cluster.advance(3_000)
    expect([...cluster.failures.keys()]).toEqual(['n1'])
    expect(await cluster.mustGet('n2', 'later-0')).toBe('x')
  })

  it('stops again after a restart', async () => {
    await diverge({})
    for (let life = 0; life < 2; life++) {
      cluster.failures.clear()
      await cluster.start('n1')
      await cluster.until(() => cluster.failures.has('n1'))
      expect(cluster.failures.get('n1')).toMatchObject({ code: 'DIVERGED' })
      await cluster.stop('n1')
    }
  })

  it.each([0, 1])('is detected by a new leader with a longer log, after %i elections', async (elections) => {
    await diverge({ elections, later: 60 })
    await electAnew()
    await cluster.start('n1')
    const read = cluster.read('n1', 'new-1', { timeoutMs: 30_000 })
    await cluster.until(() => cluster.failures.has('n1'))
    expect(read.answers.filter((outcome) => !(outcome instanceof Error))).toEqual([])
    expect(cluster.failures.get('n1')).toMatchObject({ code: 'DIVERGED' })
    expect(await cluster.mustGet('n2', 'later-59')).toBe('x')
  })
})
