// Tests that the scheduler stops at the backups of a rolled-back or cloned cluster, and at no others.
import { describe, expect, it } from 'vitest'
import { Archive } from '../../../src/backup/schedule/archive.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { planRestore } from '../../../src/restore/from-archive.ts'
import { seedsOr } from '../../support/seed.ts'
import { Bucket } from '../../system/restore/bucket.ts'
import { DAY_MS, MINUTE_MS, SchedulerHarness } from './scheduler-harness.ts'
import { TestSource } from './test-source.ts'

const CLUSTER = '00000000000000aa-a1'
const TICK_MS = 10_000
const KEY = Buffer.from('a key of at least 16 bytes')
const NEW_KEY = Buffer.from('another key of 16 bytes')

/** Each character is an entry: a letter writes that key, and a dot is a no-op. Equal prefixes give equal logs. */
async function append(source, history) {
  source.clusterTimeMs = () => 0
  for (const entry of history) await (entry === '.' ? source.writeNoOp() : source.write({ [entry]: entry }))
}

async function sourceOf(history, compactedIndex = 0) {
  const source = await TestSource.open()
  await append(source, history)
  return Object.assign(source, { compactedIndex })
}

async function start(bucket, source, key = KEY) {
  const harness = new SchedulerHarness(source, new Archive(bucket.direct, key))
  const write = async (history) => {
    await append(source, history)
    await harness.pass(TICK_MS)
  }
  await harness.pass(TICK_MS)
  await harness.pass(TICK_MS)
  return Object.assign(harness, { source, write })
}

/** The first word is the base backup, and each further one a log segment. */
async function bucketOf(history) {
  const [base, ...segments] = history.split(' ')
  const bucket = new Bucket()
  const writer = await start(bucket, await sourceOf(base))
  for (const segment of segments) await writer.write(segment)
  await writer.scheduler.close()
  return bucket
}

const namesIn = (bucket) => [...bucket.objects.keys()]
const basesIn = (bucket) => namesIn(bucket).filter((name) => name.endsWith('/done')).length

/** A restore must begin with a state of this node, and replay exactly its entries. */
async function expectCurrent(bucket, { scheduler, source }, key = KEY) {
  expect(scheduler.status).toEqual({ baseAgeMs: expect.any(Number), logAgeMs: expect.any(Number) })
  const archive = new Archive(bucket.direct, key)
  const { base, logs } = await planRestore(archive, CLUSTER, {}, () => {})
  const { index, digest } = base.preamble
  expect(digest).toBe(source.digests[index - 1])
  expect(logs.at(-1)?.last ?? index).toBe(source.log.length)
  for (const log of logs)
    expect((await archive.readLog(log)).entries).toEqual(source.log.slice(log.first - 1, log.last))
}

