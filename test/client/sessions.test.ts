// Tests that writes in a session are retried after any failure and applied exactly once.
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { QuorateError } from '../../src/api/errors.ts'
import { WIRE_LIMITS } from '../../src/api/limits.ts'
import { ClientSession, SESSION } from '../../src/client/sessions/session.ts'
import { setIssuer } from '../../src/client/errors/issuer.ts'
import { Prng } from '../../src/lib/prng.ts'
import { ModelCluster, type RequestOutcome } from './model-cluster.ts'
import { recordedClient, silence } from './recorded-client.ts'
import { SEED } from '../support/seed.ts'

let cluster: ModelCluster
beforeEach(async () => {
  cluster = await ModelCluster.start()
})
afterEach(() => cluster[Symbol.asyncDispose]())

const sessionCount = async (): Promise<number> => (await cluster.node.real.stats()).sessions

/** Scripts what happens to the first requests. All later requests succeed. */
function script(...fates: RequestOutcome[]): void {
  cluster.fate = ({ path }) => (path.startsWith('/v1/batch') ? (fates.shift() ?? 'answered') : 'answered')
}

describe('a write in a session', () => {
  test.each(['lost answer', 'lost request', 'not sent'] as const)('is applied once after: %s', async (fate) => {
    await using client = cluster.client()
    script('answered', fate, fate)
    expect(await client.add('n', 5)).toMatchObject({ value: 5n })
    expect(cluster.executed).toHaveLength(1)
    expect((await client.get('n'))!.text()).toBe('5')
  })

  test('is applied once and gets its own result under random faults', async () => {
    const seed = `sessions ${SEED}`
    const prng = new Prng(seed)
    await using client = cluster.client({ timeoutMs: 20_000 }, { seed })
    const fates: readonly [RequestOutcome, ...RequestOutcome[]] = [
      'answered',
      'answered',
      'lost answer',
      'lost request',
      'not sent',
    ]
    cluster.fate = () => prng.pick(fates)
    const sums: bigint[] = []
    for (let round = 0; round < 10; round++)
      sums.push(...(await Promise.all(Array.from({ length: 20 }, () => client.add('n')))).map(({ value }) => value))
    cluster.fate = () => 'answered'
    expect(new Set(sums).size, seed).toBe(200)
    expect((await client.get('n'))!.text(), seed).toBe('200')
    expect(cluster.executed, seed).toHaveLength(200)
  })

  test('is not overtaken by a later write to its key, but by one to another key', async () => {
    await using client = cluster.client()
    await client.put('first', 'opens the session')
    let isOtherDone = false
    cluster.fate = ({ body }) =>
      !isOtherDone && Buffer.from(body ?? '').includes('large') ? 'lost request' : 'answered'
    // The two values do not fit into one request.
    const [large, later, other] = await Promise.all([
      client.put('k', Buffer.alloc(600_000, 'large')),
      client.put('k', Buffer.alloc(600_001)),
      client.put('other', Buffer.alloc(600_000)).finally(() => (isOtherDone = true)),
    ])
    expect(later.revision).toBeGreaterThan(large.revision)
    expect(other.revision).toBeLessThan(large.revision)
  })

  test('is not overtaken while it probes the cluster version, or afterwards', async () => {
    await using client = cluster.client()
    for (const _round of ['with a probe', 'without one']) {
      await Promise.all([client.put('k', 'a', { note: 'why' }), client.put('k', 'b'), client.append('k', 'c')])
      expect((await client.get('k'))!.text()).toBe('bc')
    }
  })

  test('is not overtaken while it checks the issuer of its lease', async () => {
    await using issuer = cluster.client()
    const { id } = await issuer.lease({ ttlMs: 60_000 })
    await using client = cluster.client()
    const lease = setIssuer({ id }, { name: 'main' })
    await Promise.all([client.put('k', 'a', { lease }), client.put('k', 'b')])
    expect(cluster.requests.some(({ path }) => path.startsWith('/version'))).toBe(true)
    expect((await client.get('k'))!.text()).toBe('b')
  })

  test('shares its request with the other writes to a hot key', async () => {
    await using client = cluster.client()
    await client.add('n')
    const before = cluster.batches
    const count = async () => {
      for (let round = 0; round < 10; round++) await client.add('n')
    }
    await Promise.all(Array.from({ length: 100 }, count))
    expect((await client.get('n'))!.text()).toBe('1001')
    expect(cluster.batches - before).toBeLessThanOrEqual(12)
  })

  test('that was rejected is rejected again on every retry', async () => {
    await using client = cluster.client()
    await client.put('k', 'v')
    script('lost answer')
    await expect(client.put('k', 'w', { ifAbsent: true })).rejects.toMatchObject({
      code: 'PRECONDITION_FAILED',
      outcome: 'not-applied',
      status: 412,
      attempts: 2,
    })
  })

  test('is retried after a leader change', async () => {
    await using client = cluster.client()
    await client.put('k', 'v')
    cluster.node.lostResults.push(new QuorateError('LEADERSHIP_LOST', 'the leader changed'))
    await client.add('n', 1)
    expect(cluster.executed).toHaveLength(2)
  })

  test('shares a request with other writes of the same turn, and gets its own result', async () => {
    await using client = cluster.client()
    await client.put('first', 'opens the session')
    const before = cluster.batches
    const answers = await Promise.allSettled([
      ...Array.from({ length: 50 }, (_, at) => client.put(`k${at}`, 'v')),
      client.put('first', 'x', { ifAbsent: true }),
      client.delete('k0', { prev: true }),
    ])
    expect(cluster.batches - before).toBe(1)
    expect(answers.filter(({ status }) => status === 'fulfilled')).toHaveLength(51)
    expect(answers[51]).toMatchObject({ value: { deleted: true, previous: { key: 'k0' } } })
  })

  test('that fails does not delay the rest of its batch', async () => {
    await using client = cluster.client()
    await client.put('first', 'opens the session')
    cluster.node.lostResults.push(new QuorateError('NO_SPACE', 'the disk is nearly full'))
    const [full, fine] = await Promise.allSettled([client.put('a', 'v'), client.put('b', 'v')])
    expect(full).toMatchObject({ reason: { code: 'NO_SPACE', outcome: 'not-applied' } })
    expect(fine).toMatchObject({ value: { created: true } })
  })
})

