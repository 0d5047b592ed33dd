// A follower applies a committed entry immediately if it has waiting clients, and otherwise with the next append or
// tick. Messages and disk writes take 1 ms each here, so waiting for a tick would show as up to 10 ms.
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { present } from '../../src/lib/assert.ts'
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
