// A write that is fenced with an election token, in a cluster whose upgrade is not finished.
import { expect, it } from 'vitest'
import { put } from '../kv/replica.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

it('tells the elected leader about the unfinished upgrade, and succeeds once it is finished', async () => {
  const cluster = await MemoryCluster.started(1)
  try {
    const candidate = { name: 'boss', lease: '0000000000000001', ttlMs: 600_000, waitMs: 0, owner: '' }
    await cluster.must('n1', { op: 'lock', kind: 'election', ...candidate, value: Buffer.alloc(0) })
    const write = (token) => cluster.answer(cluster.write('n1', put('k', '', { fence: { lock: 'boss', token } })))
    expect(await write(1)).toMatchObject({ code: 'UPGRADE_PENDING', outcome: 'not-applied' })
    expect(await write(2)).toMatchObject({ reason: 'fenced' })
    await cluster.settled(cluster.node('n1').raiseClusterVersion(undefined, []))
    expect(await write(1)).toMatchObject({ kind: 'put' })
    expect(await write(2)).toMatchObject({ reason: 'fenced' })
  } finally {
    await cluster.close()
  }
})
