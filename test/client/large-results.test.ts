// Tests that writes whose results are too large for a session are applied once and return their complete result.
import { isDeepStrictEqual } from 'node:util'
import { describe, expect, test } from 'vitest'
import { decodeBatchRequest } from '../../src/api/codec/batch-codec.ts'
import { decodeResult, encodeResult } from '../../src/api/codec/result-codec.ts'
import { op, when, type Client, type TxnStep } from '../../src/client/index.ts'
import { SYSTEM_CLOCK } from '../../src/client/connection/transport.ts'
import { KV_LIMITS } from '../../src/kv/limits.ts'
import { Prng } from '../../src/lib/prng.ts'
import { put, Replica } from '../kv/replica.ts'
import { ModelCluster, type RequestOutcome } from './model-cluster.ts'
import { SEED } from '../support/seed.ts'

/** The size of a value that is too large for a session, in bytes. */
const BIG = 20_000
const OPTIONS = { timeoutMs: 30_000 }

const big = (name: string | number): string => `${name}`.padEnd(BIG, '.')
const nameOf = (value: string | undefined): string | undefined => value?.replace(/\.+$/, '')
/** Any command except a read of the current state. */
const isCommand = (items: readonly { op: string }[]): boolean => items.some(({ op }) => op !== 'read')

describe('a write that returns a large value', () => {
  test.each([KV_LIMITS.resultBytesMax, 1_048_576])(
    'of %i bytes returns the replaced or deleted entry',
    async (bytes) => {
      await using cluster = await ModelCluster.start()
      await using client = cluster.client(OPTIONS)
      const first = await client.put('k', 'x'.repeat(bytes), { contentType: 'text/plain' })
      const second = await client.put('k', 'y'.repeat(bytes), { prev: true, ifExists: true })
      expect(second).toMatchObject({
        created: false,
        previous: { revision: first.revision, contentType: 'text/plain' },
      })
      expect(second.previous!.text()).toBe('x'.repeat(bytes))
      const third = await client.delete('k', { prev: true, ifRevision: second.revision })
      expect(third).toMatchObject({ deleted: true, revision: second.revision + 1, previous: { version: 2 } })
      expect(third.previous!.text()).toBe('y'.repeat(bytes))
      expect(await client.delete('k', { prev: true })).toMatchObject({ deleted: false, previous: undefined })
    },
  )

  test('honors its precondition when a concurrent write interleaves at any step', async () => {
    for (let faster = 0; faster < 4; faster++) {
      await using cluster = await ModelCluster.start()
      await using client = cluster.client(OPTIONS)
      const { revision } = await client.put('k', big('first'))
      let commands = 0
      cluster.node.script = () => {
        if (commands++ === faster) void cluster.node.apply(put('k', big('other')))
      }
      const writing = client.put('k', big('second'), { prev: true, ifRevision: revision })
      if (faster === 3) expect(nameOf((await writing).previous!.text())).toBe('first')
      else await expect(writing).rejects.toMatchObject({ code: 'PRECONDITION_FAILED', outcome: 'not-applied' })
    }
  })

  test('times out as not-applied under constant contention', async () => {
    await using cluster = await ModelCluster.start()
    // Time jumps only during read phases, so the timeout cannot interrupt a write and make its outcome unknown.
    let skippedMs = 0
    const clock = { ...SYSTEM_CLOCK, now: () => SYSTEM_CLOCK.now() + skippedMs }
    await using client = cluster.client(OPTIONS, { clock })
    await client.put('k', big(0))
    cluster.node.script = (command) => {
      if (command.op === 'txn') skippedMs += 20_000
      void cluster.node.apply(put('k', big('other')))
    }
    const late = client.put('k', big('mine'), { prev: true, timeoutMs: 60_000 })
    await expect(late).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'not-applied' })
    cluster.node.script = () => undefined
    expect(nameOf((await client.get('k'))!.text())).toBe('other')
  })

  test('returns each replaced value to exactly one caller, under contention and faults', async () => {
    const seed = `large answers ${SEED}`
    const prng = new Prng(seed)
    const fates: [RequestOutcome, ...RequestOutcome[]] = ['lost answer', 'lost request', 'not sent']
    await using cluster = await ModelCluster.start()
    cluster.fate = ({ body }) =>
      isCommand(decodeBatchRequest(body!)) && prng.chance(1, 6) ? prng.pick(fates) : 'answered'
    await using one = cluster.client(OPTIONS, { seed: `${seed} one` })
    await using other = cluster.client(OPTIONS, { seed: `${seed} other` })
    await one.put('k', big('start'))
    const names = Array.from({ length: 24 }, (_, at) => `${at}`)
    const swap = async (client: Client, name: string, at: number): Promise<string | undefined> => {
      if (at % 2 === 0) return (await client.put('k', big(name), { prev: true })).previous?.text()
      const swapped = await client
        .txn()
        .then(op.get('k'), op.put('k', big(name)))
        .commit()
      return swapped.succeeded ? swapped.results[0]?.text() : undefined
    }
    const replaced = await Promise.all(names.map((name, at) => swap(at % 3 === 0 ? one : other, name, at)))
    const last = (await one.get('k'))!.text()
    // All values are distinct, so each was returned once.
    expect(new Set([...replaced, last].map(nameOf)), seed).toEqual(new Set(['start', ...names]))
    expect((await one.get('k'))!.version, seed).toBe(names.length + 1)
  })
})

