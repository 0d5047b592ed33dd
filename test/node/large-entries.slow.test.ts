// Whole nodes with entries that write more than they can hold, and with tables that are full.
import { expect, it } from 'vitest'
import { NO_CONDITION } from '../../src/api/commands.ts'
import { rangeOfKey, rangeOfPrefix } from '../../src/api/ranges.ts'
import { encodeCommand } from '../../src/api/codec/command-codec.ts'
import { appendsIn } from '../../src/api/operations/table.ts'
import { KV_LIMITS } from '../../src/kv/limits.ts'
import { ByteWriter } from '../../src/lib/bytes.ts'
import { put } from '../kv/replica.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

const withTtl = (key) => put(key, '', { ttlMs: 60_000 })
const nameOf = (nth) => `${nth < 1_600 ? 'a' : 'b'}${1_000 + nth}`.padEnd(4_096)
const open = (nth) => ({ op: 'session-open', session: nth.toString(16).padStart(16, '0'), ttlMs: 1e6 })
const txn = (success) => ({ op: 'txn', compares: [], success, failure: [] })

it('a watch receives the values that its entry could not hold', async () => {
  const cluster = await MemoryCluster.started(1)
  await cluster.mustPut('n1', 'large', Buffer.alloc(1_500_000))
  const reader = cluster.watch('n1', { range: rangeOfKey('small') })
  await cluster.advance(200)
  const append = { op: 'append', key: 'large', value: Buffer.of(1), condition: NO_CONDITION }
  // Release 0.4.0 could put this many appends into one entry.
  const commands = [...Array.from({ length: 18 }, () => append), put('small', 'the value')]
  const body = new ByteWriter()
  for (const command of commands) encodeCommand(body, command)
  const group = { body: body.finish(), commands: commands.length, valueReads: 0 }
  cluster.node('n1').$services.proposer.add({ member: cluster.idOf('n1'), boot: 0, number: 1 }, group, () => {})
  await cluster.until(() => reader.arrays.length > 0)
  expect(reader.arrays.flat().map(({ entry }) => Buffer.from(entry.value).toString())).toEqual(['the value'])
  expect(cluster.failures).toEqual(new Map())
  await cluster.close()
})

it('a large revision is delivered in parts, whole, or not at all, as the watch and the memory allow', async () => {
  const cluster = await MemoryCluster.started(1, { settingsOf: () => ({ responseBytesMax: 5e6 }) })
  const keys = Array.from({ length: 2_200 }, (_, nth) => nameOf(nth))
  for (let at = 0; at < keys.length; at += 100)
    await cluster.must('n1', txn(keys.slice(at, at + 100).map((key) => put(key, ''))))
  const { revision } = await cluster.must('n1', txn([{ op: 'delete-range', range: rangeOfPrefix('') }]))
  await cluster.mustPut('n1', 'a', '')
  const memory = { tryHold: () => true, release: () => {} }
  const [parts, whole, none] = [['a', true], ['b'], ['a']].map(([prefix, acceptsParts]) => {
    const reader = cluster.watch('n1', { range: rangeOfPrefix(prefix), fromRevision: revision, acceptsParts, memory })
    reader.onEvents = (at, events, isPartial) => {
      reader.arrays.push(events.map(({ entry }) => entry.key))
      reader.heard.push(isPartial ? 'part' : at)
      return true
    }
    return reader
  })
  await cluster.until(() => parts.heard.length > 3 && whole.heard.length > 1 && none.heard.length > 1)
  expect(parts.heard.slice(1)).toEqual(['part', revision, revision + 1])
  expect(parts.arrays.flat()).toEqual([...keys.slice(0, 1_600), 'a'])
  expect(whole.arrays).toEqual([keys.slice(1_600)])
  expect(none.heard[1]).toBe(`compacted ${revision + 1}`)
  await cluster.close()
})

it('a transaction takes effect although its node cannot hold the result', async () => {
  const cluster = await MemoryCluster.started(1, { settingsOf: () => ({ responseBytesMax: 2 }) })
  const get = { op: 'get', range: rangeOfPrefix('k'), limit: 1, reverse: false, keysOnly: false, countOnly: false }
  const outcome = await cluster.answer(cluster.write('n1', txn([put('key', 'value'), get, get])))
  expect(outcome).toMatchObject({ code: 'RANGE_TOO_LARGE', outcome: 'unknown' })
  expect(await cluster.mustGet('n1', 'key')).toBe('value')
  await cluster.close()
})

