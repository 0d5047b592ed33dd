// A follower applies a committed entry immediately if it has waiting clients, and otherwise with the next append or
// tick, or in batches during a stream of writes.
// Messages and disk writes take 1 ms each here, so waiting for a tick would show as up to 10 ms.
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { present } from '../../src/lib/assert.ts'
import { SWEEP_MS } from '../../src/node/driver/node-driver.ts'
import { TICK_MS } from '../../src/node/driver/ticker.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

let cluster: MemoryCluster
let leader: string
let follower: string

beforeEach(async () => {
  cluster = await MemoryCluster.started(3)
  leader = present(cluster.leader, 'a leader')
  follower = present(cluster.followers[0], 'a follower')
})

afterEach(async () => {
  await cluster.close()
})

/** The longest duration of `act` over all start offsets within a tick, in virtual milliseconds. */
async function longest(act: () => Promise<void>): Promise<number> {
  let longestMs = 0
  for (let round = 0; round < TICK_MS; round++) {
    await cluster.advance(TICK_MS + 1)
    const startMs = cluster.clock.now()
    await act()
    longestMs = Math.max(longestMs, cluster.clock.now() - startMs)
  }
  return longestMs
}

/** Two or three messages and one or two disk writes, but no tick. */
const AT_ONCE_MS = 5

const revisionOf = (name: string): number => cluster.node(name).nodeInfo().revision

describe('a follower applies a commit immediately', () => {
  it('when it forwarded the write', async () => {
    expect(await longest(async () => void (await cluster.mustPut(follower, 'k', 'v')))).toBeLessThanOrEqual(AT_ONCE_MS)
  })

  it('when it has a watch', async () => {
    const reader = cluster.watch(follower)
    const longestMs = await longest(async () => {
      const heardBefore = reader.heard.length
      await cluster.mustPut(leader, 'k', 'v')
      await cluster.until(() => reader.heard.length > heardBefore)
    })
    expect(longestMs).toBeLessThanOrEqual(AT_ONCE_MS)
  })

  it('when it has an observer of an election', async () => {
    const election = { kind: 'election', name: 'e' } as const
    const place = { lease: '000000000000000a', ttlMs: 60_000, waitMs: 0, owner: 'me', value: Buffer.from('hello') }
    const won = (await cluster.must(leader, { op: 'lock', ...election, ...place })) as { token: number }
    const said: string[] = []
    cluster.node(follower).unrestricted.observe(
      election.kind,
      election.name,
      (holder) => {
        said.push(Buffer.from(holder?.value ?? []).toString())
      },
      (error) => said.push(error.code),
    )
    await cluster.until(() => said.at(-1) === 'hello')
    let round = 0
    const longestMs = await longest(async () => {
      const value = `${++round}`
      await cluster.must(leader, { op: 'proclaim', name: election.name, token: won.token, value: Buffer.from(value) })
      await cluster.until(() => said.at(-1) === value)
    })
    expect(longestMs).toBeLessThanOrEqual(AT_ONCE_MS)
  })

  it('when it has a read that waits for the write', async () => {
    const longestMs = await longest(async () => {
      const { revision } = await cluster.mustPut(leader, 'k', 'v')
      await cluster.mustGet(follower, 'k', { consistency: 'stale', minRevision: revision })
    })
    expect(longestMs).toBeLessThanOrEqual(AT_ONCE_MS)
  })
})

it('a follower without waiting clients applies a commit a tick later', async () => {
  const longestMs = await longest(async () => {
    await cluster.mustPut(leader, 'k', 'v')
    await cluster.until(() => revisionOf(follower) === revisionOf(leader))
  })
  expect(longestMs).toBeLessThanOrEqual(TICK_MS + AT_ONCE_MS)
})

function lag(): number {
  const { commitIndex, appliedIndex } = cluster.node(follower).status()
  return commitIndex - appliedIndex
}

/** Starts a write in every millisecond. Returns the follower's lag behind its own commit index after each. */
async function stream(ms: number, value = 'v'): Promise<number[]> {
  const lags: number[] = []
  for (let nth = 0; nth < ms; nth++) {
    cluster.put(leader, 'k', value)
    await cluster.step()
    lags.push(lag())
  }
  return lags
}

async function untilDeferred(): Promise<void> {
  for (let ms = 0; ms < SWEEP_MS && lag() < 5; ms++) await stream(1)
  expect(lag()).toBeGreaterThanOrEqual(5)
}

describe('in a stream of writes', () => {
  it('a follower without waiting clients applies once per sweep, and is not reported as slow', async () => {
    const lags = await stream(3_000)
    expect(Math.max(...lags)).toBeGreaterThan(10)
    expect(Math.max(...lags)).toBeLessThanOrEqual(SWEEP_MS + TICK_MS)
    expect(cluster.node(follower).status()).not.toHaveProperty('slow')
    expect(cluster.node(follower).nodeInfo()).toMatchObject({ isBehind: false, isLagging: false })
  })

  it('large entries are applied in smaller batches', async () => {
    expect(Math.max(...(await stream(200, 'v'.repeat(6_000))))).toBeLessThanOrEqual(2)
  })

  it('a follower with a watch defers nothing', async () => {
    cluster.watch(follower)
    expect(Math.max(...(await stream(200)))).toBe(0)
  })

  it('the last write is applied as soon as any other', async () => {
    await untilDeferred()
    await cluster.mustPut(leader, 'k', 'last')
    await cluster.until(() => revisionOf(follower) === revisionOf(leader), TICK_MS + AT_ONCE_MS)
    expect(lag()).toBe(0)
  })

  it('a request sees every entry that the follower knows to be committed', async () => {
    await untilDeferred()
    const before = revisionOf(follower)
    const options = { consistency: 'stale', maxStaleMs: 1_000, minRevision: undefined, timeoutMs: 1_000 } as const
    const outcomes: unknown[] = []
    cluster
      .node(follower)
      .nodeFor(undefined)
      .read('k', options, (outcome) => outcomes.push(outcome))
    expect(lag()).toBe(0)
    expect(revisionOf(follower)).toBeGreaterThanOrEqual(before + 5)
    expect(outcomes).toMatchObject([{ revision: revisionOf(follower) }])
  })

  it('the metrics show no lag', async () => {
    await untilDeferred()
    const { commitIndex, appliedIndex } = await cluster.settled(cluster.node(follower).stats())
    expect(appliedIndex).toBe(commitIndex)
  })

  it('a follower that stops first applies what it has deferred', async () => {
    await untilDeferred()
    const node = cluster.node(follower)
    await cluster.stop(follower)
    expect(node.status().appliedIndex).toBe(node.status().commitIndex)
  })

  it('a follower whose leader falls silent applies what it has deferred', async () => {
    await untilDeferred()
    const { commitIndex } = cluster.node(follower).status()
    cluster.isolate(follower)
    await cluster.until(() => cluster.node(follower).status().appliedIndex >= commitIndex, 200)
    expect(cluster.node(follower).status().role).toBe('follower')
  })
})
