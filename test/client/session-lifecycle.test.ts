// Tests a client session against a real node as it fills up, drains and repeatedly expires.
import { expect, onTestFinished, test, vi } from 'vitest'
import { KV_LIMITS } from '../../src/kv/limits.ts'
import { Prng } from '../../src/lib/prng.ts'
import { VirtualClock } from '../support/virtual-clock.ts'
import { ModelCluster, type RequestOutcome } from './model-cluster.ts'
import { SEED } from '../support/seed.ts'

test('bursts larger than the session window are applied exactly once under faults', async () => {
  const seed = `session life ${SEED}`
  const prng = new Prng(seed)
  const fates: [RequestOutcome, ...RequestOutcome[]] = ['lost answer', 'lost request', 'not sent']
  await using cluster = await ModelCluster.start()
  cluster.fate = () => (prng.chance(1, 6) ? prng.pick(fates) : 'answered')
  await using client = cluster.client({ timeoutMs: 30_000 }, { seed })
  const count = 3 * KV_LIMITS.sessionResultsMax
  for (let time = 1; time <= 2; time++) {
    const sums = await Promise.all(Array.from({ length: count }, () => client.add('n', 1)))
    const expected = Array.from({ length: count }, (_, at) => BigInt((time - 1) * count + at + 1))
    expect(new Set(sums.map(({ value }) => value)), seed).toEqual(new Set(expected))
  }
  expect(cluster.commands.filter(({ op }) => op === 'session-open').length, seed).toBeLessThan(10)
})

test('writes that only an expired session has seen move to a new one, in order', async () => {
  await using cluster = await ModelCluster.start()
  // The clock stands still, because a hedge on a slow machine would be a second attempt with an unknown outcome.
  await using client = cluster.client({}, { clock: new VirtualClock() })
  const digits = Array.from({ length: 1_200 }, (_, at) => String(at % 10))
  for (let time = 1; time <= 2; time++) {
    await client.put('list', '')
    await cluster.expireSession()
    await Promise.all(digits.map((digit) => client.append('list', digit)))
    expect((await client.get('list'))!.text()).toBe(digits.join(''))
    expect(cluster.commands.filter(({ op }) => op === 'session-open')).toHaveLength(time + 1)
  }
})

test('no write is applied twice if sessions expire among lost requests and responses', async () => {
  const seed = `session expiries ${SEED}`
  const prng = new Prng(seed)
  await using cluster = await ModelCluster.start()
  await using client = cluster.client({ timeoutMs: 30_000 }, { seed })
  await client.put('first', '')
  cluster.fate = () => {
    if (prng.chance(1, 4)) void cluster.expireSession()
    return prng.pick(['answered', 'answered', 'answered', 'lost answer', 'lost request', 'not sent'])
  }
  const outcomes = []
  for (let nth = 0; nth < 30; nth++)
    outcomes.push(
      await client.add(`n${nth}`, 1).then(
        () => 'applied',
        ({ outcome }) => outcome,
      ),
    )
  cluster.fate = () => 'answered'
  for (const [nth, outcome] of outcomes.entries())
    expect(outcome === 'applied' ? ['1'] : ['1', undefined], seed).toContain((await client.get(`n${nth}`))?.text())
})

/** Only the wall clock continues while a machine sleeps. */
function sleepForAnHour() {
  const spy = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 3_600_000)
  onTestFinished(() => spy.mockRestore())
}

test('the first write after a sleep succeeds, even if its connection has died', async () => {
  await using cluster = await ModelCluster.start()
  await using client = cluster.client({ timeoutMs: 30_000 })
  await client.add('n', 1)
  await cluster.expireSession()
  sleepForAnHour()
  let requests = 0
  cluster.fate = () => (requests++ === 0 ? 'lost request' : 'answered')
  expect((await client.add('n', 1)).value).toBe(2n)
})

test('a write that was in transit during a sleep is unknown, because a proxy may have sent it twice', async () => {
  await using cluster = await ModelCluster.start()
  await using client = cluster.client({ timeoutMs: 30_000 })
  await client.add('n', 1)
  await cluster.expireSession()
  cluster.fate = () => (sleepForAnHour(), 'answered')
  await expect(client.add('n', 1)).rejects.toMatchObject({ code: 'SESSION_EXPIRED', outcome: 'unknown' })
})