it('a leader that is short of memory rejects only the writes that store a long key', async () => {
  let short
  const settingsOf = (name) => ({ tableMemoryBytes: () => 1e9, isMemoryShort: () => name === short })
  const cluster = await MemoryCluster.started(3, { settingsOf })
  const [follower] = cluster.followers
  const long = 'k'.repeat(513)
  const retried = put(long, '', { dedup: { kind: 'key', key: 'k', fingerprint: '0'.repeat(16) } })
  await cluster.must(follower, retried)
  short = cluster.leader
  const remove = { op: 'delete', key: long, condition: NO_CONDITION, wantsPrevious: false }
  const commands = [put(long, ''), txn([txn([put(long, '')])]), put(long.slice(1), ''), remove]
  const outcomes = []
  for (const write of commands.map((command) => cluster.write(follower, command)))
    outcomes.push(await cluster.answer(write))
  expect(outcomes.map(({ code, kind }) => code ?? kind)).toEqual(['OVERLOADED', 'OVERLOADED', 'put', 'deleted'])
  expect(await cluster.must(follower, retried)).toMatchObject({ kind: 'replayed' })
  short = undefined
  await cluster.mustPut(follower, long, '')
  await cluster.close()
})

it('a revise counts as an append if it rewrites the stored value', () => {
  const revise = { op: 'revise', key: 'key', wantsPrevious: false }
  expect([revise, { ...revise, newValue: Buffer.of(1) }].map((step) => appendsIn(txn([step])))).toEqual([1, 0])
})

it('a node rejects new leases when its tables are full, and still accepts other writes', async () => {
  const cluster = await MemoryCluster.started(1, { settingsOf: () => ({ tableMemoryBytes: () => 1 }) })
  await cluster.must('n1', put('first', '', { ttlMs: 60_000 }))
  const outcome = await cluster.answer(cluster.write('n1', put('second', '', { ttlMs: 60_000 })))
  expect(outcome).toMatchObject({ code: 'OVERLOADED', outcome: 'not-applied' })
  await cluster.mustPut('n1', 'second', '')
  await cluster.close()
})

it('a leader with full tables rejects only the forwarded writes that would enlarge them', async () => {
  const small = new Map()
  const settingsOf = (name) => (small.size === 0 || small.get(name) ? { tableMemoryBytes: () => 1 } : {})
  const cluster = await MemoryCluster.started(3, { settingsOf })
  const [follower] = cluster.followers
  small.set(follower, false)
  await cluster.stop(follower)
  await cluster.start(follower)
  const lease = '0000000000000001'
  await cluster.must(follower, { op: 'lease-grant', lease, ttlMs: 60_000 })
  await cluster.must(follower, put('first', '', { ttlMs: 60_000 }))
  const commands = [withTtl('a'), withTtl('b'), { op: 'lease-keep-alive', lease }, withTtl('c'), put('plain', '')]
  const outcomes = []
  for (const heard of commands.map((command) => cluster.write(follower, command)))
    outcomes.push(await cluster.answer(heard))
  expect(outcomes.map(({ code }) => code)).toEqual(['OVERLOADED', 'OVERLOADED', undefined, 'OVERLOADED', undefined])
  expect(outcomes[0].message).toMatch(/more memory\.$/)
  await cluster.close()
})

it('a forwarded write is not overtaken when the leader rejects its group', async () => {
  let follower
  const settingsOf = (name) => (name === follower ? {} : { tableMemoryBytes: () => 1 })
  const cluster = await MemoryCluster.started(3, { settingsOf })
  follower = cluster.followers[0]
  await cluster.stop(follower)
  await cluster.start(follower)
  await cluster.must(follower, withTtl('first'))
  // Each large value needs a group of its own.
  const large = put('key', 'x'.repeat(600_000))
  const outcomes = []
  for (const heard of [withTtl('rejected'), large, large, large].map((command) => cluster.write(follower, command)))
    outcomes.push(await cluster.answer(heard))
  expect(outcomes.map(({ code, revision }) => code ?? revision)).toEqual(['OVERLOADED', 3, 4, 5])
  await cluster.close()
})

it('a node without memory for more sessions responds as if their table were full', async () => {
  const cluster = await MemoryCluster.started(1, { settingsOf: () => ({ tableMemoryBytes: () => 1 }) })
  const opened = Array.from({ length: KV_LIMITS.sessionsMax }, (_, nth) => cluster.write('n1', open(nth + 1)))
  expect(await cluster.answer(opened.at(-1))).toMatchObject({ kind: 'session' })
  expect(await cluster.must('n1', open(0))).toMatchObject({ kind: 'refused', reason: 'too-many-sessions' })
  await cluster.close()
})
