// Which member writes the scheduled backups.
import { expect, it, vi } from 'vitest'
import { QuorateError } from '../../src/api/errors.ts'
import { BackupAssignment } from '../../src/node/cluster/backup-assignment.ts'
import { StateCopies } from '../../src/node/reads/state-copies.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

const member = (id) => ({ id, name: id, peer: '' })

function duty(others) {
  const clock = { ms: 0, now: () => clock.ms }
  return { clock, duty: new BackupAssignment(clock, member('leader'), () => others.map(member)) }
}

it('a follower is preferred to the leader, and keeps the assignment while it polls', () => {
  const { clock, duty: asked } = duty(['a', 'b'])
  expect(asked.grant('leader')).toBe(false)
  expect(asked.grant('a')).toBe(true)
  for (; clock.ms < 100_000; clock.ms += 10_000) {
    expect([asked.grant('b'), asked.grant('leader'), asked.grant('a')]).toEqual([false, false, true])
  }
  clock.ms += 30_000
  expect([asked.grant('b'), asked.grant('a')]).toEqual([true, false])
})

it('the leader writes backups until another member asks to', () => {
  const { clock, duty: asked } = duty(['a'])
  expect(asked.grant('leader')).toBe(false)
  clock.ms += 15_000
  expect(asked.grant('leader')).toBe(true)
  expect(asked.grant('a')).toBe(true)
  expect(asked.grant('leader')).toBe(false)
  expect(duty([]).duty.grant('leader')).toBe(true)
})

it('members ask the leader, and a new leader decides again', async () => {
  const cluster = await MemoryCluster.started(3)
  const ask = (name) => cluster.settled(cluster.node(name).claimBackupAssignment())
  await cluster.until(() => cluster.members.every(({ name }) => cluster.node(name).readiness().ok))
  const first = cluster.leader
  const [a, b] = cluster.members.map(({ name }) => name).filter((name) => name !== first)
  expect([await ask(a), await ask(b), await ask(first)]).toEqual([true, false, false])
  await cluster.settled(cluster.node(first).transferLeadership(a))
  await cluster.until(() => cluster.leader === a && cluster.node(b).status().leader?.name === a)
  expect([await ask(b), await ask(a)]).toEqual([true, false])
})

it('a conflict reaches the members with the same destination, and leaves the assignment to the others', async () => {
  const cluster = await MemoryCluster.started(3)
  await cluster.until(() => cluster.members.every(({ name }) => cluster.node(name).readiness().ok))
  const ask = (name, claim) => cluster.settled(cluster.node(name).claimBackupAssignment(claim))
  const [a, b] = cluster.followers
  await ask(a, { destination: 'old', conflict: 'proof' })
  for (const name of [b, cluster.leader]) expect(await ask(name, { destination: 'old' })).toBe('proof')
  expect(await ask(b, { destination: 'new' })).toBe(true)
})

it('the summary of a lagging follower includes every entry that another member has applied', async () => {
  const cluster = await MemoryCluster.started(3)
  await cluster.until(() => cluster.members.every(({ name }) => cluster.node(name).readiness().ok))
  const { leader, followers } = cluster
  const follower = cluster.node(followers[0])
  cluster.isolate(followers[0])
  await cluster.mustPut(leader, 'key', 'value')
  const { appliedIndex } = cluster.node(leader).status()
  expect(follower.status().appliedIndex).toBeLessThan(appliedIndex)
  const summary = follower.summarizeState(10_000)
  cluster.rejoin(followers[0])
  expect((await cluster.settled(summary)).index).toBeGreaterThanOrEqual(appliedIndex)
})

it('the log keeps entries that are not backed up yet while this node has the assignment', async () => {
  const cluster = await MemoryCluster.started(1, { logRetention: { retainBytes: 1_000, retainEntries: 8 } })
  const node = cluster.node('n1')
  const write = async () => {
    for (let count = 0; count < 50; count++) await cluster.mustPut('n1', 'key', `${count}`)
    await cluster.advance(2_000)
  }
  const copy = (index) => cluster.settled(node.copyLog(index))
  await write()
  expect(await copy(1)).toBe('compacted')
  const archived = node.status().appliedIndex
  expect(await copy(archived)).toBeUndefined()
  await write()
  await write()
  const { entries, state } = await copy(archived)
  expect([entries[0].index, entries.at(-1).index]).toEqual([archived + 1, state.index])

  vi.spyOn(node, 'operability').mockReturnValue({ ok: false, checks: {} })
  expect(await cluster.settled(node.claimBackupAssignment())).toBe(false)
  await write()
  expect(await copy(archived)).toBe('compacted')
})

it('the log is released when another member has the assignment', async () => {
  const cluster = await MemoryCluster.started(3, { logRetention: { retainBytes: 1_000, retainEntries: 8 } })
  await cluster.until(() => cluster.members.every(({ name }) => cluster.node(name).readiness().ok))
  const ask = (name) => cluster.settled(cluster.node(name).claimBackupAssignment())
  const [a, b] = cluster.members.map(({ name }) => name).filter((name) => name !== cluster.leader)
  const write = async () => {
    for (let count = 0; count < 50; count++) await cluster.mustPut(cluster.leader, 'key', `${count}`)
    await cluster.advance(2_000)
  }
  expect(await ask(a)).toBe(true)
  const archived = cluster.node(a).status().appliedIndex
  const copy = () => cluster.settled(cluster.node(a).copyLog(archived))
  await copy()
  await write()
  expect((await copy()).entries[0].index).toBe(archived + 1)
  await cluster.advance(31_000)
  expect([await ask(b), await ask(a)]).toEqual([true, false])
  await write()
  expect(await copy()).toBe('compacted')
})

it('a copy that fails to start frees its slot', async () => {
  const cluster = await MemoryCluster.started(1)
  const node = cluster.node('n1')
  const copies = new StateCopies({ confirm: (_, done) => done(new QuorateError('TIMEOUT', 'no quorum')) }, undefined)
  for (let attempt = 0; attempt < 5; attempt++)
    await expect(copies.make(1, () => 0)).rejects.toMatchObject({ code: 'TIMEOUT' })
  for (let attempt = 0; attempt < 5; attempt++) await (await cluster.settled(node.copyState(1_000))).close()
})