/** Neither time, further writes nor a compaction may resume the backups. */
async function expectStopped(bucket, node, proof, names = namesIn(bucket)) {
  await node.write('zzzzzz')
  node.source.compactedIndex = node.source.log.length
  await node.pass(30 * DAY_MS)
  await node.pass(DAY_MS)
  expect(node.scheduler.status).toEqual({ baseAgeMs: null, logAgeMs: null, conflict: expect.stringMatching(proof) })
  expect(node.scheduler.reached).toEqual({ isFailing: true })
  expect(node.warnings).toEqual([expect.stringMatching(/new --backup-to.*another copy's data/)])
  expect(namesIn(bucket)).toEqual(names)
}

describe('a node that takes the duty', () => {
  it.each([
    ['a log that is ahead', 'a bcd', 'ab', 0, /reach log entry 4/],
    ['a base backup that is ahead', 'abc', 'ab', 0, /reach log entry 3/],
    ['another last entry', 'a bc', 'abxy', 0, /entry 3 differs/],
    ['another entry before equal no-ops', 'a b . .', 'ax..y', 0, /entry 2 differs/],
    ['another entry before equal writes', 'a b c', 'axcy', 0, /entry 2 differs/],
    ['another entry in a partly compacted segment', 'a bcdef', 'abcdexy', 5, /entry 6 differs/],
    ['another digest in a base backup', 'ab', 'ax', 0, /state after log entry 2/],
    ['another digest after a compaction', 'a b', 'ax', 2, /state after log entry 2/],
    ['another digest under another key', 'a b', 'ax', 0, /state after log entry 2/, NEW_KEY],
  ])('stops at %s', async (_, archived, own, compacted, proof, key) => {
    const bucket = await bucketOf(archived)
    const names = namesIn(bucket)
    await expectStopped(bucket, await start(bucket, await sourceOf(own, compacted), key), proof, names)
  })

  it.each([
    ['its own log', 'a b c', 'abcd', 0, 1],
    ['its own log, which ends in no-ops', 'a b . .', 'ab..c', 0, 1],
    ['its own partly compacted log', 'a b cde', 'abcdef', 4, 1],
    ['its own unchanged state', 'ab', 'ab.', 2, 1],
    ['its own compacted log', 'a bc', 'abcd', 3, 2],
    ['its own log under another key', 'a b', 'abc', 0, 2, NEW_KEY],
    ['a foreign log that ends where its own begins', 'a bc', 'axyz', 3, 2],
    ['a foreign log that it has compacted', 'a b', 'axyz', 3, 2],
    ['a foreign base backup', 'ab', 'axy', 0, 2],
    ['a foreign base backup before equal no-ops', 'ab .', 'ax.y', 0, 2],
    ['a foreign log under another key', 'a b', 'axy', 0, 2, NEW_KEY],
  ])('continues after %s', async (_, archived, own, compacted, bases, key) => {
    const bucket = await bucketOf(archived)
    const node = await start(bucket, await sourceOf(own, compacted), key)
    await node.write('z')
    await expectCurrent(bucket, node, key)
    expect(basesIn(bucket)).toBe(bases)
  })

  it('stops at an old segment of a clone, because it overlaps another', async () => {
    const segments = Array(17).fill('d')
    const bucket = await bucketOf(['a', 'b', 'xy', ...segments].join(' '))
    bucket.objects.set(...[...(await bucketOf('a b c')).objects].at(-1))
    const names = namesIn(bucket)
    await expectStopped(
      bucket,
      await start(bucket, await sourceOf(`abxy${segments.join('')}`)),
      /entry 3 differs/,
      names,
    )
  })

  it('catches up before it concludes that the backups are ahead, and concludes nothing if it cannot', async () => {
    const bucket = await bucketOf('a bcd')
    const source = await sourceOf('ab')
    const summarize = source.summarizeState.bind(source)
    source.summarizeState = () => Promise.reject(new Error('no leader'))
    const node = await start(bucket, source)
    expect(node.scheduler.status).toBeUndefined()
    source.summarizeState = (timeoutMs) => append(source, 'cd').then(() => summarize(timeoutMs))
    await node.pass(MINUTE_MS)
    await expectCurrent(bucket, node)
  })

  it('does not extend unconfirmed backups, which would confirm them for the next writer', async () => {
    const bucket = await bucketOf('ab')
    const source = await sourceOf('axy')
    source.copyState = () => Promise.reject(new Error('interrupted'))
    await (await start(bucket, source)).scheduler.close()
    await expectCurrent(bucket, await start(bucket, await sourceOf('axy')))
  })

  it.each(seedsOr(8))(
    'seed %s: reports only its own history as current, and only another as a conflict',
    async (seed) => {
      const prng = new Prng(`copies ${seed}`)
      const words = (letters, count) =>
        Array.from({ length: count }, () => prng.pick(letters) + prng.pick(['', ...letters]))
      const shared = ['a', ...words(['b', '.'], prng.below(3))]
      const archived = [...shared, ...words(['c', '.'], prng.below(3))]
      const own = [...shared, ...words(['x', '.'], prng.below(5))].join('')
      const bucket = await bucketOf(archived.join(' '))
      const node = await start(bucket, await sourceOf(own, prng.below(own.length + 1)))
      if (node.scheduler.status.conflict === undefined) await expectCurrent(bucket, node)
      else expect(own.startsWith(archived.join(''))).toBe(false)
    },
  )
})

async function twoWriters() {
  const bucket = await bucketOf('a b')
  return [bucket, await start(bucket, await sourceOf('ab')), await start(bucket, await sourceOf('ab'))]
}

describe('a node that holds the duty', () => {
  it.each(['', 'x', 'xyz'])('stops before it archives "%s" after a clone has written', async (entries) => {
    const [bucket, node, clone] = await twoWriters()
    await clone.write('cd')
    const names = namesIn(bucket)
    await node.write(entries)
    await expectStopped(bucket, node, /log entry/, names)
    await clone.write('e')
    await expectCurrent(bucket, clone)
  })

  it('stops if a clone has written at the same time', async () => {
    const [bucket, node] = await twoWriters()
    await node.write('xyz')
    bucket.objects.set(...[...(await bucketOf('a b c')).objects].at(-1))
    await expectStopped(bucket, node, /entry 3 differs/)
  })

  it('abandons a base backup in progress', async () => {
    const [bucket, node, clone] = await twoWriters()
    const [started, resumed] = [Promise.withResolvers(), Promise.withResolvers()]
    const copyState = node.source.copyState.bind(node.source)
    node.source.copyState = (timeoutMs) => {
      started.resolve()
      return resumed.promise.then(() => copyState(timeoutMs))
    }
    node.clock.stall(DAY_MS)
    node.clock.advance(TICK_MS)
    await started.promise
    await clone.write('c')
    const names = namesIn(bucket)
    node.clock.advance(TICK_MS)
    await expect.poll(() => node.scheduler.status.conflict).toBeDefined()
    resumed.resolve()
    await expectStopped(bucket, node, /log entry 3/, names)
  })

  it('continues beside another member that still writes', async () => {
    const [bucket, ...members] = await twoWriters()
    for (const entries of ['c', '.', 'de']) for (const member of members) await member.write(entries)
    for (const member of members) await expectCurrent(bucket, member)
    expect(basesIn(bucket)).toBe(1)
  })
})
