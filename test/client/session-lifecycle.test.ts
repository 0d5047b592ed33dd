// Tests a client session against the real state machine as it fills up, drains and repeatedly expires.
import { expect, test } from 'vitest'
import { KV_LIMITS } from '../../src/kv/limits.ts'
import { Prng } from '../../src/lib/prng.ts'
import type { RequestOutcome } from './model-cluster.ts'
import { ReplicaNode } from './replica-node.ts'
import { SEED } from '../support/seed.ts'

test('bursts larger than the session window are applied exactly once under faults', async () => {
  const seed = `session life ${SEED}`
  const prng = new Prng(seed)
  const fates: [RequestOutcome, ...RequestOutcome[]] = ['lost answer', 'lost request', 'not sent']
  const node = new ReplicaNode()
  node.fate = () => (prng.chance(1, 6) ? prng.pick(fates) : 'answered')
  await using client = node.client({}, seed)
  const count = 3 * KV_LIMITS.sessionResultsMax
  for (let time = 1; time <= 2; time++) {
    const sums = await Promise.all(Array.from({ length: count }, () => client.add('n', 1)))
    const expected = Array.from({ length: count }, (_, at) => BigInt((time - 1) * count + at + 1))
    expect(new Set(sums.map(({ value }) => value)), seed).toEqual(new Set(expected))
  }
  expect(node.commands.filter(({ op }) => op === 'session-open').length, seed).toBeLessThan(10)
})

test('each session expiry makes one write unknown, and later writes use a new session', async () => {
  const node = new ReplicaNode()
  await using client = node.client()
  for (let time = 1; time <= 3; time++) {
    await client.add('n', 1)
    const opened = node.commands.findLast((command) => command.op === 'session-open')!
    if (opened.op !== 'session-open') throw new Error('no session was opened')
    node.replica.do({ op: 'session-close', session: opened.session })
    await expect(client.add('n', 1)).rejects.toMatchObject({ code: 'SESSION_EXPIRED', outcome: 'unknown' })
    expect((await client.get('n'))!.text()).toBe(String(time))
    expect(node.commands.filter(({ op }) => op === 'session-open')).toHaveLength(time)
  }
})
