// Uses strace to verify that writes are durable before they are acknowledged: the log write is synchronous, and has
// returned on a majority before the response is written to the socket.
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { RealCluster, type RealNode } from '../../support/real-cluster.ts'
import { openForSyncedWrites, type SystemCall, Trace } from '../../support/strace.ts'
import { skipUnlessPermitted } from '../../support/programs.ts'

/** Longer than any write on an idle machine, but shorter than any timeout. */
const DELAY_MS = 400

/** Returns the time at which the log write of this value returned. */
function loggedAt(calls: readonly SystemCall[], value: string): number {
  const write = calls.find((call) => call.name === 'pwrite64' && call.args.includes(value))
  expect(write?.args).toMatch(/\/groups\/0\/log\/\d+\.log>/)
  return write!.endedAt
}

function answeredAt(calls: readonly SystemCall[]): number {
  const response = calls.find((call) => call.args.includes('"HTTP/1.1 201 '))
  expect(response?.args).toContain('TCP:[')
  return response!.startedAt
}

describe('durable before acknowledged, as strace sees it', () => {
  beforeEach((context) => skipUnlessPermitted(context, 'strace', '-o', '/dev/null', 'true'))

  let cluster: RealCluster
  let writes = 0
  beforeAll(async () => {
    cluster = await RealCluster.start()
  })
  afterAll(() => cluster.close())

  /** Writes once through a node while some disks are slow, and returns the timing of each step. */
  async function writeOnce(through: RealNode, slow: readonly RealNode[]) {
    const [key, value] = [`durable/${++writes}`, `a-value-that-is-easy-to-find-${writes}`]
    await cluster.whole()
    const traces = new Map<RealNode, Trace>()
    for (const node of cluster.nodes) {
      traces.set(node, await Trace.attach(node.pid, slow.includes(node) ? DELAY_MS : 0))
    }
    const sentMs = performance.now()
    const response = await through.http('PUT', `/v1/kv/${key}`, value)
    const tookMs = performance.now() - sentMs
    expect(response.status).toBe(201)
    // The slow nodes have the write once they can read it back.
    for (const node of cluster.nodes) expect((await node.http('GET', `/v1/kv/${key}`)).text).toBe(value)
    const calls = new Map<RealNode, SystemCall[]>()
    for (const [node, trace] of traces) calls.set(node, await trace.stop())
    return {
      tookMs,
      answered: answeredAt(calls.get(through)!),
      logged: (node: RealNode) => loggedAt(calls.get(node)!, value),
    }
  }

  it('the log and vote file are opened with O_DSYNC', async () => {
    for (const node of cluster.nodes) {
      const files = openForSyncedWrites(node.pid).map((path) => path.slice(node.dataDir.length))
      expect(files).toEqual(
        expect.arrayContaining(['/groups/0/vote', expect.stringMatching(/^\/groups\/0\/log\/\d+\.log$/)]),
      )
    }
  })

  it('a write waits for the disk of a follower', async () => {
    const leader = await cluster.leader()
    const followers = await cluster.followers()
    const { tookMs, answered, logged } = await writeOnce(leader, followers)
    expect(tookMs).toBeGreaterThanOrEqual(DELAY_MS)
    expect(logged(leader)).toBeLessThan(answered)
    expect(Math.min(...followers.map(logged))).toBeLessThan(answered)
  })

  it('the leader counts its own copy only once it is on disk', async () => {
    const leader = await cluster.leader()
    const [slow, fast] = await cluster.followers()
    const { tookMs, answered, logged } = await writeOnce(leader, [leader, slow!])
    expect(tookMs).toBeGreaterThanOrEqual(DELAY_MS)
    expect(logged(fast!)).toBeLessThan(answered)
    expect(Math.min(logged(leader), logged(slow!))).toBeLessThan(answered)
  })

  it('a write through a follower is not acknowledged earlier', async () => {
    const followers = await cluster.followers()
    const { tookMs, answered, logged } = await writeOnce(followers[0]!, followers)
    expect(tookMs).toBeGreaterThanOrEqual(DELAY_MS)
    expect(Math.min(...followers.map(logged))).toBeLessThan(answered)
  })
})
