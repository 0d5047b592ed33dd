// Tests that watches deliver every change once and in order, even when connections break.
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { QuorateError } from '../../src/api/errors.ts'
import type { Client, WatchEvent } from '../../src/client/index.ts'
import { Prng } from '../../src/lib/prng.ts'
import { ModelCluster } from './model-cluster.ts'
import { SEED } from '../support/seed.ts'

let cluster: ModelCluster
let client: Client
beforeEach(async () => {
  cluster = await ModelCluster.start()
  client = cluster.client()
})
afterEach(async () => {
  await client.close()
  await cluster[Symbol.asyncDispose]()
})

const shown = (event: WatchEvent): string =>
  event.kind === 'sync' ? `sync@${event.revision}` : `${event.kind} ${String(event.key)}@${event.revision}`

async function take(watcher: AsyncIterable<WatchEvent>, count: number): Promise<string[]> {
  const events: string[] = []
  for await (const event of watcher) {
    events.push(shown(event))
    if (events.length === count) break
  }
  return events
}

describe('a watch', () => {
  test('delivers each new change once, in order', async () => {
    const watcher = client.watch({ prefix: 'a/' })
    await expect.poll(() => cluster.node.watches.length).toBe(1)
    await client.put('a/1', 'x')
    await client.put('b', 'not of it')
    await client.delete('a/1')
    await client.put('a/2', 'y')
    expect(await take(watcher, 3)).toEqual(['put a/1@2', 'delete a/1@4', 'put a/2@5'])
    expect(watcher.revision).toBe(5)
  })

  test('replays changes from a revision, with previous values', async () => {
    await client.put('k', 'one')
    await client.put('k', 'two')
    await client.delete('k')
    const events: WatchEvent[] = []
    for await (const event of client.watch({ key: 'k', revision: 3, prev: true })) {
      events.push(event)
      if (events.length === 2) break
    }
    expect(events).toMatchObject([
      { kind: 'put', revision: 3, entry: { version: 2 }, previous: { version: 1 } },
      { kind: 'delete', revision: 4, previous: { revision: 3 } },
    ])
  })

  test('with initial delivers the entries, then sync, then changes', async () => {
    await client.put('a/1', 'x')
    await client.put('a/2', 'y')
    const watcher = client.watch({ prefix: 'a/', initial: true })
    expect((await watcher.next()).value).toMatchObject({ kind: 'put', key: 'a/1' })
    await client.put('a/3', 'z')
    const rest: string[] = []
    for await (const event of watcher) {
      rest.push(shown(event))
      if (rest.length === 3) break
    }
    expect(rest).toEqual(['put a/2@3', 'sync@3', 'put a/3@4'])
  })

  test('loses and duplicates nothing wherever connections break', async () => {
    const seed = `watch ${SEED}`
    const prng = new Prng(seed)
    // Some revisions have several events, as transactions produce.
    const expected: string[] = []
    for (let round = 0; round < 12; round++) {
      const keys = [0, 1, 2, 3].map((at) => `a/${round}/${at}`)
      for (const key of keys) {
        const { revision } = await client.put(key, 'v'.repeat(prng.below(50)))
        expected.push(`put ${key}@${revision}`)
      }
      const { revision } = await client.deleteRange({ prefix: `a/${round}/` })
      expected.push(...keys.map((key) => `delete ${key}@${revision}`))
    }
    // Some connections last longer, so that the watch makes progress.
    cluster.streamBytes = () => (prng.chance(1, 2) ? prng.below(400) : prng.below(4_000))
    const events = await take(client.watch({ prefix: 'a/', revision: 2 }), expected.length)
    expect(events, seed).toEqual(expected)
    expect(cluster.requests.filter(({ path }) => path.startsWith('/v1/watch')).length, seed).toBeGreaterThan(1)
  })

  test('fails with COMPACTED, initially or later, if its history is compacted', async () => {
    await client.put('k', 'v')
    await client.put('k', 'w')
    await cluster.node.apply({ op: 'compact', revision: 3 })
    await expect(take(client.watch({ key: 'k', revision: 2 }), 1)).rejects.toMatchObject({
      code: 'COMPACTED',
      details: { compactRevision: 3 },
    })
    cluster.node.isWatchScripted = true
    const watcher = client.watch({ key: 'k' })
    await expect.poll(() => cluster.node.watches.length).toBe(2)
    const { sink } = cluster.node.watches[1]!
    sink.onProgress(3)
    sink.onCompacted(9)
    await expect(take(watcher, 1)).rejects.toMatchObject({ code: 'COMPACTED', details: { compactRevision: 9 } })
  })

  test('resumes after lagging', async () => {
    cluster.node.isWatchScripted = true
    const watcher = client.watch({ prefix: 'a/' })
    await expect.poll(() => cluster.node.watches.length).toBe(1)
    cluster.node.watches[0]!.sink.onProgress(7)
    cluster.node.watches[0]!.sink.onLagging(7)
    await expect.poll(() => cluster.node.watches.length).toBe(2)
    expect(cluster.node.watches[1]!.request.fromRevision).toBe(8)
    watcher.close()
    expect(await watcher.next()).toEqual({ done: true, value: undefined })
  })

  test('resumes from the last progress message while idle', async () => {
    await Promise.all(Array.from({ length: 50 }, () => client.put('b', 'v')))
    cluster.node.isWatchScripted = true
    const watcher = client.watch({ prefix: 'a/' })
    for (let time = 1; time <= 5; time++) {
      await expect.poll(() => cluster.node.watches.length).toBe(time)
      const { request, sink } = cluster.node.watches.at(-1)!
      expect(request.fromRevision).toBe(time === 1 ? undefined : time * 10 - 9)
      sink.onProgress(time * 10)
      // After a reconnect, the new node may lag behind the previous one.
      sink.onProgress(time * 10 - 5)
      await expect.poll(() => watcher.revision).toBe(time * 10)
      sink.onFailure(new QuorateError('SHUTTING_DOWN', 'this node stops'))
    }
    watcher.close()
  })

  test('stops on abort, on leaving the loop and on closing the client', async () => {
    const controller = new AbortController()
    const aborted = take(client.watch({ prefix: 'a/', signal: controller.signal }), 1)
    controller.abort(new Error('enough'))
    await expect(aborted).rejects.toMatchObject({ code: 'ABORTED', cause: { message: 'enough' } })
    await client.put('a/1', 'x')
    await take(client.watch({ prefix: 'a/', initial: true }), 1)
    const looped = take(client.watch({ prefix: 'b/' }), 1)
    const told = expect(client.watch({ prefix: 'b/' }).next()).rejects.toMatchObject({ code: 'CLOSED' })
    await client.close()
    expect(await looped).toEqual([])
    await told
    await expect.poll(() => cluster.node.watches.every(({ isCancelled }) => isCancelled)).toBe(true)
  })

  test('fails if no node responds initially', async () => {
    cluster.fate = () => 'lost request'
    await expect(take(client.watch({ timeoutMs: 200 }), 1)).rejects.toMatchObject({ code: 'CONNECTION_LOST' })
  })
})

