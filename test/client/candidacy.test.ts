// When the function of a leader is called, and when its candidacy hands over to the next one.
import { beforeEach, describe, expect, it } from 'vitest'
import { testCluster } from '../../src/testing/index.ts'

let cluster
let client
beforeEach(async () => {
  cluster = await testCluster({ nodes: 1, realTime: false, seed: 1 })
  client = cluster.client()
  return () => cluster.close()
})

/** Starts a candidate whose function returns when the test resolves its call. */
async function lead(options = {}, own = client) {
  const [calls, problems] = [[], []]
  const work = (leadership) => {
    calls.push({ leadership, ...Promise.withResolvers() })
    return calls.at(-1).promise
  }
  const onProblem = ({ message }) => problems.push(message)
  const candidacy = own.election('e').lead('me', work, { ttlMs: 3_000, onProblem, ...options })
  await cluster.advance(100)
  return { candidacy, calls, problems }
}

async function depose({ signal }) {
  await client.revokeLease((await client.leases())[0].id)
  while (!signal.aborted) await cluster.advance(100)
}

describe("a leader's function", () => {
  it('is called again as soon as the previous call has returned', async () => {
    const { calls, problems } = await lead()
    await depose(calls[0].leadership)
    await cluster.advance(9_000)
    expect([calls.length, await client.election('e').leader()]).toEqual([1, undefined])
    calls[0].resolve()
    await cluster.advance(200)
    expect([calls.length, problems]).toEqual([2, []])
  })

  it('is called again with a report if the previous call hangs', async () => {
    const { calls, problems } = await lead()
    await depose(calls[0].leadership)
    await cluster.advance(11_000)
    expect([calls.length, problems]).toEqual([2, [expect.stringContaining('still running')]])
  })

  it('does not delay close with graceMs: 0', async () => {
    const { candidacy, calls } = await lead({ graceMs: 0 })
    await candidacy.close()
    expect([calls[0].leadership.signal.aborted, await client.election('e').leader()]).toEqual([true, undefined])
  })

  it('finishes its step before another candidate is elected', async () => {
    const { candidacy, calls, problems } = await lead()
    const next = await lead()
    const closing = candidacy.close()
    const [{ leadership, resolve }] = calls
    expect([leadership.signal.aborted, candidacy.isLeader]).toEqual([true, false])
    await cluster.advance(6_000)
    await client.put('k', 'the last step', { fence: leadership })
    expect(next.calls).toEqual([])
    resolve()
    await closing
    await cluster.advance(100)
    expect([next.calls.length, problems]).toEqual([1, []])
  })

  it('that throws within graceMs is reported once', async () => {
    const { candidacy, calls, problems } = await lead({ graceMs: 5_000 })
    const closing = candidacy.close()
    await cluster.advance(100)
    calls[0].reject(new Error('the last step failed'))
    await closing
    expect(problems).toEqual([expect.stringContaining('the last step failed')])
  })

  it.each([
    { doesReturn: true, afterMs: 200 },
    { doesReturn: false, afterMs: 4_000 },
  ])('is not overlapped when its client is closed: %o', async ({ doesReturn, afterMs }) => {
    const own = cluster.client()
    const [{ calls }, next] = [await lead({}, own), await lead()]
    const closing = own.close()
    await cluster.advance(doesReturn ? 700 : 1_500)
    expect(next.calls).toEqual([])
    if (doesReturn) calls[0].resolve()
    await Promise.all([closing, cluster.advance(afterMs)])
    expect(next.calls).toHaveLength(1)
  })

  it('does not keep a closed client from resigning with graceMs: 0', async () => {
    const own = cluster.client()
    await lead({ graceMs: 0 }, own)
    await own.close()
    expect(await client.election('e').leader()).toBeUndefined()
  })

  it('is reported if it outlasts graceMs', async () => {
    const { candidacy, problems } = await lead()
    await Promise.all([candidacy.close(), cluster.advance(7_500)])
    expect(problems).toEqual([expect.stringContaining('still running')])
    expect(await client.election('e').leader()).toBeUndefined()
  })
})