describe('a transaction with a large result', () => {
  test('needs only the read phase if the chosen branch is read-only', async () => {
    await using cluster = await ModelCluster.start()
    await using client = cluster.client(OPTIONS)
    await client.put('job', big('theirs'))
    const { lastRevision } = client
    const claim = client.txn().if(when('job').isAbsent).then(op.put('job', 'mine')).else(op.get('job'))
    const outcome = await claim.commit()
    expect(outcome).toMatchObject({ succeeded: false, revision: lastRevision })
    if (!outcome.succeeded) expect(nameOf(outcome.results[0]!.text())).toBe('theirs')
  })

  test('is rejected with the limit if it reads too much', async () => {
    await using cluster = await ModelCluster.start()
    await using client = cluster.client(OPTIONS)
    const keys = ['a', 'b', 'c', 'd', 'e']
    for (const key of keys) await client.put(key, 'x'.repeat(1_000_000))
    const reading = client
      .txn()
      .then(...keys.map((key) => op.get(key)))
      .commit()
    await expect(reading).rejects.toMatchObject({ code: 'BAD_REQUEST', outcome: 'not-applied' })
    await expect(reading).rejects.toThrow(/4 MiB/)
  })

  test('is sent once if it cannot be split, and is unknown if the response is lost', async () => {
    await using cluster = await ModelCluster.start()
    await using client = cluster.client(OPTIONS)
    await client.put('a', big('a'))
    const move = client.txn().then(op.put('b', big('b')), op.range({ prefix: '' }))
    const moved = await move.commit()
    expect(moved.succeeded && moved.results[1].entries.map(({ key }) => key)).toEqual(['a', 'b'])
    cluster.fate = ({ body }) => {
      const [command] = decodeBatchRequest(body!)
      const isWhole = command?.op === 'txn' && !('dedup' in command) && command.success.some(({ op }) => op === 'put')
      return isWhole ? 'lost answer' : 'answered'
    }
    await expect(move.commit()).rejects.toMatchObject({ code: 'CONNECTION_LOST', outcome: 'unknown' })
    expect(await client.get('b')).toMatchObject({ version: 2 })
  })

  test('has the same result and effect as the unsplit transaction, under faults', async () => {
    const seed = `large transactions ${SEED}`
    const prng = new Prng(seed)
    const fates: [RequestOutcome, ...RequestOutcome[]] = ['lost answer', 'lost request', 'not sent']
    await using cluster = await ModelCluster.start()
    const model = new Replica()
    await using client = cluster.client(OPTIONS, { seed })
    let large = 0
    for (let round = 0; round < 100; round++) {
      // Commands that are sent only once must not lose their responses here.
      cluster.fate = ({ body }) => {
        const isRepeated = decodeBatchRequest(body!).every((item) => 'dedup' in item || item.op === 'session-open')
        return isRepeated && prng.chance(1, 10) ? prng.pick(fates) : 'answered'
      }
      const txn = client
        .txn()
        .if(...(prng.chance(1, 2) ? [when(key(prng)).exists] : []))
        .then(...steps(client, prng))
        .else(...steps(client, prng))
      const { operation, read } = txn.nested()
      if (operation.op !== 'txn') throw new Error('a transaction is one')
      const expected = model.do(operation)
      const answered = txn.commit().catch((error: unknown) => error)
      const where = `${seed}, round ${round}`
      if (expected.kind !== 'txn') {
        expect(await answered, where).toMatchObject({ outcome: 'not-applied' })
        continue
      }
      const answer = await answered
      const wanted = read(decodeResult(encodeResult(expected)) as typeof expected)
      // vitest takes seconds to compare large values, so it is only used to describe a known difference.
      if (!isDeepStrictEqual(answer, wanted)) expect(answer, where).toEqual(wanted)
      large += cluster.commands.some((command) => command.op === 'txn' && command.dedup === undefined) ? 1 : 0
      cluster.node.writes.length = 0
      expect(cluster.node.revision, where).toBe(model.meta.revision)
    }
    expect(large, seed).toBeGreaterThan(0)
  })
})