describe('a session', () => {
  test('that expired leaves its write unknown and never resends it in a new session', async () => {
    await using client = cluster.client()
    await client.put('k', 'v')
    let lost = 0
    cluster.fate = () => (lost++ === 0 ? 'lost answer' : (void cluster.expireSession(), 'answered'))
    await expect(client.add('n', 1)).rejects.toMatchObject({ code: 'SESSION_EXPIRED', outcome: 'unknown' })
    cluster.fate = () => 'answered'
    // The next write opens a new session.
    await client.put('k', 'w')
    expect(cluster.executed.filter(({ op }) => op === 'add')).toHaveLength(1)
    expect(await sessionCount()).toBe(1)
  })

  test('is opened with the first write and closed with the client', async () => {
    const client = cluster.client()
    await client.get('k')
    expect(await sessionCount()).toBe(0)
    await client.put('k', 'v')
    expect(await sessionCount()).toBe(1)
    await client.close()
    expect(await sessionCount()).toBe(0)
  })

  test('that cannot be opened fails its writes as not-applied', async () => {
    await using client = cluster.client({ timeoutMs: 300 })
    cluster.fate = () => 'lost answer'
    await expect(client.put('k', 'v')).rejects.toMatchObject({ outcome: 'not-applied' })
    cluster.fate = () => 'not sent'
    await expect(client.put('k', 'v')).rejects.toMatchObject({ code: 'UNAVAILABLE', outcome: 'not-applied' })
    expect(cluster.executed).toHaveLength(0)
  })

  test('continues after an aborted write, whose delayed duplicate is rejected', async () => {
    await using client = cluster.client()
    await client.put('k', 'v')
    cluster.fate = () => 'lost answer'
    const controller = new AbortController()
    const write = client.put('k', 'w', { signal: controller.signal })
    setTimeout(() => controller.abort(), 50)
    await expect(write).rejects.toMatchObject({ code: 'ABORTED', outcome: 'unknown' })
    cluster.fate = () => 'answered'
    await client.put('other', 'v')
    expect(cluster.executed.at(-1)).toMatchObject({ key: 'other', dedup: { acknowledgedBelow: 3 } })
  })

  test('assigns no sequence number to a write that was aborted before sending', async () => {
    await using client = cluster.client()
    await client.put('first', 'opens the session')
    const controller = new AbortController()
    const given = client.put('k', 'never', { signal: controller.signal })
    const kept = client.put('k', 'kept')
    controller.abort()
    await expect(given).rejects.toMatchObject({ code: 'ABORTED', outcome: 'not-applied' })
    await kept
    expect(cluster.executed).toHaveLength(2)
    expect((await client.get('k'))!.text()).toBe('kept')
    // An unacknowledged number would prevent the store from discarding later results.
    await client.put('other', 'v')
    expect(cluster.executed.at(-1)).toMatchObject({ key: 'other', dedup: { acknowledgedBelow: 3 } })
  })

  test('acknowledges in order, and bounds the results that the store keeps', () => {
    const session = new ClientSession('0000000000000001', SESSION.ttlMs, 0)
    const numbers = Array.from({ length: SESSION.windowMax }, () => session.take())
    expect(session.hasCapacity).toBe(false)
    session.resolve(numbers[1]!)
    expect(session.acknowledgedBelow).toBe(1)
    session.resolve(numbers[0]!)
    expect(session.acknowledgedBelow).toBe(3)
    expect(session.hasCapacity).toBe(true)
  })

  test.each([SESSION.firstTtlMs, SESSION.ttlMs])('with a TTL of %i ms outlives every write that it takes', (ttlMs) => {
    const session = new ClientSession('0000000000000001', ttlMs, 1_000)
    const usableMs = 0.9 * ttlMs - WIRE_LIMITS.timeoutMsMax
    session.take()
    expect([usableMs - 1, usableMs].map((ms) => session.isUsable(1_000 + ms))).toEqual([true, false])
    session.used(5_000)
    expect(session.isUsable(1_000 + usableMs)).toBe(true)
  })
})

describe('without sessions', () => {
  test('a write whose response was lost is unknown and is not retried', async () => {
    await using client = cluster.client({ sessions: false })
    cluster.fate = () => 'lost answer'
    const writes = [client.put('k', 'v'), client.add('n', 1), client.deleteRange({ prefix: 'x' })]
    const lost = { code: 'CONNECTION_LOST', outcome: 'unknown', attempts: 1 }
    await Promise.all(writes.map((write) => expect(write).rejects.toMatchObject(lost)))
    expect(cluster.requests).toHaveLength(3)
  })
})

test('a session is still opened for the other writes if one of them is aborted', async () => {
  const world = await recordedClient()
  const opened = Promise.withResolvers()
  world.intercept = ({ request, what }) =>
    what === 'session-open'
      ? Promise.race([silence(request), opened.promise]).then(() => world.forward(request))
      : undefined
  const abort = new AbortController()
  const aborted = world.client.put('a', '1', { signal: abort.signal }).catch(({ code }) => code)
  const written = world.client.put('b', '1')
  await world.cluster.advance(10)
  abort.abort()
  expect(await world.settle(aborted)).toBe('ABORTED')
  opened.resolve()
  await world.settle(written)
  expect(world.sizesOf('session-open')).toEqual([1])
})