describe('a mirror', () => {
  test('matches the store and reports each change', async () => {
    await client.put('a/1', 'one')
    await client.put('a/2', 'two')
    await using mirror = client.mirror('a/')
    const changes: string[] = []
    mirror.onChange(({ key, entry, previous }) =>
      changes.push(`${String(key)}: ${previous?.text() ?? '-'} to ${entry?.text() ?? '-'}`),
    )
    await mirror.ready
    expect([...mirror].map(([key, entry]) => [key, entry.text()])).toEqual([
      ['a/1', 'one'],
      ['a/2', 'two'],
    ])
    await client.put('a/1', 'uno')
    await client.delete('a/2')
    await expect.poll(() => mirror.size).toBe(1)
    expect(mirror.get('a/1')!.text()).toBe('uno')
    expect(mirror.has('a/2')).toBe(false)
    expect(changes).toEqual(['a/1: - to one', 'a/2: - to two', 'a/1: one to uno', 'a/2: two to -'])
  })

  test('lists again after each compaction, and reports each difference once', async () => {
    await client.put('a/0', 'old')
    await using mirror = client.mirror('a/')
    const changes: string[] = []
    mirror.onChange(({ key, entry }) => changes.push(`${String(key)}=${entry?.text() ?? ''}`))
    await mirror.ready
    const expected = ['a/0=old']
    for (let time = 1; time <= 3; time++) {
      await expect.poll(() => cluster.node.watches.length).toBe(time)
      cluster.node.isWatchScripted = true
      await client.put(`a/${time}`, 'new')
      await client.delete(`a/${time - 1}`)
      cluster.node.isWatchScripted = false
      cluster.node.watches.at(-1)!.sink.onCompacted(9)
      expected.push(`a/${time}=new`, `a/${time - 1}=`)
      await expect.poll(() => changes).toEqual(expected)
      expect([...mirror].map(([key]) => key)).toEqual([`a/${time}`])
    }
  })
})

test('a mirror survives an outage while it is listing again', async () => {
  await client.put('a/1', 'old')
  await using mirror = client.mirror('a/', { timeoutMs: 100 })
  await mirror.ready
  await expect.poll(() => cluster.node.watches.length).toBe(1)
  const { fate } = cluster
  let lost = 0
  cluster.fate = () => {
    lost++
    return 'lost request'
  }
  cluster.node.watches.at(-1)!.sink.onCompacted(9)
  // More attempts than one call makes before its timeout.
  await Promise.race([mirror.ended, expect.poll(() => lost).toBeGreaterThan(25)])
  cluster.fate = fate
  await client.put('a/2', 'new')
  await expect.poll(() => mirror.has('a/2')).toBe(true)
})