const key = (prng: Prng): string => `k${prng.below(6)}`

/** Generates commands of all kinds on a few keys. Some values alone are too large for a session. */
function steps(client: Client, prng: Prng, depth = 2): TxnStep<unknown>[] {
  const written = new Set<string>()
  const some = Array.from({ length: prng.below(4) }, (): TxnStep<unknown> => {
    const name = key(prng)
    const isFresh = !written.has(name)
    written.add(name)
    const prev = prng.chance(1, 2)
    switch (prng.below(isFresh && depth > 1 ? 7 : 3)) {
      case 0:
        return op.get(name)
      case 1:
        return op.range({ from: name, limit: 1 + prng.below(8), reverse: prev, keysOnly: prng.chance(1, 4) })
      case 2:
        return op.count({ from: name })
      case 3:
        return op.delete(name, { prev })
      case 4:
        return op.add(`n${name}`, 1)
      default:
        return op.put(name, 'v'.repeat(prng.below(BIG)), { prev })
    }
  })
  if (depth === 1 || prng.chance(5, 6)) return some
  const inner = client.txn().if(when(key(prng)).exists)
  return [
    ...some,
    inner
      .then(...steps(client, prng, 1))
      .else(op.put('inner', big('inner'), { prev: true }))
      .nested(),
  ]
}

test('the write phase fails if the lock is lost between the two phases', async () => {
  await using cluster = await ModelCluster.start()
  await using client = cluster.client(OPTIONS)
  await client.put('k', big('before'))
  const place = { op: 'lock', kind: 'lock', name: 'deploy', lease: '00000000000000aa' } as const
  const wish = { ttlMs: 60_000, waitMs: 0, owner: 'test', value: new Uint8Array() }
  const held = await cluster.node.apply({ ...place, ...wish })
  if (held.kind !== 'lock') throw new Error('the lock is free')
  const { token } = held
  const fence = { name: 'deploy', token }
  expect(nameOf((await client.put('k', big('under it'), { prev: true, fence })).previous!.text())).toBe('before')
  let commands = 0
  cluster.node.script = () => {
    if (++commands === 3) void cluster.node.apply({ op: 'unlock', kind: 'lock', name: 'deploy', token })
  }
  const late = client.put('k', big('too late'), { prev: true, fence })
  await expect(late).rejects.toMatchObject({ code: 'PRECONDITION_FAILED', details: { reason: 'fenced' } })
  expect(nameOf((await client.get('k'))!.text())).toBe('under it')
})
